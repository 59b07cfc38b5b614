"""The Celery task that wakes the worker for orders. It may safely run twice or be lost."""

from celery import shared_task

from quorate.cobo import orders, worker


@shared_task(name=orders.ADVANCE)
def advance_orders() -> None:
    """Advance the due orders of Cobo's transaction API, on each organisation's own thread."""
    worker.JOB.dispatch_due()
