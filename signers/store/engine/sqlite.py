"""The node's database on SQLite, which is the default."""

import os
import re
import sqlite3
from collections import defaultdict
from collections.abc import Hashable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any

from signers.errors import NodeError
from signers.platforms import files
from signers.store.engine.database import NODE, Row, StorageErrors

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


def _make_private(path: Path) -> None:
    """Create the database file. Raises NodeError state_not_private if other users can access it."""
    # SQLite gives its -wal and -shm files the mode of the database. An existing file is not opened, because
    # closing it would release the POSIX locks of this process's other connections.
    if not path.exists():
        os.close(files.open_private(path))
    check_private(path, f"file {path.name}")


def check_private(path: Path, name: str) -> None:
    if not files.is_private(path):
        raise NodeError(
            "state_not_private",
            f"other users can access the {name}: run `{files.restrict_command(path)}` on it",
        )
