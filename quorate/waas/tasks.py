"""Celery tasks for wallets. A late task does no harm, because requests check the deadlines themselves."""

from celery import shared_task

from quorate.waas.services import outcomes


@shared_task(name="waas.tasks.sweep")
def expire_wallet_ceremonies() -> None:
    """Expire the overdue ceremonies and pending share sets of embedded wallets, and delete old ceremonies."""
    outcomes.expire()
    outcomes.delete_old_ceremonies()
