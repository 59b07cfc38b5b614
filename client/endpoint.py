"""The coordinator's API endpoint and its HTTP settings: URL, time-outs, connection limits and proxies."""

from typing import Any
from urllib.parse import urlsplit

import httpx2

from .signing import SignedCalls
from .steps import HttpStep

_TIMEOUT = httpx2.Timeout(30.0, connect=5.0)
# Each long poll holds a connection. There is no upper limit, so that long polls never block other requests.
_LIMITS = httpx2.Limits(max_connections=None, max_keepalive_connections=20)
_LOOPBACK_HOSTS = ("127.0.0.1", "::1", "localhost")


class ApiEndpoint:
    """The base URL and authentication of a coordinator's API. `url` may be given with or without /v2."""

    def __init__(self, url: str, key: str, response_key: str) -> None:
        self._api = f"{url.rstrip('/').removesuffix('/v2')}/v2"
        self._auth = SignedCalls(key, response_key)

    def options(self) -> dict[str, Any]:
        """Return the keyword arguments for a new httpx2 client.

        The environment's proxy settings are ignored for a loopback address, which a proxy cannot reach.
        SSL_CERT_FILE and SSL_CERT_DIR apply to every address.
        """
        options, url = {"timeout": _TIMEOUT, "limits": _LIMITS}, urlsplit(self._api)
        if url.hostname not in _LOOPBACK_HOSTS:
            return options
        return {**options, "trust_env": False, "verify": url.scheme != "https" or httpx2.create_ssl_context()}

    def arguments(self, call: HttpStep, timeout: httpx2.Timeout) -> dict[str, Any]:
        """Return the keyword arguments with which an httpx2 client's `request` method sends `call`.

        `timeout` is that client's time-out. Its read time-out is extended by the duration of the long poll.
        """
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
