"""A Celery workaround that keeps a worker alive if it loses Redis during a task. CELERY_IMPORTS loads it.

Kombu would requeue or acknowledge the message over a connection that it has already torn down, and the
resulting error stops the worker. Skipping that is safe: the sweeper enqueues lost work again, and running a
job twice is harmless.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

from celery import bootsteps, current_app
from celery.worker.consumer.connection import Connection


class SurviveBrokerLossStep(bootsteps.StartStopStep):
    """A Celery boot step that disables requeueing, and skips acknowledgements once the connection is gone."""

    requires = (Connection,)

    def start(self, consumer: Any) -> None:
        channel = consumer.connection.default_channel
        channel.do_restore = False
        for name in ("basic_ack", "basic_reject"):
            setattr(channel, name, partial(_call_if_connected, channel, getattr(channel, name)))


def _call_if_connected(channel: Any, method: Callable[..., None], *args: Any, **kwargs: Any) -> None:
    # Kombu's `Connection.collect` detaches the channel from its connection.
    if channel.connection is not None:
        method(*args, **kwargs)


current_app.steps["consumer"].add(SurviveBrokerLossStep)
