"""Celery hooks that write the heartbeats of workers and beat, for /readyz. CELERY_IMPORTS loads them.

A worker writes its heartbeat when it takes a task from the queue, so a worker that hangs writes none. Beat
writes its heartbeat when it has enqueued a task.
"""

from typing import Any

from celery import bootsteps, current_app, shared_task
from celery.signals import task_prerun
from celery.worker.consumer.connection import Connection

from quorate.runtime import celery_scheduler, heartbeats, task_queue

_TAKE = "runtime.pulse.take"


class Scheduler(celery_scheduler.Scheduler):
    """The beat scheduler. It writes a heartbeat for each due task, and skips tasks if the queue is full."""

    def apply_async(self, *args: Any, **options: Any) -> Any:
        sent = None if task_queue.crowded() else super().apply_async(*args, **options)
        heartbeats.give(heartbeats.BEAT)
        return sent


@task_prerun.connect
def _taken(**_: Any) -> None:
    heartbeats.give(heartbeats.WORKER)


@shared_task(name=_TAKE)
def take() -> None:
    """Do nothing. Taking this task from the queue makes the worker write its heartbeat."""


class Pulse(bootsteps.StartStopStep):
    """A Celery boot step that enqueues an empty task regularly, for worker heartbeats even without beat."""

    requires = (Connection,)

    def start(self, consumer: Any) -> None:
        self._timer = consumer.timer.call_repeatedly(heartbeats.EVERY_S, task_queue.call_again, (_TAKE,))

    def stop(self, consumer: Any) -> None:
        self._timer.cancel()


current_app.steps["consumer"].add(Pulse)
