"""Parsers that normalize the host names, origins and server URLs in settings.

An error message names the variable but never shows any part of its value, because a URL may contain a
password.
"""

import re
from dataclasses import dataclass
from ipaddress import IPv6Address, ip_address
from urllib.parse import parse_qsl, quote, unquote

from config.environment import InvalidSetting
from foundation.runtime import redis_sentinel

_HOST = re.compile(r"(?:https?://)?(?P<host>.*?)(?::443)?/?")
_ORIGIN = re.compile(r"(?:(?P<scheme>https?)://)?(?P<host>.*?)(?::(?P<port>\d{1,5}))?/?")
_HOST_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_DEFAULT_PORTS = {"https": "443", "http": "80"}


def parse_host(name: str, text: str) -> str:
    """Return the host name or IP address in `text` as it appears in a Host header, without a port.

    `name` is the environment variable, for the error message. Raises `InvalidSetting`.
    """
    match = _HOST.fullmatch(text.lower())
    if match is None or not (value := _normalize_host(match["host"])):
        raise InvalidSetting(
            f"{name} accepts only host names such as quorate.example.com, without a port, path or wildcard."
        )
    return value


def parse_origin(name: str, text: str) -> str:
    """Return the origin in `text` as browsers send it: in lower case, without a default port or a slash.

    `name` is the environment variable, for the error message. Raises `InvalidSetting`.
    """
    match = _ORIGIN.fullmatch(text.lower())
    if match is None or not (value := _normalize_host(match["host"])):
        raise InvalidSetting(
            f"{name} must have a scheme and a host but no path, as in https://quorate.example.com."
        )
    scheme, port = match["scheme"] or "https", match["port"]
    return f"{scheme}://{value}" + (f":{port}" if port not in (None, _DEFAULT_PORTS[scheme]) else "")


def is_ip(host: str) -> bool:
    """Return whether `host` is an IP address rather than a host name."""
    try:
        return bool(ip_address(host.strip("[]")))
    except ValueError:
        return False


def _normalize_host(text: str) -> str:
    """Return `text` in the form that a Host header uses, or "" if it is not a valid host."""
    try:
        return f"[{IPv6Address(text.strip('[]'))}]"
    except ValueError:
        text = text.removesuffix(".")
        return text if _HOST_NAME.fullmatch(text) else ""


# The password ends at the first "@" that is followed by a complete address. It may therefore contain the
# characters # / ? and @ without escaping, as long as the URL stays unambiguous.
_SERVER_URL = re.compile(
    r"(?:(?P<user>[^:/?#]*?)(?::(?P<password>.*?))?@)?"
    r"(?P<places>(?:[^:@/?#\s\[\]]*|\[[0-9a-fA-F:.]+\])(?::\d{1,5})?(?:,[^@/?#]+)?)"
    r"(?:/(?P<path>[^@/?#]*))?"
    r"(?:\?(?P<options>\w+=[^&#]*(?:&\w+=[^&#]*)*)?)?"
)
_HOST_AND_PORT = re.compile(r"\[?(?P<host>.*?)\]?(?::(?P<port>\d{1,5}))?")
# Both redis-py and Kombu accept these options.
_REDIS_OPTIONS = ("socket_timeout", "socket_connect_timeout", "health_check_interval")
_SENTINEL_FORM = "redis+sentinel://:password@host:port,host:port/number?master=NAME"


@dataclass(frozen=True, repr=False)
class ServerUrl:
    """The decoded parts of a URL of the form scheme://user:password@host:port/path?options.

    A URL may list several hosts. `hosts` and `ports` then have one entry for each of them.
    """

    scheme: str
    user: str
    password: str
    hosts: tuple[str, ...]
    ports: tuple[str, ...]
    path: str
    options: dict[str, str]

    def to_url(self, **options: str) -> str:
        """Return the URL with proper escaping. `options` are defaults, which the URL's options override."""
        login = quote(self.user, safe="") + (f":{quote(self.password, safe='')}" if self.password else "")
        endpoints = [
            (f"[{host}]" if ":" in host else host) + (f":{port}" if port else "")
            for host, port in zip(self.hosts, self.ports, strict=True)
        ]
        query = "&".join(f"{key}={quote(value)}" for key, value in (options | self.options).items())
        return (
            f"{self.scheme}://{login}{'@' if login else ''}{','.join(endpoints)}/{quote(self.path)}"
            f"{'?' if query else ''}{query}"
        )


