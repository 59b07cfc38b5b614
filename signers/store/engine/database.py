"""A very small database adapter for the node's store: the common interface, and its SQLite implementation.

SQL is written once, with `?` for parameters and with the types BLOB and SERIAL.
`signers/store/engine/postgres.py` translates these three for Postgres.
"""

import os
import re
import sqlite3
import threading
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any, Protocol

import product
from signers.errors import NodeError
from signers.platforms import files

Row = tuple[Any, ...]
STORAGE_FAILED = "storage_failed"
_WRITES = re.compile(r"\s*(?:INSERT\b.*?\bINTO|UPDATE|DELETE\s+FROM)\s+(\w+)", re.DOTALL)
_READS = re.compile(r"\b(?:FROM|JOIN)\s+(\w+)")
# A write to these tables does not change `NodeDatabase.revision`. They hold data about single requests and
# sessions, or data from which no cached check is derived.
_TABLES_WITHOUT_REVISION = frozenset(
    {
        "approved_payments",
        "audit_words",
        "bans",
        "compacted_nonces",
        "decisions",
        "evidence",
        "external_id_hashes",
        "facts",
        "incoming",
        "letters",
        "log",
        "notices",
        "outgoing",
        "passkey_counters",
        "passkey_votes",
        "payments",
        "peer_protocols",
        "policy_status",
        "request_ids",
        "requests",
        "sessions",
        "settings",
        "signed_requests",
        "slots",
        "spending_totals",
        "statements",
    }
)
# Without `fullfsync`, macOS leaves a commit in the drive's cache. Other platforms ignore the setting.
_PRAGMAS = ("fullfsync=ON", "journal_mode=WAL", "synchronous=FULL", "foreign_keys=ON", "secure_delete=ON")
# These are the lock roles. Only one process may run the node, and only one may serve its API.
NODE, API = "node", "api"


class LockTakenOver(NodeError):
    """Another process took this process's lock while its database connection was down, so this process must
    exit.
    """

    def __init__(self) -> None:
        super().__init__(
            "already_running", "another process took over this node while the database connection was down"
        )


