"""Hand-written SQL statements, and sending several of them to Postgres in one round trip."""

import time
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from functools import partial
from typing import Any, NamedTuple

from django.db import DEFAULT_DB_ALIAS, connections, transaction

# Joins the statements of a batch, also in Django's query log.
SEPARATOR = ";\n"


class RawSql(NamedTuple):
    """A hand-written SQL statement with `%s` placeholders, and its parameters."""

    sql: str
    parameters: Sequence[Any] = ()


class BinarySql(RawSql):
    """A statement whose parameters are sent apart from its text, in binary. It takes its own round trip.

    Use it for large bytes. In the text they would be hex digits, which Postgres must scan and decode.
    """


def send(statements: Sequence[RawSql]) -> list[list[Any]]:
    """Run the statements in order in one round trip, and return the rows of each statement.

    A `BinarySql` splits the batch into several round trips of one transaction. Django sees the batch as one
    query: its execute wrappers, its query log and its exceptions all apply.
    """
    database: Any = connections[DEFAULT_DB_ALIAS]
    sql = SEPARATOR.join([each.sql for each in statements])
    parameters = [value for each in statements for value in each.parameters]
    database.close_if_health_check_failed()
    if database.connection is None:
        database.ensure_connection()
    if not hasattr(database.connection, "run_batch"):
        # Management commands use a plain connection without a pool (config.command_line).
        with database.cursor() as cursor:
            cursor.execute(sql, parameters)
            return [cursor.fetchall() if cursor.description else [] for _ in cursor.results()]

    def execute(*_: Any) -> Any:
        database.validate_no_broken_transaction()
        with database.wrap_database_errors:
            return database.connection.run_batch(statements)

    is_split = any(isinstance(each, BinarySql) for each in statements)
    with transaction.atomic(savepoint=False) if is_split else nullcontext():
        results: list[list[Any]] = _run_like_a_cursor(database, execute, sql, parameters)
    return results


def defer(statement: RawSql) -> bool:
    """Queue the statement for the transaction's next round trip. Return False where that is not possible."""
    database: Any = connections[DEFAULT_DB_ALIAS]
    if not database.in_atomic_block or not hasattr(database.connection, "defer"):
        return False
    _run_like_a_cursor(database, lambda *_: database.connection.defer(statement), *statement)
    return True


def _run_like_a_cursor(
    database: Any, execute: Callable[..., Any], sql: str, parameters: Sequence[Any]
) -> Any:
    """Call `execute` through Django's execute wrappers, and add the SQL to Django's query log."""
    for wrapper in reversed(database.execute_wrappers):
        execute = partial(wrapper, execute)
    started = time.monotonic()
    results = execute(sql, parameters, False, {"connection": database, "cursor": None})
    if database.queries_logged:
        seconds = f"{time.monotonic() - started:.3f}"
        database.queries_log.append({"sql": database.ops.compose_sql(sql, parameters), "time": seconds})
    return results
