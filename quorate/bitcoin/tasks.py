"""The Celery task that wakes the Bitcoin workers. It may safely run twice or be lost."""

from celery import shared_task

from quorate.bitcoin import accounts, worker
from quorate.bitcoin.models import NetworkCursor
from quorate.bitcoin.provider import configured_networks
from vaults import upgrades


@shared_task(name=accounts.FOLLOW)
def follow_networks() -> None:
    """Scan blocks and track transfers on each Bitcoin network that is due, on that network's own thread."""
    if configured_networks() and upgrades.is_finished(accounts.SINCE):
        for network in configured_networks():
            NetworkCursor.objects.get_or_create(pk=network)
        for cursor in worker.due_cursors():
            worker.pool.dispatch(cursor.network)