class NodeDatabase(Protocol):
    """The interface that the node's store needs from a database."""

    @property
    def folder(self) -> Path:
        """Return the node's folder, for the few things that must be written even if the database is full."""

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        """Run a statement, and return the number of rows that it changed."""

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]: ...

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run the block atomically. It is durable when the block ends.

        A nested block is atomic too, and becomes durable when the outermost block ends.
        """

    @contextmanager
    def exclusive_transaction(self) -> Iterator[None]:
        """Run the block in a transaction that excludes other such transactions, in any process or thread."""

    @contextmanager
    def read_snapshot(self) -> Iterator[None]:
        """Let all reads in the block see the same state, without blocking writers. It must not be nested."""

    def revision(self) -> object:
        """Return a value that changes with every write on which a cached check may depend.

        Return None if the database cannot tell, in which case nothing may be cached.
        """

    @contextmanager
    def cached_reads(self) -> Iterator[None]:
        """Allow reads in this block to be cached.

        Writes by other processes may become visible only after the block, or in the next transaction.
        """

    def scrub(self) -> bool:
        """Overwrite the bytes of deleted rows, where the database can. Return False to ask for a retry."""

    def lock(self, role: str = NODE) -> bool:
        """Take the lock that makes this the node's only process in `role`. Return False if another process
        has it.
        """

    def ensure_lock(self) -> None:
        """Make sure that this process still has its lock. Any thread may call this. Raises LockTakenOver."""

    def close(self) -> None: ...


class SqliteDatabase:
    """The node's database on SQLite, in WAL mode with synchronous=FULL: a commit is on the disk when it
    returns.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        _make_private(path)
        self._connection = sqlite3.connect(path, timeout=20, isolation_level=None)
        for pragma in _PRAGMAS:
            self._connection.execute(f"PRAGMA {pragma}")
        self._lock_file: int | None = None
        self._changes = 0
        self._query_cache = _QueryCache()
        # This is SQLite's `data_version`, which changes with commits of other connections. It is None if it
        # must be read again.
        self._version: int | None = None
        self._caching = False

    @property
    def folder(self) -> Path:
        return self._path.parent

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        with StorageErrors():
            changed = self._connection.execute(_to_sqlite(sql), parameters).rowcount
        # The count is -1 for a statement that changes no rows but may change the schema.
        if changed:
            table = _written_table(sql)
            self._changes += table not in _TABLES_WITHOUT_REVISION
            self._query_cache.invalidate(table)
        return changed

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        if not self._caching:
            return self._query(sql, parameters)
        if self._version is None:
            self._data_version()
        query = sql, tuple(parameters)
        rows = self._query_cache.get(query)
        if rows is None:
            rows = self._query(sql, parameters)
            self._query_cache.put(query, rows)
        return rows.copy()

    def _query(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        with StorageErrors():
            return self._connection.execute(sql, parameters).fetchall()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        if inner := self._connection.in_transaction:
            begin, end, undo = "SAVEPOINT inner", "RELEASE inner", "ROLLBACK TO inner"
        else:
            # The CLI and the running node write to the same file. IMMEDIATE takes the write lock at the start
            # of the transaction.
            begin, end, undo = "BEGIN IMMEDIATE", "COMMIT", "ROLLBACK"
        self._query(begin)
        was_caching, self._caching = self._caching, True
        if not inner:
            self._version = None
        try:
            yield
            self._query(end)
        except BaseException:
            # Cached rows and checks may depend on writes that are now rolled back.
            self._changes += 1
            self._query_cache.clear()
            # After a full disk, SQLite may already have rolled back.
            if self._connection.in_transaction:
                self._connection.execute(undo)
                if inner:
                    self._connection.execute(end)
            raise
        finally:
            self._caching = was_caching

    # In SQLite every write transaction is exclusive.
    exclusive_transaction = transaction

    @contextmanager
    def read_snapshot(self) -> Iterator[None]:
        self._query("BEGIN DEFERRED")
        try:
            yield
        finally:
            self._connection.rollback()

    @contextmanager
    def cached_reads(self) -> Iterator[None]:
        was_caching, self._caching, self._version = self._caching, True, None
        try:
            yield
        finally:
            self._caching = was_caching

    def revision(self) -> object:
        return self._changes, self._data_version()

    def _data_version(self) -> int:
        """Return SQLite's `data_version`, and clear the query cache if another connection has committed.

        While reads are cached, the version is read only once.
        """
        if self._version is None or not self._caching:
            version = int(self._query("PRAGMA data_version")[0][0])
            if version != self._query_cache.version:
                self._query_cache.clear()
                self._query_cache.version = version
            self._version = version
        return self._version

    def scrub(self) -> bool:
        # `secure_delete` overwrites deleted bytes in the main file, but the write-ahead log still has the old
        # pages.
        busy, _, _ = self.rows("PRAGMA wal_checkpoint(TRUNCATE)")[0]
        return not busy

    def lock(self, role: str = NODE) -> bool:
        descriptor = files.open_private(self._path.with_name(f"{role}.lock"))
        if not files.try_lock(descriptor):
            os.close(descriptor)
            return False
        self._lock_file = descriptor
        return True

    def ensure_lock(self) -> None:
        """Do nothing: the operating system keeps a file lock for as long as the process lives."""

    def close(self) -> None:
        self._connection.close()
        if self._lock_file is not None:
            os.close(self._lock_file)
            self._lock_file = None


@lru_cache(maxsize=512)
def _to_sqlite(sql: str) -> str:
    return sql.replace("SERIAL", "INTEGER")


@lru_cache(maxsize=512)
def _written_table(sql: str) -> str:
    """Return the table that a statement writes to, or "" if it may be any table."""
    match = _WRITES.match(sql)
    return match[1] if match else ""


@lru_cache(maxsize=512)
def _read_tables(sql: str) -> frozenset[str]:
    """Return the tables that a SELECT statement reads, or an empty set for any other statement."""
    return frozenset(_READS.findall(sql)) if sql.startswith("SELECT") else frozenset()


class _QueryCache:
    """A cache of query results, each valid until one of its tables is written to.

    Every step of a request reads the same rows. `version` is the SQLite `data_version` for which the cache is
    valid.
    """

    _MAX_ENTRIES = 256

    def __init__(self) -> None:
        self.version = 0
        self._rows: dict[Hashable, list[Row]] = {}
        self._by_table: defaultdict[str, set[Hashable]] = defaultdict(set)

    def get(self, query: Hashable) -> list[Row] | None:
        return self._rows.get(query)

    def put(self, query: tuple[str, Hashable], rows: list[Row]) -> None:
        if tables := _read_tables(query[0]):
            if len(self._rows) >= self._MAX_ENTRIES:
                self.clear()
            self._rows[query] = rows
            for table in tables:
                self._by_table[table].add(query)

    def invalidate(self, table: str) -> None:
        """Drop the results that were read from `table`, or all results if `table` is ""."""
        if not table:
            self.clear()
        for query in self._by_table.pop(table, ()):
            self._rows.pop(query, None)

    def clear(self) -> None:
        self._rows.clear()
        self._by_table.clear()


class StorageErrors:
    """A context manager that turns the error of a full or failing disk into NodeError storage_failed (N14).

    The node reports such an error and keeps running. This is a class because a generator-based context
    manager took as long as a short statement.
    """

    def __init__(self, failure: type[Exception] = sqlite3.OperationalError) -> None:
        self._failure = failure

    def __enter__(self) -> None:
        """Do nothing: `__exit__` translates the error."""

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if isinstance(error, self._failure):
            raise NodeError(STORAGE_FAILED, f"cannot write to the node's database: {error}") from None


class PerThreadDatabase:
    """A database for several threads, each of which gets its own connection.

    `connect` opens a connection, which is closed when its thread has ended.
    """

    def __init__(self, connect: Callable[[], NodeDatabase]) -> None:
        self._connect = connect
        self._local = threading.local()

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        return self._thread_database().execute(sql, parameters)

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        return self._thread_database().rows(sql, parameters)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        with self._thread_database().transaction():
            yield

    @contextmanager
    def exclusive_transaction(self) -> Iterator[None]:
        with self._thread_database().exclusive_transaction():
            yield

    @contextmanager
    def read_snapshot(self) -> Iterator[None]:
        with self._thread_database().read_snapshot():
            yield

    @property
    def folder(self) -> Path:
        return self._thread_database().folder

    @contextmanager
    def cached_reads(self) -> Iterator[None]:
        with self._thread_database().cached_reads():
            yield

    def revision(self) -> object:
        return None  # Each connection has its own counter, so their values cannot be compared.

    def scrub(self) -> bool:
        return self._thread_database().scrub()

    def lock(self, role: str = NODE) -> bool:
        return self._thread_database().lock(role)

    def ensure_lock(self) -> None:
        self._thread_database().ensure_lock()

    def close(self) -> None:
        if (database := self._local.__dict__.pop("database", None)) is not None:
            database.close()

    def _thread_database(self) -> NodeDatabase:
        database: NodeDatabase | None = getattr(self._local, "database", None)
        if database is None:
            database = self._local.database = self._connect()
        return database


DATABASE_FILE = "node.sqlite3"


def open_database(
    state_dir: Path, url: str = "", ensure_lock: Callable[[], None] | None = None
) -> NodeDatabase:
    """Open the Postgres database at `url`, or DIR/node.sqlite3 if `url` is empty.

    For an additional connection, `ensure_lock` is that method of the connection which has the process's lock.
    Raises NodeError state_not_private if other users can enter the folder.
    """
    ensure_private_folder(state_dir)
    if not url:
        return SqliteDatabase(state_dir / DATABASE_FILE)
    if not url.startswith(("postgres://", "postgresql://")):
        raise NodeError(
            "bad_database_url", "the database URL must start with postgresql://; leave it out to use SQLite"
        )
    try:
        from signers.store.engine.postgres import open_postgres
    except ImportError:
        raise NodeError(
            "psycopg_missing",
            f"Postgres support is not installed; install it with: {product.install_line('postgres')}",
        ) from None
    return open_postgres(url, state_dir, ensure_lock)


def ensure_private_folder(folder: Path) -> None:
    """Create a private `folder`. Raises NodeError state_not_private if other users can enter it."""
    files.make_private_folder(folder)
    _check_private(folder, f"folder {folder}")


def _make_private(path: Path) -> None:
    """Create the database file. Raises NodeError state_not_private if other users can access it."""
    # SQLite gives its -wal and -shm files the mode of the database. An existing file is not opened, because
    # closing it would release the POSIX locks of this process's other connections.
    if not path.exists():
        os.close(files.open_private(path))
    _check_private(path, f"file {path.name}")


def _check_private(path: Path, name: str) -> None:
    if not files.is_private(path):
        raise NodeError(
            "state_not_private",
            f"other users can access the {name}: run `{files.restrict_command(path)}` on it",
        )
