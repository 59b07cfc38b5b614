"""How a node writes to its own holder: over an address that the coordinator does not know (R33)."""

import logging
from collections.abc import Callable
from urllib.parse import urlsplit

import urllib3

import product
from signers.coordinator.transport import is_loopback
from signers.errors import NodeError

_TIMEOUT_S = 20.0


def sender(address: str) -> Callable[[str], None]:
    """What sends a text there.

    https://... gets it as the body of a POST, which is what ntfy takes; any other address is one of
    apprise's, such as mailtos://.... Neither the address nor what it answers is ever shown: there may be a
    password in it. The sender raises NodeError not_sent. Raises NodeError: bad_channel, apprise_missing.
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
        raise NodeError("bad_channel", "the address begins with https://, or is one that apprise knows")
    try:
        from apprise import Apprise  # type: ignore[import-not-found,unused-ignore]
    except ImportError:
        line = product.install_line("apprise")
        raise NodeError("apprise_missing", f"{scheme}:// needs one more package: {line}") from None
    # It logs addresses.
    logging.getLogger("apprise").setLevel(logging.CRITICAL)
    service = Apprise()
    if not service.add(address):
        raise NodeError("bad_channel", f"apprise knows no address like this {scheme}://...")

    def send(text: str) -> None:
        if not service.notify(body=text, title="", body_format="text"):
            raise NodeError("not_sent", f"{scheme}:// did not take it")

    return send


def trial(node_id: str) -> str:
    """What goes there first, before it is believed to reach the holder alone."""
    return f"Node {node_id} will write here when a request waits for you."


def _post(address: str, text: str) -> None:
    headers = {"Content-Type": "text/plain; charset=utf-8"}
    try:
        # A new connection: a server may close an idle one just as it is reused.
        with urllib3.PoolManager(retries=False) as pool:
            answer = pool.request(
                "POST", address, body=text.encode(), headers=headers, timeout=_TIMEOUT_S, redirect=False
            )
    except (urllib3.exceptions.HTTPError, ValueError) as error:
        raise NodeError("not_sent", f"no answer ({type(error).__name__})") from None
    if not 200 <= answer.status < 300:
        raise NodeError("not_sent", f"the answer was {answer.status}")
