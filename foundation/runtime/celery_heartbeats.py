"""Celery hooks that write the heartbeats of workers and beat, for /readyz. CELERY_IMPORTS loads them.

A worker writes its heartbeat when it takes a task from the queue, so a worker that hangs writes none. Beat
writes its heartbeat when it has enqueued a task.
"""

from typing import Any

from celery import bootsteps, current_app, shared_task
from celery.signals import task_prerun
from celery.worker.consumer.connection import Connection

from foundation.runtime import celery_scheduler, heartbeats, task_queue

_HEARTBEAT_TASK = "runtime.pulse.take"


class HeartbeatScheduler(celery_scheduler.ClockSafeScheduler):
    """The beat scheduler. It writes a heartbeat for each due task, and skips tasks if the queue is full."""

    def apply_async(self, *args: Any, **options: Any) -> Any:
        sent = None if task_queue.is_full() else super().apply_async(*args, **options)
        heartbeats.record(heartbeats.BEAT)
        return sent


@task_prerun.connect
def _record_worker_heartbeat(**_: Any) -> None:
    heartbeats.record(heartbeats.WORKER)


@shared_task(name=_HEARTBEAT_TASK)
def trigger_heartbeat() -> None:
    """Do nothing. Taking this task from the queue makes the worker write its heartbeat."""


class WorkerHeartbeatStep(bootsteps.StartStopStep):
    """A Celery boot step that enqueues an empty task regularly, for worker heartbeats even without beat."""

    requires = (Connection,)

    def start(self, consumer: Any) -> None:
        self._timer = consumer.timer.call_repeatedly(
            heartbeats.INTERVAL_S, task_queue.enqueue_unless_full, (_HEARTBEAT_TASK,)
        )

    def stop(self, consumer: Any) -> None:
        self._timer.cancel()


current_app.steps["consumer"].add(WorkerHeartbeatStep)
