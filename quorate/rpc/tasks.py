"""Celery tasks that broadcast payments and poll for their receipts."""

from celery import shared_task

from quorate.rpc import broadcast


@shared_task(name="rpc.tasks.sweep")
def sweep() -> None:
    """Broadcast payments that were signed after their client stopped waiting, and poll for receipts."""
    broadcast.broadcast_due()
    broadcast.poll_receipts()
