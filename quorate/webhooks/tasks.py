"""Celery tasks for webhooks. Each task is safe to run twice or to be lost."""

import uuid

from celery import shared_task

from foundation.events.outbox import DELIVER
from foundation.runtime import task_queue
from quorate.webhooks import delivery_pool, node_presence, selectors


@shared_task(name=DELIVER)
def deliver_webhooks(endpoint_id: str) -> None:
    """Pass an endpoint to the thread pool that sends its due deliveries."""
    delivery_pool.pool.dispatch(uuid.UUID(endpoint_id))


@shared_task(name="webhooks.tasks.sweep")
def enqueue_due_deliveries() -> None:
    """Enqueue unattended endpoints with due deliveries, and announce nodes that went online or offline."""
    for endpoint_id in selectors.due_endpoints():
        task_queue.enqueue(DELIVER, str(endpoint_id))
    node_presence.announce_changes()
