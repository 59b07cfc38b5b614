"""Browser sessions of the node's page.

Browsers send a cookie to every port of a host, so a cookie alone would reach any program that listens on
127.0.0.1. A session therefore has two random parts: a path prefix, /session/NAME/, and a cookie that is
limited to that path. A listener on another port gets the cookie only if it already knows the name. The
browser remembers the name in localStorage, which is separate for each port, so that links to the page work
(static/session.js).
"""

import hmac
import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256

from signers.store.engine.rows import insert
from signers.store.store import clock
from signers.workflow.node import SignerNode

COOKIE_NAME = "quorate_confirm"
_PATH_PREFIX = re.compile(r"/session/([0-9a-f]{32})(?=/)")
_MAC_TAG = "quorate/node-page-session/v1"
_HOUR_S = 3600
_PERSISTENT_LIFETIME_S, _TEMPORARY_LIFETIME_S = 30 * 24 * _HOUR_S, 12 * _HOUR_S


def split_session_path(path: str) -> tuple[str, str]:
    """Return the session name in a path ("" if it has none) and the rest of the path."""
    match = _PATH_PREFIX.match(path)
    return (match[1], path[match.end() :]) if match else ("", path)


@dataclass(frozen=True, repr=False)
class BrowserSession:
    """The session of a logged-in browser. The name is part of each URL, and the secret is the cookie."""

    name: str
    secret: str

    @classmethod
    def generate(cls) -> BrowserSession:
        return cls(secrets.token_hex(16), secrets.token_urlsafe(32))

    @property
    def path_prefix(self) -> str:
        return f"/session/{self.name}"

    @property
    def csrf_token(self) -> str:
        return sha256(f"form {self.secret}".encode()).hexdigest()

    def has_sent(self, form: Mapping[str, str]) -> bool:
        """Return whether the form carries this session's CSRF token."""
        return hmac.compare_digest(form.get("token", "").encode(), self.csrf_token.encode())

    def cookie(self, lifetime_s: int = _PERSISTENT_LIFETIME_S) -> str:
        """Return the value of the Set-Cookie header."""
        attributes = f"HttpOnly; SameSite=Lax; Path={self.path_prefix}/; Max-Age={lifetime_s}"
        return f"{COOKIE_NAME}={self.secret}; {attributes}"


def claimed_sessions(name: str, cookie_header: str) -> list[BrowserSession]:
    """Return the sessions that a request claims to have. They are not verified."""
    # Other programs on this host set cookies too: malformed ones, and maybe some with the same name.
    cookies = (cookie.strip().partition("=") for cookie in cookie_header.split(";"))
    return [BrowserSession(name, value) for key, _, value in cookies if key == COOKIE_NAME]


class BrowserSessionStore:
    """The sessions in the node's database, and their finished forms. Persistent ones survive a restart."""

    def __init__(self, node: SignerNode, *, persistent: bool) -> None:
        self._node = node
        self._database = node.store.database
        self._process_salt = b"" if persistent else secrets.token_bytes(32)
        self._lifetime_s = _PERSISTENT_LIFETIME_S if persistent else _TEMPORARY_LIFETIME_S

    def add(self, session: BrowserSession) -> str:
        """Store a new session, and return its Set-Cookie header. Expired sessions are deleted."""
        now = clock()
        self._database.execute("DELETE FROM page_sessions WHERE expires <= ?", (now,))
        row = {"mac": self._mac(session), "expires": now + self._lifetime_s * 1000}
        insert(self._database, "page_sessions", row)
        return session.cookie(self._lifetime_s)

    def find(self, name: str, cookie_header: str) -> BrowserSession | None:
        """Return the unexpired session that has this name and whose secret is in the Cookie header."""
        for session in claimed_sessions(name, cookie_header):
            sql = "SELECT 1 FROM page_sessions WHERE mac = ? AND expires > ?"
            if self._database.rows(sql, (self._mac(session), clock())):
                return session
        return None

    def is_done(self, path: str, form: Mapping[str, str]) -> bool:
        """Return whether this very form has taken effect before, also in an earlier process."""
        sql = "SELECT 1 FROM page_sessions WHERE mac = ?"
        return bool(self._database.rows(sql, (self._form_mac(path, form),)))

    def mark_done(self, path: str, form: Mapping[str, str]) -> None:
        """Remember a form for as long as its session can last."""
        row = {"mac": self._form_mac(path, form), "expires": clock() + self._lifetime_s * 1000}
        insert(self._database, "page_sessions", row, once=True)

    def _form_mac(self, path: str, form: Mapping[str, str]) -> bytes:
        return self._node.data_key.mac("quorate/done-form/v1", repr((path, sorted(form.items()))).encode())

    def delete(self, session: BrowserSession) -> None:
        self._database.execute("DELETE FROM page_sessions WHERE mac = ?", (self._mac(session),))

    def delete_all(self) -> None:
        """Delete every session of this node, including the sessions of other processes."""
        self._database.execute("DELETE FROM page_sessions")

    def _mac(self, session: BrowserSession) -> bytes:
        """Return the MAC that is stored for a session, so that database access cannot use or forge one."""
        return self._node.data_key.mac(
            _MAC_TAG, self._process_salt, session.name.encode(), session.secret.encode()
        )
