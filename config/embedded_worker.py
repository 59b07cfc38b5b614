"""The embedded worker: Celery's worker and beat as threads of the web process, so a demo needs no broker.

Queued tasks are lost when the process ends. That is safe because the database records which work is due, and
the first sweep after a start enqueues it again. Production runs `celery worker` and `celery beat` instead.
"""

import threading
from typing import Any

from celery.beat import EmbeddedService
from celery.signals import task_prerun
from celery.worker import WorkController
from celery.worker import state as worker_state

from config.celery import app
from foundation.runtime import heartbeats
from foundation.runtime.celery_heartbeats import HeartbeatScheduler

_STOP_TIMEOUT_S = 10.0
_queued_tasks: set[str] = set()


class EmbeddedScheduler(HeartbeatScheduler):
    """A scheduler that skips a task while its previous copy is still in the queue.

    On a slow machine, periodic tasks come faster than the single worker thread runs them. Ceremonies would
    then wait behind a growing queue. The queue in memory loses no task, so each copy starts in the end.
    """

    def apply_async(self, entry: Any, *args: Any, **options: Any) -> Any:
        if entry.task in _queued_tasks:
            heartbeats.record(heartbeats.BEAT)
            return None
        # The worker may start the task before the call below returns.
        _queued_tasks.add(entry.task)
        sent = None
        try:
            sent = super().apply_async(entry, *args, **options)
        finally:
            if sent is None:
                _queued_tasks.discard(entry.task)
        return sent


@task_prerun.connect
def _remove_from_queued(task: Any, **_: Any) -> None:
    _queued_tasks.discard(task.name)


class EmbeddedWorker:
    """A worker thread that runs one task at a time, and a beat thread. It sets no signal handlers."""

    def __init__(self) -> None:
        app.set_default()
        self._worker: Any = WorkController(
            app=app,
            pool="solo",
            concurrency=1,
            hostname="embedded@localhost",
            without_heartbeat=True,
            without_mingle=True,
            without_gossip=True,
        )
        self._thread = threading.Thread(target=self._worker.start, name="embedded-worker", daemon=True)
        self._beat: Any = EmbeddedService(app, thread=True, scheduler_cls=EmbeddedScheduler)

    def start(self) -> None:
        """Release stale leases, start both threads and enqueue the first sweep."""
        from foundation.runtime import jobs, task_queue

        # Any lease that is still held belongs to a thread of the previous process.
        jobs.release_all_leases()
        self._thread.start()
        self._beat.start()
        task_queue.enqueue("tss.tasks.sweep")

    def stop(self) -> None:
        """Stop both threads after the current task. Raises RuntimeError if the worker does not stop."""
        self._beat.stop()
        # The value is the exit status EX_OK. Celery's consumer checks it between two messages.
        worker_state.should_stop = 0  # type: ignore[assignment]
        self._thread.join(_STOP_TIMEOUT_S)
        worker_state.should_stop = None
        if self._thread.is_alive():
            raise RuntimeError("the embedded worker did not stop")


_running: EmbeddedWorker | None = None
_lock = threading.Lock()


def start() -> None:
    """Start this process's embedded worker, unless it is already running."""
    global _running
    with _lock:
        if _running is None:
            _running = EmbeddedWorker()
            _running.start()


def stop() -> None:
    """Stop this process's embedded worker if it is running."""
    global _running
    with _lock:
        worker, _running = _running, None
        if worker is not None:
            worker.stop()
