"""Calling a worker. The bell only rings: rows say what is to be done, and a sweeper finds what was lost."""

import logging

from celery import current_app
from django.db import transaction
from kombu.exceptions import OperationalError
from redis.exceptions import RedisError

logger = logging.getLogger(__name__)

# Of tasks in the queue. Beyond it workers are away or behind, and nothing is rung again on top of that.
_CROWD = 500


def crowded() -> bool:
    """Whether what is rung every few seconds would only pile up: Redis must not fill while no worker lives.

    The sender looks, by no clock: a message that expires does so by the clock of the worker's machine.
    """
    with current_app.producer_or_acquire() as producer:
        queue = producer.channel.queue_declare(queue=current_app.conf.task_default_queue)
    return bool(queue.message_count >= _CROWD)


def call(task: str, *args: int | str) -> None:
    """Ring the broker; the caller never fails for it."""
    try:
        current_app.send_task(task, args=args, retry=False)
    except (OperationalError, RedisError, OSError) as error:
        logger.warning("broker not reachable, %s waits for the sweeper: %s", task, error)


def call_again(task: str) -> None:
    """Ring for what is rung all the time anyway."""
    try:
        if crowded():
            return
    except (OperationalError, RedisError, OSError):
        return
    call(task)


def call_after_commit(task: str, *args: int | str) -> None:
    """Ring once the current transaction has committed (at once outside of one)."""
    # A function: Django's log of a hook that failed asks for its __qualname__, which a partial has not.
    transaction.on_commit(lambda: call(task, *args), robust=True)
