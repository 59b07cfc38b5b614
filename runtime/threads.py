"""Database work of async views.

The thread that has worked last takes the next piece, with the connection that it still has: its memory and
that of its process of Postgres are in the processor's cache, and its statements are planned. Python's pool of
threads and psycopg's of connections both take the one that has rested longest.
"""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from queue import Empty, SimpleQueue
from typing import Any, TypeAlias, TypeVar

from django.db import DEFAULT_DB_ALIAS, connections

T = TypeVar("T")
# Does a piece of work, and gives what tells its outcome.
_Piece: TypeAlias = Callable[[], Callable[[], None]]

# As many as there are connections to the database (config.database).
_THREADS = 16
# A thread gives its connection back after such a rest, and after so long anyway: pages need some too.
_REST_S, _TURN_S = 0.25, 1.0


class Workers:
    """Threads, made when they are needed."""

    def __init__(self, most: int = _THREADS) -> None:
        self._lock = threading.Lock()
        self._unmade = most
        self._resting: list[SimpleQueue[_Piece]] = []
        self._waiting: deque[_Piece] = deque()

    def give(self, piece: _Piece) -> None:
        with self._lock:
            if self._resting:
                self._resting.pop().put(piece)
            elif self._unmade:
                threading.Thread(target=self._work, args=(piece,), name="work", daemon=True).start()
                self._unmade -= 1
            else:
                self._waiting.append(piece)

    def _work(self, piece: _Piece) -> None:
        mine = SimpleQueue[_Piece]()
        until = time.monotonic() + _TURN_S
        while True:
            if not _is_sound():
                _give_back()
            tell = piece()
            if (now := time.monotonic()) > until:
                _give_back()
                until = now + _TURN_S
            # Before it tells, for what follows from that is to find it resting.
            with self._lock:
                if self._waiting:
                    mine.put(self._waiting.popleft())
                else:
                    self._resting.append(mine)
            tell()
            del piece, tell
            try:
                piece = mine.get(timeout=_REST_S)
            except Empty:
                _give_back()
                piece = mine.get()


def _is_sound() -> bool:
    """Whether this thread's connection is as good as one from the pool."""
    own: Any = connections[DEFAULT_DB_ALIAS]
    if own.errors_occurred or own.in_atomic_block:
        return False
    return not hasattr(own.connection, "is_silent") or bool(own.connection.is_silent())


def _give_back() -> None:
    """That of SQLite stays with its thread: whoever opens a file reads its whole schema first."""
    own = connections[DEFAULT_DB_ALIAS]
    if own.vendor != "sqlite":
        with suppress(Exception):  # one that is broken is gone all the same
            own.close()


WORKERS = Workers()


async def in_thread(work: Callable[[], T]) -> T:
    """Run database work in a worker thread; a caller that waits on holds neither that nor a connection."""
    loop, context = asyncio.get_running_loop(), copy_context()
    outcome: asyncio.Future[T] = loop.create_future()

    def telling(settle: Callable[[Any], None], value: Any) -> Callable[[], None]:
        def tell() -> None:
            with suppress(RuntimeError):  # the loop is closed: nobody waits any more
                loop.call_soon_threadsafe(lambda: None if outcome.done() else settle(value))

        return tell

    def piece() -> Callable[[], None]:
        if outcome.cancelled():
            return lambda: None
        try:
            return telling(outcome.set_result, context.run(work))
        except StopIteration as error:  # which no future takes
            return telling(outcome.set_exception, RuntimeError(repr(error)))
        except BaseException as error:  # noqa: BLE001 - whoever asked gets it
            return telling(outcome.set_exception, error)

    WORKERS.give(piece)
    return await outcome
