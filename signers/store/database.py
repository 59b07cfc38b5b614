"""A very small database adapter: the node's store on SQLite, and what it has in common with Postgres.

SQL is written once with `?` for parameters and the types BLOB and SERIAL; Postgres gets its own spelling of
the three (signers.store.postgres).
"""

import fcntl
import os
import re
import sqlite3
import stat
import threading
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path
from typing import Any, Protocol

import product
from signers.errors import NodeError

Row = tuple[Any, ...]
STORAGE_FAILED = "storage_failed"
_WRITES = re.compile(r"\s*(?:INSERT\b.*?\bINTO|UPDATE|DELETE\s+FROM)\s+(\w+)", re.DOTALL)
_READS = re.compile(r"\b(?:FROM|JOIN)\s+(\w+)")
# Tables about single requests and sessions, and what is looked up anew each time.
_BESIDE = frozenset(
    {
        "approved_payments",
        "audit_words",
        "bans",
        "decisions",
        "evidence",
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
        "slots",
        "statements",
    }
)
# Who there is one of: the program that runs the node, and the one that serves its API.
NODE, API = "node", "api"


class TakenOver(NodeError):
    """Another process has become what this one was while its database was away: this one has to end."""

    def __init__(self) -> None:
        super().__init__("already_running", "another process took the node over while its database was away")


class Database(Protocol):
    """What the store needs of a database."""

    @property
    def folder(self) -> Path:
        """The node's folder, for the little that has to be written while the database is full."""

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        """Run a statement; the number of rows it changed."""

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]: ...

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """All or nothing, durable when it ends. A block inside a block is all or nothing too, and durable
        when the outer one ends."""

    @contextmanager
    def alone(self) -> Iterator[None]:
        """A transaction beside which no other of this kind runs, in whatever process or thread."""

    def revision(self) -> object:
        """Another one after each change of what a judgement can rest on; None where that cannot be told."""

    @contextmanager
    def steady(self) -> Iterator[None]:
        """What others write in this block is seen after it, or in the next transaction."""

    def scrub(self) -> bool:
        """Have the bytes of deleted rows overwritten where the database can; False when it has to be tried
        again."""

    def lock(self, role: str = NODE) -> bool:
        """Become the one process that does this for the node; False when another does."""

    def hold(self) -> None:
        """Be it still, for the process's other connections; any thread may ask. Raises TakenOver."""

    def close(self) -> None: ...


