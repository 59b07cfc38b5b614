"""How the node reaches HTTP servers: with the proxy and the CAs of the system or the environment.

A proxy only opens a tunnel (CONNECT, RFC 9110 section 9.3.6), and the node verifies the server's certificate
through it. No error from this module contains a password.
"""

import os
import ssl
import urllib.request
from base64 import b64encode
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from ipaddress import ip_address, ip_network
from urllib.parse import unquote_to_bytes, urlsplit

import urllib3
from urllib3.util import Url, parse_url

from signers.ca_paths import is_overridden
from signers.errors import NodeError
from signers.platforms import desktop


@dataclass(frozen=True)
class Proxy:
    """A forward proxy. `url` has no login, and `headers` are sent to the proxy only."""

    url: Url
    headers: dict[str, str] = field(repr=False)


def find_proxy(url: str) -> Proxy | None:
    """Return the proxy for `url`, or None for a direct connection. Raises NodeError bad_proxy.

    Addresses on this machine, the only ones that may use plain HTTP, are always reached directly.
    """
    parts, address = urlsplit(url), _read_variable("https_proxy")
    if parts.scheme != "https" or is_loopback(url):
        return None
    exceptions = _read_variable("no_proxy").lower().replace(",", " ").split()
    if any(_matches(entry, (parts.hostname or "").rstrip("."), parts.port or 443) for entry in exceptions):
        return None
    if address:
        return _parse_proxy(address)
    # Windows and macOS may name a kind of proxy that the node cannot use, such as SOCKS.
    with suppress(NodeError):
        if (system := urllib.request.getproxies().get("https")) and not urllib.request.proxy_bypass(
            parts.netloc
        ):
            return _parse_proxy(system)
    return None


def new_system_context() -> ssl.SSLContext | None:
    """Return a TLS context in which the operating system verifies certificates, or None if OpenSSL does.

    Threads must not share it, because truststore turns OpenSSL's own checks off during each handshake.
    """
    if not desktop.VERIFIES_CERTIFICATES or is_overridden("SSL_CERT_FILE") or is_overridden("SSL_CERT_DIR"):
        return None
    import truststore

    return truststore.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def split_login(url: str, header: str) -> tuple[str, dict[str, str]]:
    """Return `url` without its user name and password, and these as a Basic `header` (RFC 7617)."""
    parts = urlsplit(url)
    login, _, place = parts.netloc.rpartition("@")
    bare_url = parts._replace(netloc=place).geturl()
    if not login:
        return bare_url, {}
    user, _, password = login.partition(":")
    credentials = b64encode(unquote_to_bytes(f"{user}:{password}")).decode()
    return bare_url, {header: f"Basic {credentials}"}


def open_pool(url: str, tls: ssl.SSLContext | None = None) -> urllib3.PoolManager:
    """Return a new urllib3 pool for requests to `url`, without retries. Raises NodeError bad_proxy."""
    tls = new_system_context() or tls
    if proxy := find_proxy(url):
        return urllib3.ProxyManager(
            proxy.url.url,
            proxy_headers=proxy.headers,
            proxy_ssl_context=new_system_context(),
            retries=False,
            ssl_context=tls,
        )
    return urllib3.PoolManager(retries=False, ssl_context=tls)


@lru_cache(maxsize=8)
def is_loopback(url: str) -> bool:
    """Return whether the URL's host is `localhost` or a loopback address."""
    host = urlsplit(url).hostname or ""
    if host == "localhost":
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False


def _read_variable(name: str) -> str:
    """Return the variable in lower case if it is set, and otherwise in upper case, as curl does."""
    return (os.environ.get(name) or os.environ.get(name.upper(), "")).strip()


def _matches(entry: str, host: str, port: int) -> bool:
    """Return whether an entry of NO_PROXY covers this host and port.

    An entry is `*`, an IP address, a network, or a domain with its subdomains. An address or a domain may
    have a port.
    """
    name = entry.removesuffix(f":{port}") if entry.count(":") == 1 or "]:" in entry else entry
    if name == "*":
        return True
    try:
        address = ip_address(host)
    except ValueError:
        return f".{host}".endswith(f".{name.removeprefix('*').strip('.')}")
    with suppress(ValueError):
        return address in ip_network(name.removeprefix("[").removesuffix("]"), strict=False)
    return False


def _parse_proxy(address: str) -> Proxy:
    with suppress(ValueError):  # its text may quote the password
        bare_url, headers = split_login(
            address if "://" in address else f"http://{address}", "Proxy-Authorization"
        )
        url = parse_url(bare_url)
        # A path, query or fragment is usually the rest of a password with a character that is not escaped.
        has_rest = (url.path or "/") != "/" or url.query is not None or url.fragment is not None
        if url.scheme in ("http", "https") and url.host and not has_rest:
            return Proxy(url._replace(port=url.port or (443 if url.scheme == "https" else 80)), headers)
    raise NodeError(
        "bad_proxy",
        "HTTPS_PROXY must be an http:// or https:// URL such as http://user:password@proxy.example.com:3128:"
        " in the user name and password, percent-encode the characters / ? # % [ and ], for example / as %2F",
    )
