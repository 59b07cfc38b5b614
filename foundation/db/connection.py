"""A psycopg connection class that needs fewer round trips to Postgres.

A round trip wakes a Postgres process and then one of ours, which costs more processor time than most
queries. This connection therefore sends a batch of statements as one query text, sends BEGIN, savepoint
statements and deferred writes together with the next statement, and skips the pool's health check on a quiet
socket. A statement that recurs in batches becomes a prepared statement.

psycopg's pipeline mode can replace this module, but it lowers the signing throughput. The module uses
psycopg's internals, so requirements/run.in pins psycopg's minor version.
"""

import select
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache, cached_property
from itertools import count, groupby
from types import NoneType, SimpleNamespace
from typing import Any
from uuid import UUID

import psycopg
from psycopg import abc, generators
from psycopg.adapt import Transformer
from psycopg.errors import error_from_result
from psycopg.postgres import types
from psycopg.pq import ExecStatus, Format, TransactionStatus
from psycopg.types.datetime import TimestamptzLoader
from psycopg.types.json import Jsonb
from psycopg.types.numeric import Int2, Int4, Int8

from foundation.db.failover import FailoverConnection
from foundation.db.raw_sql import SEPARATOR, BinarySql, RawSql

_SEPARATOR = SEPARATOR.encode()
_PREPARABLE = ("SELECT", "(SELECT", "INSERT", "UPDATE", "DELETE", "WITH")
# Django sends these statements and never reads their result.
_DEFERRABLE = ("SAVEPOINT ", "RELEASE SAVEPOINT ")
# Prepared statements use memory on the server. A query has one for each length of its list parameters.
_MAX_PREPARED = 512
# The parameter type in a PREPARE for each Python type. Postgres infers an "unknown" type from the context.
_PARAMETER_TYPES = dict.fromkeys((str, NoneType, list, Int2, Int4, Int8), "unknown") | {
    Jsonb: "jsonb",
    bytes: "bytea",
    psycopg.Binary: "bytea",
    bool: "boolean",
    UUID: "uuid",
    datetime: "timestamptz",
}
_TIMESTAMPTZ = types["timestamptz"].oid
# A statement's SQL, followed by the types of its parameters.
_StatementKey = tuple[str, ...]


