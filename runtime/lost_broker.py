"""Keeps a worker alive that loses Redis with a task in hand. Celery loads this (CELERY_IMPORTS).

Kombu would hand the message back, or acknowledge it, over a connection that it has taken apart, and the error
of that ends the worker. Nothing rests on the message: the sweeper rings again, and a job may come twice.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from celery import bootsteps, current_app
from celery.worker.consumer.connection import Connection


class NoHandBack(bootsteps.StartStopStep):
    requires = (Connection,)

    def start(self, consumer: Any) -> None:
        channel = consumer.connection.default_channel
        channel.do_restore = False
        for name in ("basic_ack", "basic_reject"):
            setattr(channel, name, partial(_while_whole, channel, getattr(channel, name)))


def _while_whole(channel: Any, answer: Callable[..., None], *args: Any, **kwargs: Any) -> None:
    # Kombu's `Connection.collect` leaves a channel without its connection.
    if channel.connection is not None:
        answer(*args, **kwargs)


current_app.steps["consumer"].add(NoHandBack)
