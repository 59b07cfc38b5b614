"""A Redis master that is found through Sentinel, and its description for redis-py and for Celery.

The URL is redis+sentinel://user:password@host:port,host:port/number?master=NAME. Its hosts are the Sentinels,
and its user and password belong to the Redis servers. `config.url_parsing` has validated it.
"""

from dataclasses import dataclass
from typing import Any, Self
from urllib.parse import parse_qsl, unquote, urlsplit

SCHEME, TLS_SCHEME = "redis+sentinel", "rediss+sentinel"
OPTIONS = ("master", "sentinel_username", "sentinel_password")
TLS_OPTIONS = ("ssl_ca_certs", "ssl_certfile", "ssl_keyfile", "ssl_check_hostname")
_DEFAULT_PORT = 26379


@dataclass(frozen=True, repr=False)
class SentinelAddress:
    """The parts of a Sentinel URL. `login` is still percent-encoded, and `tls` is empty without TLS."""

    sentinels: list[tuple[str, int]]
    login: str
    database: int
    options: dict[str, str]
    tls: dict[str, Any]

    @classmethod
    def parse(cls, url: str) -> Self | None:
        """Parse a normalized REDIS_URL, or return None if it names a single server."""
        scheme, _, rest = url.partition("://")
        if scheme not in (SCHEME, TLS_SCHEME):
            return None
        # `urlsplit` cannot split a list of IPv6 addresses, so it gets one host at a time.
        authority, _, rest = rest.partition("/")
        login, _, hosts = authority.rpartition("@")
        number, _, query = rest.partition("?")
        options = dict(parse_qsl(query))
        tls = {name: options[name] for name in TLS_OPTIONS if name in options} | {
            "ssl_cert_reqs": "required",
            "ssl_check_hostname": options.get("ssl_check_hostname") != "false",
        }
        endpoints = [urlsplit(f"//{host}") for host in hosts.split(",")]
        return cls(
            sentinels=[(str(each.hostname), each.port or _DEFAULT_PORT) for each in endpoints],
            login=login,
            database=int(number or 0),
            options=options,
            tls=tls if scheme == TLS_SCHEME else {},
        )

    @property
    def master_name(self) -> str:
        return self.options["master"]

    def master_options(self) -> dict[str, Any]:
        """Return redis-py's options for a connection to the master."""
        username, _, password = map(unquote, self.login.partition(":"))
        return {"username": username or None, "password": password or None, "db": self.database} | self._ssl()

    def sentinel_options(self) -> dict[str, Any]:
        """Return redis-py's options for a connection to a Sentinel."""
        return {
            "username": self.options.get("sentinel_username"),
            "password": self.options.get("sentinel_password"),
            # By default redis-py would try a dead Sentinel many times before it asks the next one.
            "retry": None,
            "protocol": 2,
        } | self._ssl()

    def broker_url(self) -> str:
        """Return the Sentinels in the form that Celery's `broker_url` has for them."""
        login = f"{self.login}@" if self.login else ""
        hosts = [(f"[{host}]" if ":" in host else host, port) for host, port in self.sentinels]
        return ";".join(f"sentinel://{login}{host}:{port}/{self.database}" for host, port in hosts)

    def _ssl(self) -> dict[str, Any]:
        return {"ssl": True, **self.tls} if self.tls else {}
