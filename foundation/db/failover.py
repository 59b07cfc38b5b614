"""A pooled psycopg connection that gives up on a silent server, and finds the server that replaces it.

libpq has no timeout for a reply. TCP keepalives do not help if the server is frozen or a proxy hangs, because
the kernel on the other side still acknowledges every packet.
"""

import logging
import time
from typing import Any, Self

import psycopg
from psycopg.abc import PQGen
from psycopg_pool import ConnectionPool

from foundation.app_settings import app_settings

logger = logging.getLogger(__name__)


class _NoReplyError(psycopg.OperationalError):
    """The error raised when the server has been silent for too long."""


class FailoverConnection(psycopg.Connection[Any]):
    """A connection that is closed when the server does not reply within DATABASE_TIMEOUT_S."""

    # These hold the host and port of the newest connection, and the monotonic time of the last drain.
    _last_server = ("", "")
    _drained_at = float("-inf")

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._opened_at = time.monotonic()

    @classmethod
    def connect(cls, conninfo: str = "", **options: Any) -> Self:
        """Connect to the first suitable host, beginning with the host that accepted the last connection.

        Otherwise every new connection would wait for a failed first host, for as long as that host is down.
        """
        connection = super().connect(conninfo, **_move_to_front(cls._last_server, options))
        FailoverConnection._last_server = connection.info.host, str(connection.info.port)
        return connection

    def wait[T](self, gen: PQGen[T], *args: Any, **kwargs: Any) -> T:
        """Run one exchange with the server. Raises OperationalError if the server is silent.

        The query is not cancelled. That would make a commit visible that still waits for a synchronous
        standby.
        """
        try:
            return super().wait(_limit_silence(gen), *args, **kwargs)
        except _NoReplyError:
            self.pgconn.finish()
            self.drain_pool()
            raise

    def drain_pool(self) -> None:
        """Replace all connections of this connection's pool, because they probably have the same fault.

        The pool would otherwise find them one at a time, with a timeout or a growing pause for each.
        """
        pool = getattr(self, "_pool", None)
        if pool is not None and self._opened_at > FailoverConnection._drained_at:
            FailoverConnection._drained_at = time.monotonic()
            logger.warning("lost a connection to Postgres, so all pooled connections are replaced")
            pool.drain()


def keep_reconnecting(pool: ConnectionPool[Any]) -> None:
    """Start new connection attempts after the pool has given up, if requests are still waiting."""
    if pool.get_stats()["requests_waiting"]:
        pool.check()


def _limit_silence[T](exchange: PQGen[T]) -> PQGen[T]:
    """Run `exchange`, and raise `_NoReplyError` if its socket is not ready for DATABASE_TIMEOUT_S.

    psycopg resumes a waiting generator several times a second, with a false value if the socket is not ready.
    """
    try:
        awaited = next(exchange)
        silent_since: float | None = None
        while True:
            ready = yield awaited
            if ready:
                silent_since = None
            elif silent_since is None:
                silent_since = time.monotonic()
            elif time.monotonic() - silent_since > (limit_s := app_settings.DATABASE_TIMEOUT_S):
                raise _NoReplyError(f"Postgres did not reply within {limit_s} s (DATABASE_TIMEOUT_S)")
            awaited = exchange.send(ready)
    except StopIteration as finished:
        result: T = finished.value
        return result


def _move_to_front(server: tuple[str, str], options: dict[str, Any]) -> dict[str, Any]:
    """Return libpq's connection options with `server`, a host and a port, at the front of their host list."""
    hosts, ports = str(options.get("host", "")).split(","), str(options.get("port", "")).split(",")
    if len(ports) == 1:
        ports *= len(hosts)
    if len(hosts) == 1 or len(hosts) != len(ports) or "hostaddr" in options:
        return options
    # An empty port means the default port.
    servers = sorted(zip(hosts, ports, strict=True), key=lambda each: (each[0], each[1] or "5432") != server)
    return options | {
        "host": ",".join(host for host, _ in servers),
        "port": ",".join(port for _, port in servers),
    }
