"""Where calls go, and how they are sent."""

from typing import Any
from urllib.parse import urlsplit

import httpx2

from .signing import SignedCalls
from .steps import Call

_ANSWER_S, _CONNECT_S = 30.0, 5.0
_TIMEOUT = httpx2.Timeout(_ANSWER_S, connect=_CONNECT_S)
_THIS_MACHINE = ("127.0.0.1", "::1", "localhost")


class Site:
    """url: of the site, with /v2 or without."""

    def __init__(self, url: str, key: str, response_key: str) -> None:
        self._api = f"{url.rstrip('/').removesuffix('/v2')}/v2"
        self._auth = SignedCalls(key, response_key)

    def options(self) -> dict[str, Any]:
        """Of a new httpx2 client. No proxy knows this machine's own addresses."""
        return {"timeout": _TIMEOUT, "trust_env": urlsplit(self._api).hostname not in _THIS_MACHINE}

    def arguments(self, call: Call) -> dict[str, Any]:
        """Of an httpx2 client's `request`. One of the caller's own may give up sooner than a call waits."""
        patient = httpx2.Timeout(_ANSWER_S + call.wait_s, connect=_CONNECT_S)
        return {
            **({"timeout": patient} if call.wait_s else {}),
            "method": call.method,
            "url": self._api + call.path,
            "params": call.query or None,
            "json": call.body,
            "headers": call.headers,
            "auth": self._auth,
        }
