"""Celery tasks for webhooks. Each task is safe to run twice or to be lost."""

import uuid

from celery import shared_task

from foundation.events.outbox import DELIVER
from foundation.runtime import jobs
from foundation.runtime.task_queue import Queue
from quorate.webhooks import delivery_worker, node_presence


@shared_task(name=DELIVER)
def deliver_webhooks(endpoint_id: str) -> None:
    """Pass an endpoint to the thread pool that sends its due deliveries."""
    delivery_worker.JOB.dispatch(uuid.UUID(endpoint_id))


@shared_task(name="webhooks.tasks.sweep")
def poll_due_deliveries() -> None:
    """Run the due jobs of the queue `deliveries`, and announce nodes that went online or offline."""
    jobs.poll(Queue.DELIVERIES, {node_presence.announce_changes: node_presence.select_changes()})
