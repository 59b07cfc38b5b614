"""Celery tasks that wake the payment workers. Each task may safely run twice or be lost."""

from celery import shared_task

from quorate.evm import balance_cache
from quorate.evm.scanning import worker as scan_worker
from quorate.evm.sweeps import worker as sweep_worker
from quorate.evm.transfers.tracking import worker
from quorate.evm.transfers.wakeups import TRACK

# Importing a job registers it.
__all__ = ["scan_worker", "sweep_worker"]


@shared_task(name=TRACK)
def track_transfers(chain_id: int) -> None:
    """Track the due accounts of a chain, on that chain's own thread."""
    worker.JOB.dispatch(chain_id)


@shared_task(name=balance_cache.REFRESH)
def refresh_balances(vault_id: str) -> None:
    """Refresh the cached balances of a vault, on each chain's own thread."""
    balance_cache.schedule_refresh(vault_id)
    balance_cache.JOB.dispatch_due()
