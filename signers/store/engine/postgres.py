"""The node's database on Postgres, for service signers and for nodes that are started with `--database`."""

import contextlib
import re
import selectors
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict

from signers.errors import NodeError
from signers.store.engine import postgres_connection
from signers.store.engine.database import API, NODE, LockTakenOver, Row, StorageErrors

# All nodes on a Postgres server can use the same lock numbers, because each node has its own database.
_ADVISORY_LOCKS = {NODE: 0x71756F72, API: 0x71756F73}
_EXCLUSIVE_LOCK = 0x71756F74


class PostgresDatabase:
    """The node's database on one psycopg connection in autocommit mode, which reconnects after it has broken.

    `connect` opens a connection, and `folder` is the node's folder on this machine. `ensure_lock` is called
    after each connect to confirm that the process still has its lock, so that a new connection is never used
    without it. Raises NodeError database_unreachable.
    """

    def __init__(
        self,
        connect: Callable[[], psycopg.Connection[Any]],
        folder: Path,
        ensure_lock: Callable[[], None] | None = None,
    ) -> None:
        self._connect = connect
        self.folder = folder
        self._ensure_process_lock = ensure_lock
        self._connection = self._open()
        self._locked: set[str] = set()
        # These are the backend process id and start time of the session that holds the advisory locks.
        self._lock_session: tuple[int, datetime] | None = None
        self._ensure_lock_mutex = threading.Lock()
        self._depth = 0

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        with self._session() as session, session.cursor() as cursor:
            cursor.execute(_to_postgres(sql).encode(), parameters)
            return cursor.rowcount

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        with self._session() as session, session.cursor() as cursor:
            cursor.execute(_to_postgres(sql).encode(), parameters)
            return cursor.fetchall()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        with self._session() as session:
            self._depth += 1
            try:
                with session.transaction():
                    yield
                # psycopg leaves the block without an error if the connection broke earlier.
                if session.closed:
                    raise psycopg.OperationalError("the connection was lost during a transaction")
            finally:
                self._depth -= 1

    @contextmanager
    def exclusive_transaction(self) -> Iterator[None]:
        with self.transaction():
            self.rows("SELECT pg_advisory_xact_lock(?)", (_EXCLUSIVE_LOCK,))
            yield

    @contextmanager
    def read_snapshot(self) -> Iterator[None]:
        with self.transaction():
            self.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
            yield

    def revision(self) -> object:
        return None  # Postgres does not tell a session whether others have written.

    @contextmanager
    def cached_reads(self) -> Iterator[None]:
        yield  # Nothing is cached: every query goes to the server.

    def scrub(self) -> bool:
        # Deleted bytes disappear with the next vacuum and when WAL segments are recycled. A client cannot
        # speed that up.
        return True

    def lock(self, role: str = NODE) -> bool:
        """Take the advisory lock for `role`, or return False if another process has it.

        Raises NodeError database_pooled if a connection pooler shares the session with other processes.
        """
        with self._session():
            if not self._try_advisory_lock(role):
                return False
        self._locked.add(role)
        self._lock_session = self._session_id()
        if self._is_pooled():
            raise NodeError(
                "database_pooled",
                "the node's database is behind a connection pooler, so two processes could run the same"
                " node at once: connect directly to the Postgres server",
            )
        return True

    def ensure_lock(self) -> None:
        """Run a query, so that a broken connection is reopened and its locks are taken again. Raises
        LockTakenOver.
        """
        with self._ensure_lock_mutex:
            self.rows("SELECT 1")

    def close(self) -> None:
        self._connection.close()

    @contextmanager
    def _session(self) -> Iterator[psycopg.Connection[Any]]:
        """Yield the connection, after reopening it if it has broken outside a transaction."""
        with StorageErrors(psycopg.OperationalError):
            # A transaction's earlier writes are lost with its connection, so the rest must not be committed
            # on a new one.
            if not self._depth and self._is_broken():
                self._reopen()
            yield self._connection

    def _is_broken(self) -> bool:
        """Return whether the server has closed the connection, which an idle client has not noticed yet."""
        if not self._connection.closed:
            with selectors.DefaultSelector() as selector:
                selector.register(self._connection.fileno(), selectors.EVENT_READ)
                is_readable = bool(selector.select(0))
            if is_readable:
                with contextlib.suppress(psycopg.OperationalError):
                    self._connection.execute("SELECT 1")
        return self._connection.closed

    def _reopen(self) -> None:
        """Open a new connection and take the advisory locks again. Raises LockTakenOver if another process
        has them.
        """
        broken, self._connection = self._connection, self._open()
        try:
            if self._locked:
                self._terminate_lock_session()
            if not all(self._try_advisory_lock(role) for role in self._locked):
                raise LockTakenOver
            self._lock_session = self._session_id()
        except BaseException:
            # A connection without the locks must not be used.
            self._connection.close()
            self._connection = broken
            raise

    def _terminate_lock_session(self) -> None:
        """Terminate the session that had the locks. If only the network broke, the server still keeps it."""
        query = """SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity
            WHERE (pid, backend_start) = (%s, %s)"""
        with StorageErrors(psycopg.OperationalError):
            self._connection.execute(query, self._lock_session)

    def _session_id(self) -> tuple[int, datetime] | None:
        query = "SELECT pid, backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid()"
        with StorageErrors(psycopg.OperationalError):
            return self._connection.execute(query).fetchone()

    def _open(self) -> psycopg.Connection[Any]:
        try:
            connection = self._connect()
        except psycopg.OperationalError as error:
            reason = str(error).strip().splitlines()[0]
            raise NodeError(
                "database_unreachable", f"the node's database cannot be reached: {reason}"
            ) from None
        connection.autocommit = True
        if self._ensure_process_lock is not None:
            try:
                self._ensure_process_lock()
            except BaseException:
                connection.close()
                raise
        return connection

    def _try_advisory_lock(self, role: str) -> bool:
        query = "SELECT pg_try_advisory_lock(%s)"
        with StorageErrors(psycopg.OperationalError):
            row = self._connection.execute(query, (_ADVISORY_LOCKS[role],)).fetchone()
        return bool(row and row[0])

    def _is_pooled(self) -> bool:
        """Return whether a connection pooler hands this session, with its locks, to other clients."""
        process = self._backend_pid(self._connection)
        if process == self._connection.info.backend_pid:
            return False
        # A proxy is in front of the server. In session mode each client still has its own backend process.
        with self._open() as other:
            return self._backend_pid(other) == process

    @staticmethod
    def _backend_pid(connection: psycopg.Connection[Any]) -> int:
        row = connection.execute("SELECT pg_backend_pid()").fetchone()
        return int(row[0]) if row else 0


def open_postgres(url: str, folder: Path, ensure_lock: Callable[[], None] | None = None) -> PostgresDatabase:
    """Connect to the database at `url`. `PostgresDatabase` explains `ensure_lock`.

    Raises NodeError: bad_database_url, database_unreachable.
    """
    _check_url(url)
    return PostgresDatabase(lambda: postgres_connection.connect(url), folder, ensure_lock)


def _check_url(url: str) -> None:
    """Refuse a URL with an unescaped password, which libpq would read as a host or port and print in an
    error.
    """
    try:
        parameters = conninfo_to_dict(url)
    except psycopg.ProgrammingError:
        parameters = {"host": "@"}
    host_and_name = f"{parameters.get('host', '')}{parameters.get('dbname', '')}"
    if "@" in host_and_name or not re.fullmatch(r"[\d,]*", str(parameters.get("port", ""))):
        raise NodeError(
            "bad_database_url",
            "the database URL cannot be parsed: in the user name and password, write % as %25, / as %2F, @"
            " as %40, : as %3A and a space as %20",
        )


def _to_postgres(sql: str) -> str:
    return sql.replace("?", "%s").replace("SERIAL", "BIGSERIAL").replace(" BLOB", " BYTEA")
