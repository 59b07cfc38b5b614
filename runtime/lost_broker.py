"""Keeps a worker alive that loses Redis with a task in hand. Celery loads this (CELERY_IMPORTS).

Kombu would hand the message back over a connection that it has taken apart, and the error of that ends the
worker. Nothing rests on the message: the sweeper rings again.
"""

from typing import Any

from celery import bootsteps, current_app
from celery.worker.consumer.connection import Connection


class NoHandBack(bootsteps.StartStopStep):
    requires = (Connection,)

    def start(self, consumer: Any) -> None:
        consumer.connection.default_channel.do_restore = False


current_app.steps["consumer"].add(NoHandBack)
