"""Celery hooks that write the heartbeats of workers and beat, for /readyz. CELERY_IMPORTS loads them.

A worker writes a queue's heartbeat when it takes a task from it, so a worker that hangs writes none. Beat
writes its heartbeat when it has enqueued a task.
"""

from typing import Any

from celery import bootsteps, current_app, shared_task
from celery.signals import task_prerun
from celery.worker.consumer.connection import Connection

from foundation.app_settings import app_settings
from foundation.runtime import celery_scheduler, heartbeats, task_queue

_HEARTBEAT_TASK = "runtime.pulse.take"


class HeartbeatScheduler(celery_scheduler.ClockSafeScheduler):
    """The beat scheduler. It writes a heartbeat for each due task, and skips tasks if the queue is full."""

    def apply_async(self, entry: Any, *args: Any, **options: Any) -> Any:
        sent = None if task_queue.is_full(entry.task) else super().apply_async(entry, *args, **options)
        heartbeats.record(heartbeats.BEAT)
        return sent


@task_prerun.connect
def _record_worker_heartbeat(task: Any, **_: Any) -> None:
    heartbeats.record(heartbeats.name_worker((task.request.delivery_info or {}).get("routing_key")))


@shared_task(name=_HEARTBEAT_TASK)
def trigger_heartbeat() -> None:
    """Do nothing. Taking this task from the queue makes the worker write its heartbeat."""


class WorkerHeartbeatStep(bootsteps.StartStopStep):
    """A Celery boot step that enqueues an empty task regularly, for worker heartbeats even without beat."""

    requires = (Connection,)

    def start(self, consumer: Any) -> None:
        def enqueue_to_own_queues() -> None:
            # A task from any other queue, such as a misspelt one, would count for the default queue.
            for queue in (consumer.app.conf.task_default_queue, *app_settings.SEPARATE_QUEUES):
                if queue in consumer.app.amqp.queues.consume_from:
                    task_queue.enqueue_unless_full(_HEARTBEAT_TASK, queue)

        self._timer = consumer.timer.call_repeatedly(heartbeats.INTERVAL_S, enqueue_to_own_queues)

    def stop(self, consumer: Any) -> None:
        self._timer.cancel()


current_app.steps["consumer"].add(WorkerHeartbeatStep)
