"""The thread pool in which async views do their database work.

The most recently used thread takes the next job, and it still holds its database connection. That saves a
checkout from the connection pool, and the job finds its statements prepared and the processor's caches warm.
`ThreadPoolExecutor` and psycopg's pool both choose the one that has been idle longest instead.
"""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from queue import Empty, SimpleQueue
from typing import Any

from django.db import DEFAULT_DB_ALIAS, OperationalError, connections

# A job does its work and returns a function that reports the result.
type _Job = Callable[[], Callable[[], None]]

# There are as many threads as pooled database connections (config.database).
_MAX_THREADS = 16
# A thread returns its connection when it has been idle for the first time, and after the second time in any
# case, because the synchronous views need connections too.
_MAX_IDLE_S, _MAX_HOLD_S = 0.25, 1.0
# Work that has waited this long for a thread is not started. Its client has given up by then.
_MAX_QUEUED_S = 30.0


class LifoThreadPool:
    """A pool that starts threads on demand and gives each job to the thread that became idle last."""

    def __init__(self, max_threads: int = _MAX_THREADS) -> None:
        self._lock = threading.Lock()
        self._unstarted = max_threads
        # Each idle thread waits on a queue of its own.
        self._idle: list[SimpleQueue[_Job]] = []
        self._backlog: deque[_Job] = deque()

    def submit(self, job: _Job) -> None:
        """Give the job to an idle or a new thread, or queue it if all threads are busy."""
        with self._lock:
            if self._idle:
                self._idle.pop().put(job)
            elif self._unstarted:
                threading.Thread(target=self._run_jobs, args=(job,), name="work", daemon=True).start()
                self._unstarted -= 1
            else:
                self._backlog.append(job)

    def _run_jobs(self, job: _Job) -> None:
        inbox = SimpleQueue[_Job]()
        release_at = time.monotonic() + _MAX_HOLD_S
        while True:
            if not _is_connection_reusable():
                release_connection()
            report = job()
            if (now := time.monotonic()) > release_at:
                release_connection()
                release_at = now + _MAX_HOLD_S
            # The thread becomes idle before it reports, so that it can take the caller's next job.
            with self._lock:
                if self._backlog:
                    inbox.put(self._backlog.popleft())
                else:
                    self._idle.append(inbox)
            report()
            del job, report
            try:
                job = inbox.get(timeout=_MAX_IDLE_S)
            except Empty:
                release_connection()
                job = inbox.get()


POOL = LifoThreadPool()


async def run_in_thread[T](work: Callable[[], T]) -> T:
    """Run `work` in a pool thread. Afterwards the caller holds neither a thread nor a connection.

    Raises OperationalError if all threads were busy for too long, which happens while the database is down.
    """
    start_by = time.monotonic() + _MAX_QUEUED_S
    loop, context = asyncio.get_running_loop(), copy_context()
    future: asyncio.Future[T] = loop.create_future()

    def reporter(resolve: Callable[[Any], None], value: Any) -> Callable[[], None]:
        def report() -> None:
            with suppress(RuntimeError):  # the loop is closed, so nobody waits any more
                loop.call_soon_threadsafe(lambda: None if future.done() else resolve(value))

        return report

    def job() -> Callable[[], None]:
        if future.cancelled():
            return lambda: None
        if time.monotonic() > start_by:
            message = f"no database thread became free within {_MAX_QUEUED_S:.0f} s"
            return reporter(future.set_exception, OperationalError(message))
        try:
            return reporter(future.set_result, context.run(work))
        except StopIteration as error:  # an asyncio future rejects this exception
            return reporter(future.set_exception, RuntimeError(repr(error)))
        except BaseException as error:  # noqa: BLE001 - the caller receives it
            return reporter(future.set_exception, error)

    POOL.submit(job)
    return await future


def _is_connection_reusable() -> bool:
    """Return whether this thread's connection is as healthy as a fresh one from the pool."""
    database: Any = connections[DEFAULT_DB_ALIAS]
    if database.errors_occurred or database.in_atomic_block:
        return False
    return not hasattr(database.connection, "is_quiet") or bool(database.connection.is_quiet())


def release_connection() -> None:
    """Return this thread's Postgres connection to the pool.

    A SQLite connection stays with its thread, because opening the file reads the whole schema.
    """
    database = connections[DEFAULT_DB_ALIAS]
    if database.vendor != "sqlite":
        with suppress(Exception):  # the pool discards a broken connection anyway
            database.close()
