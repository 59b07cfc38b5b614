"""SSRF protection for webhooks: which URLs are accepted and which IP addresses may be contacted.

A URL is checked when its endpoint is created, so that its owner gets an error early. It is checked again for
every connection, because DNS records can change.
"""

import ipaddress
import re
import socket
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from urllib.parse import urlsplit

from foundation.app_settings import app_settings
from vaults.errors import invalid

MAX_URL = 500
_LABEL = re.compile(r"[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?", re.ASCII)
# Browsers and libraries parse such a last label as a number, and the whole host as an IPv4 address.
_NUMERIC = re.compile(r"[0-9]+|0x[0-9a-f]*", re.ASCII)
_PATH = re.compile(r"[!-~]*", re.ASCII)
# Ports of services that could interpret an HTTP request as commands, or that serve data without
# authentication. This list matters only inside WEBHOOK_NETWORKS. Elsewhere only WEBHOOK_PORTS are allowed.
_FORBIDDEN_PORTS = frozenset({
    1433, 1521, 2049, 2181, 2375, 2376, 2379, 2380, 3306, 4369, 5432, 5672, 5984, 6379, 6380, 9042, 9092,
    9200, 9300, 10250, 10255, 11211, 15672, 16379, 26379, 27017, 27018, 28017, 50070,
})  # fmt: skip
# IPv6 networks that embed an IPv4 address, which a gateway could extract: 6to4, Teredo, NAT64 (two ranges)
# and IPv4-compatible addresses.
_IPV4_EMBEDDING_NETWORKS = tuple(
    ipaddress.IPv6Network(text)
    for text in ("2002::/16", "2001::/32", "64:ff9b::/96", "64:ff9b:1::/48", "::/96")
)
_NEEDS_TLS = "must begin with https:// unless it points to a loopback address"
_LOCAL, _LOOPBACK = "localhost", IPv4Address("127.0.0.1")

IpAddress = IPv4Address | IPv6Address


class ForbiddenUrlError(Exception):
    """The error for a URL or IP address that must not be contacted. Its message contains no secret."""


@dataclass(frozen=True)
class WebhookTarget:
    """A webhook URL that has passed the syntax checks. `path` includes the query string, as it is sent."""

    scheme: str
    host: str
    port: int
    path: str


def parse_target(url: str) -> WebhookTarget:
    """Parse a webhook URL and check its syntax and port. Raises ForbiddenUrlError."""
    if len(url) > MAX_URL:
        raise ForbiddenUrlError(f"must have at most {MAX_URL} characters")
    if not _PATH.fullmatch(url) or "\\" in url:
        raise ForbiddenUrlError(
            "must be printable ASCII without spaces or backslashes; "
            "write an international domain name in its xn-- form"
        )
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise ForbiddenUrlError("is not a valid URL") from None
    if parts.scheme not in ("https", "http"):
        raise ForbiddenUrlError("must begin with https://")
    if "@" in parts.netloc:
        raise ForbiddenUrlError("must not contain a username or password")
    if parts.fragment or "#" in url:
        raise ForbiddenUrlError("must not contain a fragment")
    if port is None:
        port = 443 if parts.scheme == "https" else 80
    host = _validate_host(parts.hostname or "")
    if port not in app_settings.WEBHOOK_PORTS and (port < 1024 or port in _FORBIDDEN_PORTS):
        raise ForbiddenUrlError(f"uses port {port}, which is not allowed")
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    return WebhookTarget(parts.scheme, host, port, path)


def parse_origin(url: str) -> str:
    """Return the scheme, host and port of a valid URL, even if the settings no longer allow that port."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.hostname}:{parts.port or (443 if parts.scheme == 'https' else 80)}"


def validate_url(url: str) -> None:
    """Validate a URL without using the network: its syntax, and its IP address if it contains one.

    A host name that resolves to a forbidden address is refused later, at connection time. Raises
    ForbiddenUrlError.
    """
    target = parse_target(url)
    literal = _parse_ip_literal(target.host)
    if target.host == _LOCAL or target.host.endswith(f".{_LOCAL}"):
        literal = _LOOPBACK
    if literal is not None:
        _check_address(literal, target)
    elif target.scheme == "http":
        raise ForbiddenUrlError(_NEEDS_TLS)


def check_url(url: str) -> str:
    """Return a URL's host. Only its text is checked, because no DNS lookup may happen in a transaction."""
    try:
        validate_url(url)
    except ForbiddenUrlError as error:
        raise invalid("url", str(error)) from None
    return parse_target(url).host


def resolve(target: WebhookTarget) -> list[IpAddress]:
    """Resolve the target's host, and return its IP addresses after checking each of them.

    Raises ForbiddenUrlError if any address is forbidden, or OSError if the name does not resolve.
    """
    literal = _parse_ip_literal(target.host)
    if literal is not None:
        addresses = [literal]
    else:
        records = socket.getaddrinfo(target.host, target.port, type=socket.SOCK_STREAM)
        addresses = list(dict.fromkeys(ipaddress.ip_address(str(entry[4][0])) for entry in records))
    for address in addresses:
        _check_address(address, target)
    return addresses


def _validate_host(host: str) -> str:
    if not host:
        raise ForbiddenUrlError("must include a host")
    if _parse_ip_literal(host) is not None:
        return host
    labels = host.split(".")
    if len(host) > 253 or not all(_LABEL.fullmatch(label) for label in labels):
        raise ForbiddenUrlError(
            "must have a valid DNS name without a trailing dot, or an IP address, as its host"
        )
    if _NUMERIC.fullmatch(labels[-1]):
        raise ForbiddenUrlError("must write an IPv4 address as four decimal numbers")
    return host


def _parse_ip_literal(host: str) -> IpAddress | None:
    try:
        return ipaddress.ip_address(host)
    except ValueError:
        return None


def _check_address(address: IpAddress, target: WebhookTarget) -> None:
    """Raise ForbiddenUrlError unless this IP address may be contacted with the target's scheme and port."""
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    if target.scheme == "http" and not address.is_loopback:
        raise ForbiddenUrlError(_NEEDS_TLS)
    networks = [ipaddress.ip_network(text) for text in app_settings.WEBHOOK_NETWORKS]
    if any(address.version == network.version and address in network for network in networks):
        return
    if not _is_public(address):
        raise ForbiddenUrlError("points to an IP address that is not public")
    if target.port not in app_settings.WEBHOOK_PORTS:
        raise ForbiddenUrlError(f"uses port {target.port}, which is not allowed")


def _is_public(address: IpAddress) -> bool:
    """Return whether the address is a public unicast address that embeds no IPv4 address."""
    if not address.is_global or address.is_multicast or address.is_reserved or address.is_unspecified:
        return False
    if isinstance(address, IPv4Address):
        return True
    embeds_ipv4 = any(address in network for network in _IPV4_EMBEDDING_NETWORKS)
    return not (embeds_ipv4 or address.is_site_local)
