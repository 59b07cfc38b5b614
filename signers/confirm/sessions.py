"""Browser sessions of the node's page.

Browsers send a cookie to every port of a host, so a cookie alone would reach any program that listens on
127.0.0.1. A session therefore has two random parts: a path prefix, /session/NAME/, and a cookie that is
limited to that path. A listener on another port gets the cookie only if it already knows the name. The
browser remembers the name in localStorage, which is separate for each port, so that links to the page work.
"""

import re
import secrets
from dataclasses import dataclass, replace
from hashlib import sha256

from signers.confirm.html import Forms, Response
from signers.store.rows import insert
from signers.store.store import clock
from signers.vault.node import Node

COOKIE = "quorate_confirm"
# Remembers the prefix of an open session, and continues a link in that session. Without JavaScript the page
# works too, but asks for its code again after a link from elsewhere.
SCRIPT = """
const prefix = location.pathname.match(/^\\/session\\/[0-9a-f]{32}/)?.[0];
const closed = document.querySelector('form[action="/open"]');
const isOpen = prefix && document.querySelector("header a").pathname.startsWith(prefix);
if (isOpen) localStorage.setItem("session", prefix);
else if (closed && prefix && prefix === localStorage.getItem("session")) localStorage.removeItem("session");
else if (closed?.dataset.resume && localStorage.getItem("session")) {
  location.replace(localStorage.getItem("session") + closed.dataset.resume);
}
"""
_PREFIX = re.compile(r"/session/([0-9a-f]{32})(?=/)")
_TAG = "quorate/node-page-session/v1"
_HOUR_S = 3600
_KEPT_S, _TEMPORARY_S = 30 * 24 * _HOUR_S, 12 * _HOUR_S


def split(path: str) -> tuple[str, str]:
    """Return the session name in a path, or "", and the rest of the path."""
    found = _PREFIX.match(path)
    return (found[1], path[found.end() :]) if found else ("", path)


@dataclass(frozen=True, repr=False)
class Session:
    name: str
    secret: str

    @property
    def forms(self) -> Forms:
        return Forms(sha256(f"form {self.secret}".encode()).hexdigest())

    def scoped(self, response: Response) -> Response:
        """Return the response with its own links, forms and redirect inside this session."""
        prefix = f"/session/{self.name}"
        # Text from elsewhere cannot match, because its quotation marks are escaped.
        text = response.text.replace('href="/', f'href="{prefix}/').replace('action="/', f'action="{prefix}/')
        headers = {name: prefix * (name == "Location") + value for name, value in response.headers.items()}
        return replace(response, text=text, headers=headers)


class Sessions:
    """The sessions of one page. kept: they outlive the process."""

    def __init__(self, node: Node, *, kept: bool) -> None:
        self._node = node
        self._database = node.store.database
        self._scope = b"" if kept else secrets.token_bytes(32)
        self._lifetime_s = _KEPT_S if kept else _TEMPORARY_S

    def begin(self) -> tuple[Session, str]:
        """Return a new session and its Set-Cookie header."""
        session, now = Session(secrets.token_hex(16), secrets.token_urlsafe(32)), clock()
        self._database.execute("DELETE FROM page_sessions WHERE expires <= ?", (now,))
        row = {"mac": self._mac(session), "expires": now + self._lifetime_s * 1000}
        insert(self._database, "page_sessions", row)
        attributes = f"HttpOnly; SameSite=Lax; Path=/session/{session.name}/; Max-Age={self._lifetime_s}"
        return session, f"{COOKIE}={session.secret}; {attributes}"

    def find(self, name: str, cookie_header: str) -> Session | None:
        """Return the open session that the path and the Cookie header prove."""
        # Other programs on this host set cookies too: malformed ones, and maybe some with the same name.
        pairs = (each.strip().partition("=") for each in cookie_header.split(";"))
        for session in (Session(name, value) for key, _, value in pairs if key == COOKIE):
            sql = "SELECT 1 FROM page_sessions WHERE mac = ? AND expires > ?"
            if self._database.rows(sql, (self._mac(session), clock())):
                return session
        return None

    def end(self, session: Session) -> None:
        self._database.execute("DELETE FROM page_sessions WHERE mac = ?", (self._mac(session),))

    def end_all(self) -> None:
        """End the sessions of every page of this node, also in other processes."""
        self._database.execute("DELETE FROM page_sessions")

    def _mac(self, session: Session) -> bytes:
        """Return what is stored of a session. Access to the database is not enough to use or add one."""
        return self._node.data_key.mac(_TAG, self._scope, session.name.encode(), session.secret.encode())
