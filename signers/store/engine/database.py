"""The interface of a node's database, which `sqlite` and `postgres` implement.

SQL is written once, with `?` for parameters and with the types BLOB and SERIAL.
`signers/store/engine/postgres.py` translates these three for Postgres.
"""

import sqlite3
import threading
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Protocol

from signers.errors import NodeError

Row = tuple[Any, ...]
STORAGE_FAILED = "storage_failed"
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

    def transaction(self) -> AbstractContextManager[None]:
        """Run the block atomically. It is durable when the block ends.

        A nested block is atomic too, and becomes durable when the outermost block ends.
        """

    def exclusive_transaction(self) -> AbstractContextManager[None]:
        """Run the block in a transaction that excludes other such transactions, in any process or thread."""

    def read_snapshot(self) -> AbstractContextManager[None]:
        """Let all reads in the block see the same state, without blocking writers. It must not be nested."""

    def revision(self) -> object:
        """Return a value that changes with every write on which a cached check may depend.

        Return None if the database cannot tell, in which case nothing may be cached.
        """

    def cached_reads(self) -> AbstractContextManager[None]:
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


class StorageErrors:
    """A context manager that turns the error of a full or failing disk into NodeError storage_failed.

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

    def transaction(self) -> AbstractContextManager[None]:
        return self._thread_database().transaction()

    def exclusive_transaction(self) -> AbstractContextManager[None]:
        return self._thread_database().exclusive_transaction()

    def read_snapshot(self) -> AbstractContextManager[None]:
        return self._thread_database().read_snapshot()

    @property
    def folder(self) -> Path:
        return self._thread_database().folder

    def cached_reads(self) -> AbstractContextManager[None]:
        return self._thread_database().cached_reads()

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
