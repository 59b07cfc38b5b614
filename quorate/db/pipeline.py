"""Sending several SQL statements to Postgres in one round trip, with psycopg's public features."""

import time
from collections.abc import Sequence
from contextlib import nullcontext
from functools import lru_cache, partial
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

import psycopg
from django.db import DEFAULT_DB_ALIAS, connections

# Joins the statements of a batch, also in Django's query log.
SEPARATOR = ";\n"
# Prepared statements use memory on the server. A query has one for each length of its list parameters.
_MAX_PREPARED = 512
_direct: "WeakKeyDictionary[psycopg.Connection[Any], bool]" = WeakKeyDictionary()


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
    if not _is_direct(database):
        with database.cursor() as cursor:
            cursor.execute(sql, parameters)
            return [_rows(cursor) for _ in cursor.results()]

    def execute(*_: Any) -> list[list[Any]]:
        database.validate_no_broken_transaction()
        with database.wrap_database_errors:
            return _send_prepared(database.connection, statements)

    # Django has no pipeline mode, so these lines do what its cursor does around a query.
    for wrapper in reversed(database.execute_wrappers):
        execute = partial(wrapper, execute)
    started = time.monotonic()
    results = execute(sql, parameters, False, {"connection": database, "cursor": None})
    if database.queries_logged:
        seconds = f"{time.monotonic() - started:.3f}"
        database.queries_log.append({"sql": database.ops.compose_sql(sql, parameters), "time": seconds})
    return results


def _is_direct(database: Any) -> bool:
    """Return whether the connection reaches Postgres without a pooler, which reports its own process id.

    PgBouncer in transaction mode may give each transaction another server session, which does not know the
    prepared statements. Behind a pooler a batch is therefore one text with the parameters filled in.
    """
    connection = database.connection
    if connection not in _direct:
        with database.wrap_database_errors:
            [(pid,)] = connection.execute("SELECT pg_backend_pid()")
        _direct[connection] = pid == connection.info.backend_pid
    return _direct[connection]


def _send_prepared(connection: psycopg.Connection[Any], statements: Sequence[RawSql]) -> list[list[Any]]:
    """Run the statements as prepared statements with server-side binding, in pipeline mode."""
    cursors = [psycopg.RawCursor(connection) for _ in statements]
    # Preparing is on only during the batch: psycopg would otherwise keep the text of every ORM query. The
    # threshold must be 0, because psycopg notices a failed PREPARE only for a statement that is new to it.
    connection.prepare_threshold, connection.prepared_max = 0, _MAX_PREPARED
    try:
        with connection.pipeline() if len(statements) > 1 else nullcontext():
            for cursor, (sql, parameters) in zip(cursors, statements, strict=True):
                cursor.execute(_numbered(sql, len(parameters)), parameters)
    finally:
        connection.prepare_threshold = None
    return [_rows(cursor) for cursor in cursors]


@lru_cache(maxsize=_MAX_PREPARED)
def _numbered(sql: str, count: int) -> bytes:
    """Return the SQL with Postgres' own placeholders: `$1`, `$2` and so on."""
    return (sql % tuple(f"${number}" for number in range(1, count + 1))).encode()


def _rows(cursor: Any) -> list[Any]:
    # `rownumber` is None for a statement that returns no rows; `description` would build every column.
    return [] if cursor.rownumber is None else list(cursor.fetchall())
