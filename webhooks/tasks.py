"""Celery tasks for webhooks. Each task is safe to run twice or to be lost."""

import uuid

from celery import shared_task

from runtime import workers
from webhooks import couriers, presence, selectors
from webhooks.outbox import DELIVER


@shared_task(name=DELIVER)
def deliver(endpoint_id: str) -> None:
    """Pass an endpoint to the thread pool that sends its due deliveries."""
    couriers.dispatch(uuid.UUID(endpoint_id))


@shared_task(name="webhooks.tasks.sweep")
def sweep() -> None:
    """Enqueue unattended endpoints with due deliveries, and announce nodes that went online or offline."""
    for endpoint_id in selectors.due_endpoints():
        workers.call(DELIVER, str(endpoint_id))
    presence.announce_changes()
