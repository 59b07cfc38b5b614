"""A real SMTP server (aiosmtpd) on loopback, which keeps the e-mails that it receives.

with provide_smtp() as smtp:
    ... start the coordinator with `smtp.environment`, or call `smtp.configure(settings)`
    link = find_link(smtp.wait_for("bob@example.com"), "/account/recover")
"""

import asyncio
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from email import message_from_bytes, policy
from email.message import EmailMessage
from typing import Any

from aiosmtpd.smtp import SMTP

SENDER = "quorate@example.com"


class SmtpServer:
    """The state of a running server.

    `messages` are the accepted e-mails, oldest first. If `refusal` is a reply such as "450 try later", the
    server gives it for every recipient.
    """

    def __init__(self) -> None:
        self.port = 0
        self.refusal = ""
        self.messages: list[EmailMessage] = []
        self._arrived = threading.Condition()

    @property
    def environment(self) -> dict[str, str]:
        """Return the variables that make a coordinator with production settings use this server."""
        return {
            "EMAIL_HOST": "127.0.0.1",
            "EMAIL_PORT": str(self.port),
            "EMAIL_SECURITY": "none",
            "EMAIL_FROM": SENDER,
        }

    def configure(self, settings: Any) -> None:
        """Make this process use the server. `settings` is the fixture of pytest-django."""
        options = {"host": "127.0.0.1", "port": self.port, "timeout": 20}
        settings.MAILERS = {
            "default": {"BACKEND": "django.core.mail.backends.smtp.EmailBackend", "OPTIONS": options}
        }
        settings.DEFAULT_FROM_EMAIL = SENDER

    def wait_for(self, recipient: str, subject: str = "", timeout_s: float = 60) -> EmailMessage:
        """Wait for an e-mail to `recipient` with `subject` in its subject, and return the newest."""

        def matching() -> list[EmailMessage]:
            return [each for each in self.messages if each["To"] == recipient and subject in each["Subject"]]

        with self._arrived:
            found = self._arrived.wait_for(matching, timeout_s)
        assert found, f"no e-mail to {recipient} arrived within {timeout_s} s"
        return found[-1]

    async def handle_RCPT(
        self, _server: SMTP, _session: Any, envelope: Any, address: str, _options: Any
    ) -> str:
        if not self.refusal:
            envelope.rcpt_tos.append(address)
        return self.refusal or "250 OK"

    async def handle_DATA(self, _server: SMTP, _session: Any, envelope: Any) -> str:
        with self._arrived:
            self.messages.append(message_from_bytes(envelope.content, policy=policy.default))
            self._arrived.notify_all()
        return "250 OK"


def find_link(message: EmailMessage, path: str) -> str:
    """Return the first URL in the e-mail's text that contains `path`."""
    match = re.search(rf"https?://\S*{re.escape(path)}\S*", message.get_content())
    assert match is not None, f"the e-mail has no link to {path}"
    return match[0]


@contextmanager
def provide_smtp() -> Iterator[SmtpServer]:
    """Run a server on a free port of 127.0.0.1 in a thread, until the block ends."""
    state, loop = SmtpServer(), asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    starting = loop.create_server(lambda: SMTP(state, hostname="localhost", loop=loop), "127.0.0.1", 0)
    listener = asyncio.run_coroutine_threadsafe(starting, loop).result(30)
    state.port = listener.sockets[0].getsockname()[1]

    async def stop() -> None:
        listener.close()
        sessions = asyncio.all_tasks() - {asyncio.current_task()}
        for session in sessions:
            session.cancel()
        await asyncio.gather(*sessions, return_exceptions=True)

    try:
        yield state
    finally:
        asyncio.run_coroutine_threadsafe(stop(), loop).result(30)
        loop.call_soon_threadsafe(loop.stop)
        thread.join(30)
        loop.close()
