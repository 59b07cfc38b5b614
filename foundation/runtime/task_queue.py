"""Helpers that enqueue Celery tasks.

A task only wakes a worker. The database records what has to be done, and a sweeper finds work whose task was
lost.
"""

import logging
import threading
import time
from enum import StrEnum
from weakref import WeakValueDictionary

from celery import current_app
from django.db import transaction
from kombu.exceptions import OperationalError
from redis.exceptions import RedisError

from foundation.runtime.circuit_breaker import CircuitBreaker

logger = logging.getLogger(__name__)

# With this many tasks in the queue, the workers are down or behind, and periodic tasks are skipped.
_MAX_QUEUED_TASKS = 500
# With this many tasks in the queue, a task that works through a backlog does not enqueue its next batch.
_BUSY_QUEUE_TASKS = 10
# A failure that took this long was a timeout, and other callers should not wait for the same broker.
_SLOW_FAILURE_S = 1.0
_breaker = CircuitBreaker(timeout_s=5.0)
_thread = threading.local()


class Queue(StrEnum):
    """The queues that can have their own workers. Those that SEPARATE_QUEUES omits are the default queue."""

    REQUESTS = "requests"
    CHAINS = "chains"
    DELIVERIES = "deliveries"


def is_full(task: str) -> bool:
    """Return whether a periodic task should be skipped, so that its long queue does not fill Redis.

    The sender checks the length instead of setting an expiry, which would depend on the clock of the worker's
    machine.
    """
    return _count_queued_tasks(task) >= _MAX_QUEUED_TASKS


def enqueue(task: str, *args: int | str, queue: str | None = None) -> None:
    """Enqueue `task` now. If the broker is down, leave the work to the sweeper and raise no exception."""
    if not _breaker.allows_call():
        return
    started_at, report = time.monotonic(), _breaker.succeeded
    try:
        current_app.send_task(task, args=args, queue=queue, retry=False)
    except (OperationalError, RedisError, OSError) as error:
        logger.warning("the broker is unreachable, so task %s is left to the sweeper: %s", task, error)
        if time.monotonic() - started_at >= _SLOW_FAILURE_S:
            report = _breaker.failed
    finally:
        report()


def enqueue_unless_full(task: str, queue: str) -> None:
    """Enqueue a periodic task, unless the queue is full or the broker is down."""
    _enqueue_below(_MAX_QUEUED_TASKS, task, queue)


def enqueue_next_batch(task: str) -> None:
    """Enqueue a periodic task again because it has a backlog, unless the workers are busy.

    Beat keeps adding copies of the task, and each copy enqueues its successor. Without this limit, the copies
    would pile up in front of the tasks that start ceremonies.
    """
    _enqueue_below(_BUSY_QUEUE_TASKS, task)


def enqueue_on_commit(task: str, *args: int | str) -> None:
    """Enqueue `task` when the current transaction commits, or immediately outside a transaction.

    Equal tasks of one transaction are sent once, so that bulk work cannot fill the queue.
    """
    # Only Django's list of hooks keeps an entry alive, so a rollback removes it.
    unsent = vars(_thread).setdefault("unsent", WeakValueDictionary())

    def send() -> None:
        if unsent.pop((task, args), None):
            enqueue(task, *args)

    shared = unsent.setdefault((task, args), send)
    transaction.on_commit(lambda: shared(), robust=True)


def _enqueue_below(limit: int, task: str, queue: str | None = None) -> None:
    try:
        if _count_queued_tasks(task, queue) >= limit:
            return
    except OperationalError, RedisError, OSError:
        return
    enqueue(task, queue=queue)


def _count_queued_tasks(task: str, queue: str | None = None) -> int:
    name = queue or current_app.amqp.router.route({}, task)["queue"].name
    with current_app.producer_or_acquire() as producer:
        return int(producer.channel.queue_declare(queue=name).message_count)