def parse_server_url(name: str, text: str, *schemes: str) -> ServerUrl:
    """Parse the server URL `text` from the environment variable `name`. Its scheme must be in `schemes`."""
    scheme, _, rest = text.partition("://")
    if scheme.lower() not in schemes:
        raise InvalidSetting(f"{name} must be a {schemes[0]}:// URL.")
    match = _SERVER_URL.fullmatch(rest)
    if match is None:
        raise InvalidSetting(
            f"{name} is not a valid URL. In the username and password, write # as %23, / as %2F, "
            "? as %3F, @ as %40, : as %3A and % as %25."
        )
    endpoints = [_HOST_AND_PORT.fullmatch(endpoint) for endpoint in match["places"].split(",")]
    return ServerUrl(
        scheme=scheme.lower(),
        user=unquote(match["user"] or ""),
        password=unquote(match["password"] or ""),
        hosts=tuple(unquote(endpoint["host"]) for endpoint in endpoints if endpoint),
        ports=tuple(endpoint["port"] or "" for endpoint in endpoints if endpoint),
        path=unquote(match["path"] or ""),
        options=dict(parse_qsl(match["options"] or "")),
    )


def parse_redis_url(text: str) -> ServerUrl:
    """Parse and validate REDIS_URL, which names one Redis server or the Sentinels that know the master."""
    scheme, separator, rest = text.partition("://")
    if scheme.lower() in (redis_sentinel.SCHEME, redis_sentinel.TLS_SCHEME):
        # A plus sign in `sentinel_password` must not become a space, as it would in a form.
        return _parse_sentinel_url(scheme + separator + rest.replace("+", "%2B"))
    if "sentinel" in scheme.lower():
        raise InvalidSetting(f"For Sentinel, REDIS_URL must have the form {_SENTINEL_FORM}.")
    address = parse_server_url("REDIS_URL", text, "redis", "rediss")
    if len(address.hosts) > 1 or not re.fullmatch(r"\d*", address.path) or "master" in address.options:
        raise InvalidSetting(
            "REDIS_URL must name one server, in the form redis://:password@host:port/number, or Sentinels, in"
            f" the form {_SENTINEL_FORM}."
        )
    known = (
        *_REDIS_OPTIONS,
        *(("ssl_cert_reqs", *redis_sentinel.TLS_OPTIONS) if address.scheme == "rediss" else ()),
    )
    _check_redis_options(address, known)
    if "ssl_cert_reqs" in address.options:
        # Celery asks for the spelling CERT_REQUIRED, which redis-py refuses.
        address.options["ssl_cert_reqs"] = address.options["ssl_cert_reqs"].lower().removeprefix("cert_")
        if address.options["ssl_cert_reqs"] not in ("required", "optional", "none"):
            raise InvalidSetting("REDIS_URL must set ssl_cert_reqs to required, optional or none.")
    return address


def normalize_redis_url(text: str) -> str:
    """Validate REDIS_URL and return it in a form that redis-py and kombu interpret in the same way."""
    address = parse_redis_url(text)
    # Kombu does not verify the server's certificate by default.
    return address.to_url(**({"ssl_cert_reqs": "required"} if address.scheme == "rediss" else {}))


def _parse_sentinel_url(text: str) -> ServerUrl:
    address = parse_server_url("REDIS_URL", text, redis_sentinel.SCHEME, redis_sentinel.TLS_SCHEME)
    if not (
        all(re.fullmatch(r"[\w.-]+", host) or is_ip(host) for host in address.hosts)
        and all(0 < int(port) < 65536 for port in address.ports if port)
        and re.fullmatch(r"\d*", address.path)
        and "master" in address.options
    ):
        raise InvalidSetting(
            f"REDIS_URL must list the Sentinels and name their master, in the form {_SENTINEL_FORM}."
        )
    uses_tls = address.scheme == redis_sentinel.TLS_SCHEME
    known = (*redis_sentinel.OPTIONS, *(redis_sentinel.TLS_OPTIONS if uses_tls else ()))
    _check_redis_options(address, known)
    return address


def _check_redis_options(address: ServerUrl, known: tuple[str, ...]) -> None:
    if not address.options.keys() <= set(known):
        raise InvalidSetting(
            f"REDIS_URL has an unknown query parameter. A {address.scheme}:// URL accepts {', '.join(known)}."
        )
    if address.options.get("ssl_check_hostname", "true") not in ("true", "false"):
        raise InvalidSetting("REDIS_URL must set ssl_check_hostname to true or false.")
