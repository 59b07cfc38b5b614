"""A thread pool for work that waits on the network, with at most one thread for each key.

A Celery task only passes a key to such a pool, so a slow peer delays neither the worker's other tasks nor the
work for other keys. The queue is lost if the process dies. That is harmless, because the database records
what is due and a sweeper dispatches it again.
"""

import logging
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Generic, TypeVar

from foundation.runtime.thread_pool import release_connection

logger = logging.getLogger(__name__)

K = TypeVar("K")
# Threads are created on demand, so this only limits the number of keys that can stall at once.
_MAX_THREADS = 64


class KeyedPool(Generic[K]):
    """A pool that calls `run(key)`, and calls it again while it returns True.

    `size` returns the number of threads. It is called on first use, when the settings are loaded. A thread
    releases its database connection after each run.
    """

    def __init__(
        self, name: str, run: Callable[[K], bool], size: Callable[[], int] = lambda: _MAX_THREADS
    ) -> None:
        self._name, self._run, self._size = name, run, size
        self._lock = threading.Lock()
        # This maps each queued or running key to whether it was dispatched again in the meantime.
        self._dispatched: dict[K, bool] = {}
        self._threads: ThreadPoolExecutor | None = None

    def dispatch(self, key: K) -> None:
        """Queue a run for the key. If a run is already queued or active, run once more after it."""
        with self._lock:
            if key in self._dispatched:
                self._dispatched[key] = True
            else:
                self._submit(key)

    def _submit(self, key: K) -> None:
        """Submit a run, and create the threads on first use. The caller must hold the lock."""
        if self._threads is None:
            self._threads = ThreadPoolExecutor(self._size(), thread_name_prefix=self._name)
        self._dispatched[key] = False
        self._threads.submit(self._run_once, key)

    def _run_once(self, key: K) -> None:
        more = False
        try:
            more = self._run(key)
        except Exception:
            logger.exception("the %s pool failed to process %s", self._name, key)
        release_connection()
        with self._lock:
            # A process that is shutting down takes no more work. The next process finds the rows.
            if (more or self._dispatched[key]) and threading.main_thread().is_alive():
                self._submit(key)
            else:
                self._dispatched.pop(key, None)