class BatchingConnection(FailoverConnection):
    """A pooled connection with client-side cursors that opens transactions itself.

    psycopg stays in autocommit mode, so it never sends a BEGIN of its own. The `autocommit` property holds
    the mode that Django has asked for.
    """

    _wants_transaction = False
    _deferred: tuple[RawSql, ...] = ()

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        # The name is empty for a statement that has been sent only once.
        self._prepared_names: dict[_StatementKey, bytes] = {}
        self._name_numbers = count(1)

    @property
    def autocommit(self) -> bool:
        return not self._wants_transaction

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self._wants_transaction = not value

    def run_batch(self, statements: Sequence[RawSql]) -> list[list[Any]]:
        """Run the statements in order and return the rows of each statement.

        Each `BinarySql` takes a round trip, and the statements between them share one.
        """
        rows: list[list[Any]] = []
        for is_binary, group in groupby(statements, lambda each: isinstance(each, BinarySql)):
            part = list(group)
            rows += map(self._run_binary, part) if is_binary else self._run_as_text(part)
        return rows

    def _run_binary(self, statement: RawSql) -> list[Any]:
        """Run one statement with psycopg's server-side binding, and return its rows."""
        with psycopg.Cursor(self) as cursor:
            # Nothing is prepared, because a pooler may be in between.
            with self.round_trip() as pending:
                if pending:
                    cursor.execute(_SEPARATOR.join(pending), prepare=False)
            cursor.execute(statement.sql.encode(), statement.parameters, prepare=False)
            return cursor.fetchall() if cursor.description else []

    def _run_as_text(self, statements: Sequence[RawSql]) -> list[list[Any]]:
        """Run the statements as one query text, and return the rows of each statement.

        This bypasses psycopg's cursor, which would look up the adapter of every type again.
        """
        with self.lock, self.round_trip(statements) as texts:
            self.pgconn.send_query(_SEPARATOR.join(texts))
            results = self.wait(generators.execute(self.pgconn))
            for result in results:
                if result.status == ExecStatus.FATAL_ERROR:
                    raise error_from_result(result, encoding=self.info.encoding)
        rows: list[list[Any]] = []
        for result in results[-len(statements) :]:
            if result.ntuples:
                self.transformer.set_pgresult(result)
            rows.append(self.transformer.load_rows(0, result.ntuples, tuple) if result.ntuples else [])
        self.transformer.set_pgresult(None)
        return rows

    def defer(self, statement: RawSql) -> None:
        """Queue a statement to be sent in the next round trip of this transaction."""
        self._deferred += (statement,)

    def can_defer(self, query: object) -> bool:
        """Return whether the query is a savepoint statement that can wait for the next round trip.

        It cannot wait behind a deferred write, whose error must surface inside its own savepoint.
        """
        queued = (query, *(each.sql for each in self._deferred))
        return all(isinstance(sql, str) and sql.startswith(_DEFERRABLE) for sql in queued)

    @contextmanager
    def round_trip(self, statements: Sequence[RawSql] = ()) -> Iterator[list[bytes]]:
        """Yield the texts that the block must send: BEGIN if it is due, the deferred statements,
        `statements`.

        If the block fails, its PREPARE statements are forgotten, because they may not have run.
        """
        begins = self._wants_transaction and self.pgconn.transaction_status == TransactionStatus.IDLE
        due, self._deferred = (*self._deferred, *statements), ()
        prepares: dict[_StatementKey, bytes] = {}
        try:
            texts = [self._render(each, prepares) for each in due]
            yield [*([b"BEGIN"] if begins else ()), *prepares.values(), *texts]
        except BaseException:
            for key in prepares:
                del self._prepared_names[key]
            raise

    def literals(self, values: Sequence[Any]) -> tuple[bytes, ...]:
        """Return the values as quoted SQL literals."""
        quote = self.transformer.as_literal
        return tuple([b"NULL" if value is None else quote(value) for value in values])

    def _render(self, statement: RawSql, prepares: dict[_StatementKey, bytes]) -> bytes:
        """Return the statement's text. From its second use on, that is an EXECUTE of a prepared statement."""
        sql, values = statement
        literals = self.literals(values)
        parameter_types = [_PARAMETER_TYPES.get(type(value)) or _parameter_type(value) for value in values]
        key = sql, *parameter_types
        name = self._prepared_names.get(key)
        if name is None:
            has_room = len(self._prepared_names) < _MAX_PREPARED
            if has_room and all(parameter_types) and sql.lstrip().startswith(_PREPARABLE):
                self._prepared_names[key] = b""
        elif not name and self._is_direct:
            name = self._prepared_names[key] = b"quorate_%d" % next(self._name_numbers)
            placeholders = tuple(f"${number}" for number in range(1, len(values) + 1))
            declared = f" ({', '.join(parameter_types)})" if values else ""
            prepares[key] = b"PREPARE " + name + f"{declared} AS {sql % placeholders}".encode()
        if not name:
            return sql.encode() % literals
        return b"EXECUTE %b(%b)" % (name, b",".join(literals)) if literals else b"EXECUTE " + name

    @cached_property
    def _is_direct(self) -> bool:
        """Return whether no pooler is in between. A pooler reports a process id of its own.

        PgBouncer in transaction mode may give each transaction another server session, which does not know
        the prepared statements.
        """
        self.pgconn.send_query(b"SELECT pg_backend_pid()")
        pid = self.wait(generators.execute(self.pgconn))[0].get_value(0, 0)
        return pid is not None and int(pid) == self.pgconn.backend_pid

    @cached_property
    def transformer(self) -> abc.Transformer:
        """Return the object that quotes values and loads rows. It caches the adapter of each type."""
        self._use_fast_utc_loader()
        return Transformer(self)

    def _use_fast_utc_loader(self) -> None:
        loader: Any = self.adapters.get_loader(_TIMESTAMPTZ, Format.TEXT)
        if loader is not _UtcLoader and getattr(loader, "timezone", None) == UTC:
            self.adapters.register_loader(_TIMESTAMPTZ, _UtcLoader)

    def cursor(self, *args: Any, **kwargs: Any) -> Any:
        self._use_fast_utc_loader()
        cursor_class: Any = self.cursor_factory
        self.cursor_factory = _with_batching(cursor_class)
        return super().cursor(*args, **kwargs)

    def execute(self, query: Any, params: Any = None, **options: Any) -> Any:
        if query != "":
            return super().execute(query, params, **options)
        # The empty query is the pool's health check.
        try:
            return None if self.is_quiet() else super().execute(query, params, **options)
        except psycopg.OperationalError:
            self.drain_pool()
            raise

    def is_quiet(self) -> bool:
        """Return whether the socket has nothing to read. A server that ends a session makes it readable."""
        poll = select.poll()  # `select.select` fails for file descriptors above 1,023
        poll.register(self, select.POLLIN)
        return not poll.poll(0)

    def commit(self) -> None:
        if self._deferred:
            self.run_batch([RawSql("COMMIT")])
        else:
            super().commit()

    def rollback(self) -> None:
        self._deferred = ()
        super().rollback()


