"""Sending several SQL statements to Postgres in one round trip, with psycopg's public features."""

import time
from collections import Counter
from collections.abc import Sequence
from contextlib import nullcontext
from functools import lru_cache, partial
from typing import Any, NamedTuple

import psycopg
from django.db import DEFAULT_DB_ALIAS, connections

# Joins the statements of a batch, also in Django's query log.
SEPARATOR = ";\n"
# Prepared statements use memory on the server. A query has one for each length of its list parameters.
_MAX_PREPARED = 512
_sessions: dict[psycopg.Connection[Any], "_Session"] = {}


class RawSql(NamedTuple):
    """A hand-written SQL statement with `%s` placeholders, and its parameters."""

    sql: str
    parameters: Sequence[Any] = ()


def send(statements: Sequence[RawSql]) -> list[list[Any]]:
    """Run the statements in order in one round trip, and return the rows of each statement.

    Django sees the batch as one query: its execute wrappers, its query log and its exceptions all apply.
    """
    database: Any = connections[DEFAULT_DB_ALIAS]
    sql = SEPARATOR.join([each.sql for each in statements])
    parameters = [value for each in statements for value in each.parameters]
    database.ensure_connection()
    with database.wrap_database_errors:
        session = _sessions.get(database.connection) or _open_session(database.connection)
    if not session.is_direct:
        with database.cursor() as cursor:
            cursor.execute(sql, parameters)
            return [_rows(cursor) for _ in cursor.results()]

    def execute(*_: Any) -> list[list[Any]]:
        database.validate_no_broken_transaction()
        with database.wrap_database_errors:
            return session.send_prepared(statements)

    # Django has no pipeline mode, so these lines do what its cursor does around a query.
    for wrapper in reversed(database.execute_wrappers):
        execute = partial(wrapper, execute)
    started = time.monotonic()
    results = execute(sql, parameters, False, {"connection": database, "cursor": None})
    if database.queries_logged:
        seconds = f"{time.monotonic() - started:.3f}"
        database.queries_log.append({"sql": database.ops.compose_sql(sql, parameters), "time": seconds})
    return results


class _Session:
    """The state that batches need for one connection."""

    def __init__(self, connection: psycopg.Connection[Any]) -> None:
        self._connection = connection
        # A pooler reports a process id of its own. PgBouncer in transaction mode may give each transaction
        # another server session, which does not know the prepared statements. Behind a pooler a batch is
        # therefore one text with the parameters filled in.
        [(pid,)] = connection.execute("SELECT pg_backend_pid()")
        self.is_direct = pid == connection.info.backend_pid
        # Each statement reuses its cursor, because a new cursor has to look up the adapter of every column
        # and parameter again. The second argument tells repeats within one batch apart.
        self._cursor = lru_cache(_MAX_PREPARED)(lambda sql, repeat: psycopg.RawCursor(connection))

    def send_prepared(self, statements: Sequence[RawSql]) -> list[list[Any]]:
        """Run the statements as prepared statements with server-side binding, in pipeline mode."""
        connection, cursors, repeats = self._connection, [], Counter[str]()
        # Preparing is on only during the batch: psycopg would otherwise keep the text of every ORM query.
        # The threshold must be 0, because psycopg notices a failed PREPARE only for a statement new to it.
        connection.prepare_threshold, connection.prepared_max = 0, _MAX_PREPARED
        try:
            with connection.pipeline() if len(statements) > 1 else nullcontext():
                for sql, parameters in statements:
                    repeats[sql] += 1
                    cursor = self._cursor(sql, repeats[sql])
                    cursors.append(cursor.execute(_numbered(sql, len(parameters)), parameters))
        finally:
            connection.prepare_threshold = None
        return [_rows(cursor) for cursor in cursors]


def _open_session(connection: psycopg.Connection[Any]) -> _Session:
    """Return a new session for the connection, and forget the sessions of closed connections."""
    for other in list(_sessions):
        if other.closed:
            _sessions.pop(other, None)
    session = _sessions[connection] = _Session(connection)
    return session


@lru_cache(maxsize=_MAX_PREPARED)
def _numbered(sql: str, count: int) -> bytes:
    """Return the SQL with Postgres' own placeholders: `$1`, `$2` and so on."""
    return (sql % tuple(f"${number}" for number in range(1, count + 1))).encode()


def _rows(cursor: Any) -> list[Any]:
    # `rownumber` is None for a statement that returns no rows; `description` would build every column.
    return [] if cursor.rownumber is None else list(cursor.fetchall())