class SqliteDatabase:
    """SQLite in WAL mode with synchronous=FULL: a commit has reached the disk when it returns."""

    def __init__(self, path: Path) -> None:
        self._path = path
        _make_private(path)
        self._connection = sqlite3.connect(path, timeout=20, isolation_level=None)
        for pragma in ("journal_mode=WAL", "synchronous=FULL", "foreign_keys=ON", "secure_delete=ON"):
            self._connection.execute(f"PRAGMA {pragma}")
        self._lock_file: int | None = None
        self._changes = 0
        self._answers = _Answers()
        # Of SQLite, which counts what others have committed; None where they may have done so since.
        self._version: int | None = None
        self._steady = False

    @property
    def folder(self) -> Path:
        return self._path.parent

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        with StorageErrors():
            changed = self._connection.execute(_sqlite(sql), parameters).rowcount
        # -1: no statement that changes rows, but perhaps the tables.
        if changed:
            table = _written(sql)
            self._changes += table not in _BESIDE
            self._answers.forget(table)
        return changed

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        if not self._steady:
            return self._asked(sql, parameters)
        if self._version is None:
            self._seen()
        question = sql, tuple(parameters)
        found = self._answers.get(question)
        if found is None:
            found = self._asked(sql, parameters)
            self._answers.keep(question, found)
        return found.copy()

    def _asked(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        with StorageErrors():
            return self._connection.execute(sql, parameters).fetchall()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        if inner := self._connection.in_transaction:
            begin, end, undo = "SAVEPOINT inner", "RELEASE inner", "ROLLBACK TO inner"
        else:
            # IMMEDIATE: the command line and the running node write to one file; whoever begins to write has
            # the lock.
            begin, end, undo = "BEGIN IMMEDIATE", "COMMIT", "ROLLBACK"
        self._asked(begin)
        before, self._steady = self._steady, True
        if not inner:
            self._version = None
        try:
            yield
            self._asked(end)
        except BaseException:
            # What was read and concluded meanwhile may rest on what is taken back.
            self._changes += 1
            self._answers.clear()
            # A full disk may have done so already.
            if self._connection.in_transaction:
                self._connection.execute(undo)
                if inner:
                    self._connection.execute(end)
            raise
        finally:
            self._steady = before

    # Nobody else writes during a transaction.
    alone = transaction

    @contextmanager
    def steady(self) -> Iterator[None]:
        before, self._steady, self._version = self._steady, True, None
        try:
            yield
        finally:
            self._steady = before

    def revision(self) -> object:
        return self._changes, self._seen()

    def _seen(self) -> int:
        """How much others have written, as far as that counts now."""
        if self._version is None or not self._steady:
            version = int(self._asked("PRAGMA data_version")[0][0])
            if version != self._answers.version:
                self._answers.clear()
                self._answers.version = version
            self._version = version
        return self._version

    def scrub(self) -> bool:
        # secure_delete overwrites deleted bytes in the file; the write-ahead log still has the old pages.
        busy, _, _ = self.rows("PRAGMA wal_checkpoint(TRUNCATE)")[0]
        return not busy

    def lock(self, role: str = NODE) -> bool:
        descriptor = os.open(self._path.with_name(f"{role}.lock"), os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(descriptor)
            return False
        self._lock_file = descriptor
        return True

    def hold(self) -> None:
        """Nothing: the system keeps a file's lock for as long as the process lives."""

    def close(self) -> None:
        self._connection.close()
        if self._lock_file is not None:
            os.close(self._lock_file)
            self._lock_file = None


@lru_cache(maxsize=512)
def _sqlite(sql: str) -> str:
    return sql.replace("SERIAL", "INTEGER")


@lru_cache(maxsize=512)
def _written(sql: str) -> str:
    """The table that a statement writes to, "" where that may be any."""
    found = _WRITES.match(sql)
    return found[1] if found else ""


@lru_cache(maxsize=512)
def _read(sql: str) -> frozenset[str]:
    """The tables that a question is about."""
    return frozenset(_READS.findall(sql)) if sql.startswith("SELECT") else frozenset()


class _Answers:
    """What was read, while nothing has been written to the tables in which it stands: every step of a request
    looks at the same rows. version: see SqliteDatabase."""

    _MOST = 256

    def __init__(self) -> None:
        self.version = 0
        self._found: dict[Hashable, list[Row]] = {}
        self._by_table: defaultdict[str, set[Hashable]] = defaultdict(set)

    def get(self, question: Hashable) -> list[Row] | None:
        return self._found.get(question)

    def keep(self, question: tuple[str, Hashable], rows: list[Row]) -> None:
        if tables := _read(question[0]):
            if len(self._found) >= self._MOST:
                self.clear()
            self._found[question] = rows
            for table in tables:
                self._by_table[table].add(question)

    def forget(self, table: str) -> None:
        if not table:
            self.clear()
        for question in self._by_table.pop(table, ()):
            self._found.pop(question, None)

    def clear(self) -> None:
        self._found.clear()
        self._by_table.clear()


class StorageErrors:
    """N14: a full or failing disk is an error that the node reports, not one that ends it.

    No generator: that took as long as a short statement.
    """

    def __init__(self, failure: type[Exception] = sqlite3.OperationalError) -> None:
        self._failure = failure

    def __enter__(self) -> None:
        """Nothing: see __exit__."""

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if isinstance(error, self._failure):
            raise NodeError(STORAGE_FAILED, f"the node's database cannot be written: {error}") from None


class PerThread:
    """A Database for several threads: each has a connection of its own.

    connect: makes one; it is closed when its thread has ended.
    """

    def __init__(self, connect: Callable[[], Database]) -> None:
        self._connect = connect
        self._local = threading.local()

    def execute(self, sql: str, parameters: Sequence[Any] = ()) -> int:
        return self._own().execute(sql, parameters)

    def rows(self, sql: str, parameters: Sequence[Any] = ()) -> list[Row]:
        return self._own().rows(sql, parameters)

    @contextmanager
    def transaction(self) -> Iterator[None]:
        with self._own().transaction():
            yield

    @contextmanager
    def alone(self) -> Iterator[None]:
        with self._own().alone():
            yield

    @property
    def folder(self) -> Path:
        return self._own().folder

    @contextmanager
    def steady(self) -> Iterator[None]:
        with self._own().steady():
            yield

    def revision(self) -> object:
        return None  # each connection counts by itself

    def scrub(self) -> bool:
        return self._own().scrub()

    def lock(self, role: str = NODE) -> bool:
        return self._own().lock(role)

    def hold(self) -> None:
        self._own().hold()

    def close(self) -> None:
        if (found := self._local.__dict__.pop("database", None)) is not None:
            found.close()

    def _own(self) -> Database:
        found: Database | None = getattr(self._local, "database", None)
        if found is None:
            found = self._local.database = self._connect()
        return found


DATABASE_FILE = "node.sqlite3"


def open_database(state_dir: Path, url: str = "", hold: Callable[[], None] | None = None) -> Database:
    """The database at `url` (postgresql://...), or DIR/node.sqlite3 when there is none.

    hold: of the connection that has the process's lock, where this is another one.

    Raises NodeError state_not_private when others can enter the folder.
    """
    private_folder(state_dir)
    if not url:
        return SqliteDatabase(state_dir / DATABASE_FILE)
    if not url.startswith(("postgres://", "postgresql://")):
        raise NodeError("bad_database_url", "the database is a postgresql:// address, or none for SQLite")
    try:
        from signers.store.postgres import open_postgres
    except ImportError:
        raise NodeError(
            "psycopg_missing",
            f"a node on Postgres needs one more package: {product.install_line('postgres')}",
        ) from None
    return open_postgres(url, state_dir, hold)


def private_folder(folder: Path) -> None:
    """Make `folder` with mode 700, or refuse one that others can enter."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    if stat.S_IMODE(folder.stat().st_mode) & 0o077:
        raise NodeError("state_not_private", f"others can enter {folder}: chmod 700 it")


def _make_private(path: Path) -> None:
    # SQLite gives its -wal and -shm files the mode of the database.
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        if stat.S_IMODE(os.fstat(descriptor).st_mode) & 0o077:
            raise NodeError("state_not_private", f"others can read {path.name}: chmod 600 it")
    finally:
        os.close(descriptor)