class _BatchingCursor(psycopg.ClientCursor[Any]):
    """The ORM's cursor on a `BatchingConnection`. It sends the pending statements before its own."""

    def execute(self, query: Any, params: Any = None, **options: Any) -> Any:
        connection: Any = self.connection
        own = self._interpolate(query, params)
        if connection.can_defer(query):
            connection.defer(RawSql(query))
            self._query: Any = SimpleNamespace(query=own)  # Django's query log reads this attribute
            return self
        with connection.round_trip() as pending:
            super().execute(_SEPARATOR.join((*pending, own)), **options)
        self._query.query = own
        for _ in pending:
            self.nextset()
        return self

    def _interpolate(self, query: Any, params: Any) -> bytes:
        """Return the statement with its parameters. `mogrify` would parse a long statement every time."""
        if not isinstance(query, str) or isinstance(params, Mapping):
            return self.mogrify(query, params).encode()
        connection: Any = self.connection
        return query.encode() if params is None else query.encode() % connection.literals(params)

    def executemany(self, query: Any, params_seq: Any, **options: Any) -> None:
        self._send_pending()
        super().executemany(query, params_seq, **options)

    def copy(self, statement: Any, params: Any = None, **options: Any) -> Any:
        self._send_pending()
        return super().copy(statement, params, **options)

    def _send_pending(self) -> None:
        connection: Any = self.connection
        with connection.round_trip() as pending:
            if pending:
                super().execute(_SEPARATOR.join(pending))


class _UtcLoader(TimestamptzLoader):
    """A replacement for Django's timestamp loader in UTC sessions that uses Python's faster parser."""

    timezone = UTC

    def load(self, data: Any) -> datetime:
        try:
            return datetime.fromisoformat(bytes(data).decode())
        except ValueError:  # psycopg explains why, for example a year that Python cannot represent
            return super().load(data).replace(tzinfo=UTC)


def _parameter_type(value: Any) -> str:
    """Return the type of a value that `_PARAMETER_TYPES` lacks, or "" if the statement cannot be prepared."""
    if type(value) is not int:
        return "unknown" if isinstance(value, str) else ""
    # This is the type that Postgres would give the same digits in a literal.
    return "integer" if -(2**31) <= value < 2**31 else "bigint" if -(2**63) <= value < 2**63 else ""


@cache
def _with_batching(cursor_class: type[Any]) -> type[Any]:
    """Return the cursor class with the behaviour of `_BatchingCursor` mixed in."""
    if issubclass(cursor_class, _BatchingCursor):
        return cursor_class
    return type("Cursor", (_BatchingCursor, cursor_class), {})
