"""How a start of the desktop app opens the browser, logged in.

The login is a ticket that works once. It reaches the browser in a private file, because other users can read
a process's arguments and could use the ticket first. A second start asks the running app for that file
through a private folder, and never sends anything to a port, which another program might own.
"""

import hmac
import logging
import os
import secrets
import subprocess
import time
import webbrowser
from contextlib import suppress
from pathlib import Path

from signers.errors import NodeError
from signers.platforms import desktop, processes
from signers.store.engine import encryption
from signers.web.rendering import PageRenderer

log = logging.getLogger("quorate.app")

TICKET_PATH = "/open?ticket="
POLL_S = 0.5
_TICKET_LIFETIME_S = 300


class Launcher:
    """The files and tickets of the app whose private folder is `folder`."""

    def __init__(self, folder: Path) -> None:
        self.log_file = folder / "app.log"
        # The running app deletes this file when it has written the page.
        self.request_file = folder / "open-request"
        # Browsers from Snap, as on Ubuntu, can read neither hidden folders nor /tmp.
        self._page_file = Path.home() / "quorate-signer-start.html"
        self._tickets: dict[str, float] = {}

    def write_login_page(self, origin: str) -> None:
        """Write the page that logs a browser in with a new ticket. Raises NodeError."""
        ticket = secrets.token_urlsafe(32)
        self._tickets[ticket] = time.time() + _TICKET_LIFETIME_S
        self._write_page(url=origin + TICKET_PATH + ticket)

    def answer_requests(self, origin: str) -> None:
        """Write a login page for each further start of the app, for ever."""
        while True:
            try:
                if self.request_file.exists():
                    self.write_login_page(origin)
                    self.request_file.unlink(missing_ok=True)
            except (NodeError, OSError) as error:
                log.error("event=page_not_opened detail=%s", error)
            time.sleep(POLL_S)

    def redeem(self, ticket: str) -> bool:
        """Use up a ticket, and return whether it was valid."""
        for known in list(self._tickets):
            if hmac.compare_digest(known.encode(), ticket.encode()):
                with suppress(OSError):
                    self._page_file.unlink()
                return time.time() < self._tickets.pop(known)
        return False

    def open_browser(self) -> None:
        """Open the page in the holder's browser. The program for .html files may be an editor."""
        with suppress(OSError, ValueError):
            if "BROWSER" not in os.environ and (command := desktop.find_browser_command(self._page_file)):
                processes.ChildProcess(command, subprocess.DEVNULL)
                return
        # Windows cannot open a file URL with percent-encoded letters.
        if not webbrowser.open(str(self._page_file) if os.name == "nt" else self._page_file.as_uri()):
            log.warning("event=no_browser detail=no browser was found: open %s yourself", self._page_file)

    def show_error(self, error: str, *, always: bool = True) -> None:
        """Show why the app cannot run, to a holder who has no terminal.

        The system repeats a start that has failed, so those starts show each error only once a day.
        """
        shown, text = self.log_file.with_name("last-error"), f"{time.strftime('%Y-%m-%d')} {error!a}"
        with suppress(OSError):
            if not always and shown.exists() and shown.read_text() == text:
                return
            shown.write_text(text)
        with suppress(NodeError, OSError):
            self._write_page(url="", error=error, log=str(self.log_file))
            self.open_browser()

    def _write_page(self, **context: str) -> None:
        self._page_file.unlink(missing_ok=True)
        page = PageRenderer().render("desktop/launch.html", 200, **context)
        encryption.write_private_text(self._page_file, page.text)
