"""Where calls go, and how they are sent."""

from typing import Any
from urllib.parse import urlsplit

import httpx2

from .signing import SignedCalls
from .steps import Call

_TIMEOUT = httpx2.Timeout(30.0, connect=5.0)
# Each call that waits holds a connection, and must not keep others from theirs.
_LIMITS = httpx2.Limits(max_connections=None, max_keepalive_connections=20)
_THIS_MACHINE = ("127.0.0.1", "::1", "localhost")


class Site:
    """url: of the site, with /v2 or without."""

    def __init__(self, url: str, key: str, response_key: str) -> None:
        self._api = f"{url.rstrip('/').removesuffix('/v2')}/v2"
        self._auth = SignedCalls(key, response_key)

    def options(self) -> dict[str, Any]:
        """Of a new httpx2 client. No proxy knows this machine's own addresses."""
        elsewhere = urlsplit(self._api).hostname not in _THIS_MACHINE
        return {"timeout": _TIMEOUT, "limits": _LIMITS, "trust_env": elsewhere}

    def arguments(self, call: Call, timeout: httpx2.Timeout) -> dict[str, Any]:
        """Of an httpx2 client's `request`. timeout: that client's."""
        read = None if timeout.read is None else timeout.read + call.wait_s
        return {
            "timeout": httpx2.Timeout(
                connect=timeout.connect, read=read, write=timeout.write, pool=timeout.pool
            ),
            "method": call.method,
            "url": self._api + call.path,
            "params": call.query or None,
            "json": call.body,
            "headers": call.headers,
            "auth": self._auth,
        }
