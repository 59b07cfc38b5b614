"""Connections to Postgres that send fewer messages.

Each message wakes a process of the server's, and its answer one of ours: that takes more processor time than
most of what is asked. So BEGIN goes with the first statement of a transaction; statements whose result nobody
waits for go with the next one or with COMMIT; and a connection that has been silent is taken to be alive.
What is said again and again has a name on the server, which then need not read and plan it anew.
"""

import select
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cached_property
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

from runtime.prepared import JOINT, Repeated, Statement

_JOINT = JOINT.encode()
# What can have a name.
_NAMED = ("SELECT", "INSERT", "UPDATE", "DELETE", "WITH")
# How many on one connection: they take memory of the server's. There are as many as lists have lengths.
_MAX_NAMES = 512
# Python's types, and what a named statement calls them; unknown: what its place asks for.
_TYPES = dict.fromkeys((str, NoneType, list, Int2, Int4, Int8), "unknown") | {
    Jsonb: "jsonb",
    bytes: "bytea",
    psycopg.Binary: "bytea",
    bool: "boolean",
    UUID: "uuid",
    datetime: "timestamptz",
}
_INT4 = 1 << 31
_TIMESTAMPTZ = types["timestamptz"].oid


class _Utc(TimestamptzLoader):
    """Django's, for sessions in UTC, by Python's own parser: many rows have several times."""

    timezone = UTC

    def load(self, data: Any) -> datetime:
        try:
            return datetime.fromisoformat(bytes(data).decode())
        except ValueError:  # of years that Python does not know, with the reason
            return super().load(data).replace(tzinfo=UTC)


# Statements that Django sends and whose result it does not read.
_UNHEARD = ("SAVEPOINT ", "RELEASE SAVEPOINT ")


class Connection(psycopg.Connection[Any]):
    """A pooled connection for cursors on this side; the pool makes it with psycopg's autocommit, and it knows
    Django's."""

    _transactions = False
    _behind: tuple[Statement, ...] = ()

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._names: dict[tuple[str, ...], bytes] = {}
        self._given = 0

    @property
    def autocommit(self) -> bool:
        return not self._transactions

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self._transactions = not value

    def behind(self, statement: Statement) -> None:
        """Send it with the next message of this transaction."""
        self._behind += (statement,)

    def can_wait(self, query: object) -> bool:
        """Whether its result matters to nobody, nor that of what it would wait with."""
        waiting = (query, *(each.sql for each in self._behind))
        return all(isinstance(each, str) and each.startswith(_UNHEARD) for each in waiting)

    @contextmanager
    def message(self, statements: Sequence[Statement] = ()) -> Iterator[list[bytes]]:
        """What is due and then these, in SQL, for the block to send."""
        begins = self._transactions and self.pgconn.transaction_status == TransactionStatus.IDLE
        due, self._behind = (*self._behind, *statements), ()
        # The names that it gives, which the server may not come to know.
        new: dict[tuple[str, ...], bytes] = {}
        try:
            written = [self._written(each, new) for each in due]
            yield [*([b"BEGIN"] if begins else ()), *new.values(), *written]
        except BaseException:
            for key in new:
                del self._names[key]
            raise

    def _written(self, statement: Statement, new: dict[tuple[str, ...], bytes]) -> bytes:
        """By its name where it comes again; new: gets what gives it one."""
        sql, values = statement
        literal = self._transformer.as_literal
        texts = tuple([b"NULL" if each is None else literal(each) for each in values])
        types = [_TYPES.get(type(each)) or _type(each) for each in values]
        key = sql, *types
        name = self._names.get(key)
        if name is None and len(self._names) < _MAX_NAMES and all(types) and sql.lstrip().startswith(_NAMED):
            self._names[key] = b""  # most statements of a short connection never come again
        elif name == b"" and self._is_direct:
            self._given += 1
            name = self._names[key] = b"again%d" % self._given
            places = tuple(f"${number}" for number in range(1, len(types) + 1))
            given = f" ({', '.join(types)})" if types else ""
            new[key] = b"PREPARE " + name + f"{given} AS {sql % places}".encode()
        if not name:
            return sql.encode() % texts
        return b"EXECUTE %b(%b)" % (name, b",".join(texts)) if texts else b"EXECUTE " + name

    def ask(self, statements: Sequence[Statement]) -> tuple[list[bytes], list[list[Any]]]:
        """These in SQL, and the rows of each.

        Without a cursor, which looks for each type's way anew and makes much that nobody reads.
        """
        with self.lock, self.message(statements) as written:
            self.pgconn.send_query(_JOINT.join(written))
            results = self.wait(generators.execute(self.pgconn))
            for each in results:
                if each.status == ExecStatus.FATAL_ERROR:
                    raise error_from_result(each, encoding=self.info.encoding)
        found: list[list[Any]] = []
        for each in results[-len(statements) :]:
            if count := each.ntuples:
                self._transformer.set_pgresult(each)
            found.append(self._transformer.load_rows(0, count, tuple) if count else [])
        self._transformer.set_pgresult(None)
        return written[-len(statements) :], found

    @cached_property
    def _is_direct(self) -> bool:
        """A pooler between us and the server gives the next transaction a session without our names."""
        answer = self.pgconn.exec_(b"SELECT pg_backend_pid()").get_value(0, 0)
        return answer is not None and int(answer) == self.pgconn.backend_pid

    @cached_property
    def _transformer(self) -> abc.Transformer:
        """Writes values into SQL and reads rows; it remembers each type's way."""
        _ = self._reads_times
        return Transformer(self)

    @property
    def literal(self) -> Callable[[Any], bytes]:
        """Writes a value into SQL."""
        return self._transformer.as_literal

    def asking(self) -> "_Asking":
        """What Django wraps as a cursor, for `ask`."""
        return _Asking(self)

    @cached_property
    def _reads_times(self) -> bool:
        """Whether Django's way was for UTC, and has been replaced."""
        found: Any = self.adapters.get_loader(_TIMESTAMPTZ, Format.TEXT)
        if getattr(found, "timezone", None) != UTC:
            return False
        self.adapters.register_loader(_TIMESTAMPTZ, _Utc)
        return True

    def cursor(self, *args: Any, **kwargs: Any) -> Any:
        _ = self._reads_times
        self.cursor_factory = _joining(self.cursor_factory)
        return super().cursor(*args, **kwargs)

    def execute(self, query: Any, params: Any = None, **how: Any) -> Any:
        # What the pool sends to see whether the server is there; one that has gone has said so.
        if query == "" and self.is_silent():
            return None
        return super().execute(query, params, **how)

    def is_silent(self) -> bool:
        """A server that has ended the session has said so."""
        poll = select.poll()  # `select` takes no more than 1,024 files
        poll.register(self, select.POLLIN)
        return not poll.poll(0)

    def commit(self) -> None:
        if self._behind:
            self.ask([Statement("COMMIT")])
        else:
            super().commit()

    def rollback(self) -> None:
        self._behind = ()
        super().rollback()


