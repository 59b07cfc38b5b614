"""The delivery of notifications to the holder, at an address that the coordinator does not know (R33)."""

import logging
from collections.abc import Callable
from contextlib import suppress
from urllib.parse import urlsplit

import urllib3

import product
from signers.coordinator.connection_pool import HttpConnectionPool
from signers.errors import NodeError
from signers.outbound_http import is_loopback, split_login
from signers.threads import start_thread

# These are total deadlines. Apprise hides its sockets, so its thread is left to end by itself.
_TIMEOUT_S, _APPRISE_TIMEOUT_S = 20.0, 60.0


def make_sender(address: str) -> Callable[[str], None]:
    """Return a function that sends a text to `address`, and that raises NodeError not_sent if it fails.

    An https:// address gets the text as the body of a POST request, as ntfy expects, with its user name and
    password as Basic authentication. Any other address, such as mailtos://..., is handled by apprise. The
    address and its responses are never shown, because they may contain a password. Raises NodeError:
    bad_channel, apprise_missing.
    """
    try:
        scheme = urlsplit(address).scheme.lower()
    except ValueError:
        raise NodeError(
            "bad_channel", "the address is not a valid URL: write [ as %5B and ] as %5D"
        ) from None
    if scheme == "https" or (scheme == "http" and is_loopback(address)):
        return lambda text: _post(address, text)
    if scheme in ("", "http"):
        raise NodeError(
            "bad_channel", "the address must start with https://, or be a URL that Apprise supports"
        )
    try:
        from apprise import Apprise  # type: ignore[import-not-found,unused-ignore]
    except ImportError:
        line = product.install_line("apprise")
        raise NodeError(
            "apprise_missing", f"{scheme}:// addresses need Apprise; install it with: {line}"
        ) from None
    # apprise logs addresses, which may contain passwords.
    logging.getLogger("apprise").setLevel(logging.CRITICAL)
    service = Apprise()
    if not service.add(address):
        raise NodeError("bad_channel", f"Apprise does not recognise this {scheme}:// address")

    def send(text: str) -> None:
        sending = start_thread(lambda: service.notify(body=text, title="", body_format="text"))
        with suppress(TimeoutError):
            if sending.result(_APPRISE_TIMEOUT_S):
                return
        raise NodeError("not_sent", f"the notification could not be delivered to the {scheme}:// address")

    return send


def build_test_notification(node_id: str) -> str:
    """Return the test message for a new address, so that the holder can confirm who receives it."""
    return (
        f"This is a test notification. Node {node_id} will notify you here when a request needs your"
        " approval."
    )


def _post(address: str, text: str) -> None:
    url, login = split_login(address, "Authorization")
    headers = {"Content-Type": "text/plain; charset=utf-8", "User-Agent": "quorate-signer", **login}
    try:
        pool, path = HttpConnectionPool(url), urllib3.util.parse_url(url).request_uri
        status, _ = pool.post(path, text.encode(), headers, _TIMEOUT_S, _TIMEOUT_S, repeatable=False)
        pool.disconnect()  # The body is not read, because it could be endless.
    except NodeError as error:
        raise NodeError("not_sent", error.message) from None
    except (urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        raise NodeError(
            "not_sent", f"the notification server did not respond ({type(error).__name__})"
        ) from None
    if not 200 <= status < 300:
        raise NodeError("not_sent", f"the notification server responded with HTTP status {status}")
