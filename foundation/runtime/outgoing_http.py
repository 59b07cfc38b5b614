"""The coordinator's HTTP clients, with one set of rules for certificates and proxies.

Webhooks use the same certificates but no proxy, because they must connect to the address that they checked.
"""

import os
import ssl
from contextlib import suppress
from functools import lru_cache
from ipaddress import ip_address, ip_network
from pathlib import Path
from urllib.request import getproxies, proxy_bypass_environment  # type: ignore[attr-defined]

import httpx2


def create_client(timeout: float) -> httpx2.Client:
    """Return a client that follows no redirects unless a request asks for that. Raises `OSError`."""
    return httpx2.Client(transport=_ProxyTransport(load_authorities()), timeout=timeout)


def load_authorities() -> ssl.SSLContext:
    """Return a context that trusts the system's CAs, or SSL_CERT_FILE instead, and REQUESTS_CA_BUNDLE too.

    Raises `OSError`.
    """
    further = os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("CURL_CA_BUNDLE", "")
    # Parsing the certificates costs more than a request, so that is repeated only when a file has changed.
    paths = filter(None, (further, *ssl.get_default_verify_paths()[:2]))
    return _parse_authorities(further, tuple((each, os.stat(each).st_mtime_ns) for each in paths))


@lru_cache(maxsize=1)
def _parse_authorities(further: str, _versions: object) -> ssl.SSLContext:
    context = ssl.create_default_context()
    if further:
        context.load_verify_locations(**{"capath" if Path(further).is_dir() else "cafile": further})
    return context


class _ProxyTransport(httpx2.BaseTransport):
    """A transport that chooses the proxy for each request, and so also for each redirect.

    By itself, httpx2 fails on a SOCKS proxy that it would not use, and ignores `verify` for a proxy with TLS.
    """

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls, self._proxies = tls, getproxies()
        self._transports: dict[str, httpx2.HTTPTransport] = {}

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        address = self._find_proxy(request.url)
        if address not in self._transports:
            self._transports.setdefault(address, self._create_transport(address))
        return self._transports[address].handle_request(request)

    def close(self) -> None:
        for transport in self._transports.values():
            transport.close()

    def _find_proxy(self, url: httpx2.URL) -> str:
        """Return the proxy for `url`, or "" if NO_PROXY lists its domain, address or network."""
        address = self._proxies.get(url.scheme) or self._proxies.get("all")
        if not address or proxy_bypass_environment(url.netloc.decode(), self._proxies):
            return ""
        for entry in self._proxies.get("no", "").split(","):
            with suppress(ValueError):
                if ip_address(url.host) in ip_network(entry.strip(), strict=False):
                    return ""
        return address if "://" in address else f"http://{address}"

    def _create_transport(self, address: str) -> httpx2.HTTPTransport:
        if not address.startswith(("http://", "https://")) and address:
            raise httpx2.ProxyError("The proxy's URL must start with http:// or https://.")
        tls = self._tls if address.startswith("https://") else None
        proxy = httpx2.Proxy(address, ssl_context=tls) if address else None
        return httpx2.HTTPTransport(verify=self._tls, proxy=proxy)
