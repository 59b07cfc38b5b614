"""The Celery task that wakes the Bitcoin workers. It may safely run twice or be lost."""

from celery import shared_task

from quorate.bitcoin import accounts, worker


@shared_task(name=accounts.FOLLOW)
def follow_networks() -> None:
    """Scan blocks and track transfers on each Bitcoin network that is due, on that network's own thread."""
    worker.JOB.prepare()
    worker.JOB.dispatch_due()
