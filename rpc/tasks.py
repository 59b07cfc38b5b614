"""Celery tasks that broadcast payments and poll for their receipts."""

from celery import shared_task

from rpc import sending


@shared_task(name="rpc.tasks.sweep")
def sweep() -> None:
    """Broadcast payments that were signed after their client stopped waiting, and poll for receipts."""
    sending.send_due()
    sending.follow()