class _Asking:
    """What Django needs of a cursor to check, count and log statements."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._query: Any = None

    def execute(self, query: Repeated, params: object = None) -> list[list[Any]]:
        written, found = self._connection.ask(query.statements)
        self._query = SimpleNamespace(query=_JOINT.join(written))
        return found


class _Joining(psycopg.ClientCursor[Any]):
    """A cursor that takes along what is due."""

    def execute(self, query: Any, params: Any = None, **how: Any) -> Any:
        connection: Any = self.connection
        if connection.can_wait(query):
            connection.behind(Statement(query))
            self._query: Any = SimpleNamespace(query=query.encode())  # of which Django makes its log
            return self
        own = self._filled(query, params)
        with connection.message() as due:
            super().execute(_JOINT.join((*due, own)), **how)
        self._query.query = own
        for _ in due:
            self.nextset()
        return self

    def _filled(self, query: Any, params: Any) -> bytes:
        """The statement with its parameters. `mogrify` takes long statements apart anew each time."""
        if not isinstance(query, str) or isinstance(params, Mapping):
            return self.mogrify(query, params).encode()
        if params is None:
            return query.encode()
        own: Any = self.connection
        literal = own.literal
        return query.encode() % tuple(b"NULL" if each is None else literal(each) for each in params)

    def executemany(self, query: Any, params_seq: Any, **how: Any) -> None:
        self._send()
        super().executemany(query, params_seq, **how)

    def copy(self, statement: Any, params: Any = None, **how: Any) -> Any:
        self._send()
        return super().copy(statement, params, **how)

    def _send(self) -> None:
        connection: Any = self.connection
        with connection.message() as due:
            if due:
                super().execute(_JOINT.join(due))


def _type(value: Any) -> str:
    """Of what `_TYPES` does not list; "" where a statement with it has no name."""
    if type(value) is not int:
        return "unknown" if isinstance(value, str) else ""
    # As Postgres reads the digits.
    return "integer" if -_INT4 <= value < _INT4 else "bigint" if -_INT4 << 32 <= value < _INT4 << 32 else ""


_made: dict[type[Any], type[Any]] = {}


def _joining(factory: type[Any]) -> type[Any]:
    """The same kind of cursor, joining."""
    if issubclass(factory, _Joining):
        return factory
    return _made.setdefault(factory, type("Cursor", (_Joining, factory), {}))
