"""A connection to the node's Postgres database that gives up on a silent server.

libpq has no timeout for a reply, and TCP keepalives do not detect a frozen server or a proxy that hangs. The
coordinator has the same logic in `foundation.db.failover`, but the two programs do not import each other.
"""

import time
from typing import Any

import psycopg
from psycopg.abc import PQGen
from psycopg.conninfo import conninfo_to_dict

# These libpq options apply unless the URL sets them.
_NETWORK_TIMEOUTS = {
    "connect_timeout": "5",
    "tcp_user_timeout": "10000",
    "keepalives_idle": "5",
    "keepalives_interval": "2",
    "keepalives_count": "3",
}
# The node waits for a reply for the session's `statement_timeout` plus the margin. The default applies to a
# session without that timeout.
_DEFAULT_REPLY_TIMEOUT_S, _MARGIN_S = 45.0, 5.0


class _NoReplyError(psycopg.OperationalError):
    """The error raised when the server has been silent for too long."""


class _DeadlineConnection(psycopg.Connection[Any]):
    """A connection that is closed when the server does not reply within `reply_timeout_s`."""

    reply_timeout_s = _DEFAULT_REPLY_TIMEOUT_S

    def wait[T](self, gen: PQGen[T], *args: Any, **kwargs: Any) -> T:
        try:
            return super().wait(self._limit_silence(gen), *args, **kwargs)
        except _NoReplyError:
            self.pgconn.finish()
            raise

    def _limit_silence[T](self, exchange: PQGen[T]) -> PQGen[T]:
        """Run `exchange`. psycopg resumes it regularly, with a false value if the socket is not ready."""
        try:
            awaited, heard_at = next(exchange), time.monotonic()
            while True:
                if ready := (yield awaited):
                    heard_at = time.monotonic()
                elif time.monotonic() - heard_at > self.reply_timeout_s:
                    raise _NoReplyError(f"Postgres did not reply within {self.reply_timeout_s:.0f} s")
                awaited = exchange.send(ready)
        except StopIteration as finished:
            result: T = finished.value
            return result


def connect(url: str) -> psycopg.Connection[Any]:
    """Open a connection in autocommit mode, on which every wait has a deadline. Raises OperationalError."""
    options: dict[str, Any] = {**_NETWORK_TIMEOUTS, **conninfo_to_dict(url)}
    connection = _DeadlineConnection.connect(autocommit=True, **options)
    query = "SELECT extract(epoch FROM current_setting('statement_timeout')::interval)"
    [(statement_timeout_s,)] = connection.execute(query).fetchall()
    if statement_timeout_s:
        connection.reply_timeout_s = float(statement_timeout_s) + _MARGIN_S
    return connection
