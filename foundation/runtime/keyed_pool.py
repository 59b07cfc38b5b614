"""The job runner's thread pool, which has at most one thread for each key.

A Celery task only passes a key to the pool, so a slow peer delays neither the worker's other tasks nor the
work for other keys. The queue is lost if the process dies, but the next poll finds the due rows again.
"""

import logging
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from foundation.runtime.thread_pool import release_connection

logger = logging.getLogger(__name__)


# At exit, the executor works off its whole queue while the main thread still counts as alive. Only this
# private hook runs earlier than that.
_exiting = threading.Event()
threading._register_atexit(_exiting.set)  # type: ignore[attr-defined]


class KeyedPool[K]:
    """A pool that calls `run(key)`, and calls it again while it returns True.

    `size` returns the number of threads. It is called on first use, when the settings are loaded. A thread
    releases its database connection after each run.
    """

    def __init__(self, name: str, run: Callable[[K], bool], size: Callable[[], int]) -> None:
        self._name, self._run, self._size = name, run, size
        self._lock = threading.Lock()
        # This maps each queued or running key to whether it was dispatched again in the meantime.
        self._dispatched: dict[K, bool] = {}
        self._runs: dict[K, object] = {}
        self._threads: ThreadPoolExecutor | None = None

    def dispatch(self, key: K) -> None:
        """Queue a run for the key. If a run is already queued or active, run once more after it."""
        with self._lock:
            if key in self._dispatched:
                self._dispatched[key] = True
            else:
                self._submit(key)

    def abandon(self, key: K) -> None:
        """Stop waiting for the key's active run, so that the next dispatch starts another."""
        with self._lock:
            self._dispatched.pop(key, None)
            self._runs.pop(key, None)

    def _submit(self, key: K) -> None:
        """Submit a run, and create the threads on first use. The caller must hold the lock."""
        if self._threads is None:
            self._threads = ThreadPoolExecutor(self._size(), thread_name_prefix=self._name)
        self._dispatched[key], self._runs[key] = False, object()
        self._threads.submit(self._run_once, key, self._runs[key])

    def _run_once(self, key: K, run: object) -> None:
        more = False
        try:
            # A process that is shutting down takes no more work. The next process finds the rows.
            more = not _exiting.is_set() and self._run(key)
        except Exception:
            logger.exception("job %s failed for %s", self._name, key)
        release_connection()
        with self._lock:
            if self._runs.get(key) is not run:
                return
            if (more or self._dispatched[key]) and not _exiting.is_set():
                self._submit(key)
            else:
                del self._dispatched[key], self._runs[key]
