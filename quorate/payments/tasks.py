"""Celery tasks that wake the payment workers. Each task may safely run twice or be lost."""

from celery import shared_task
from django.dispatch import Signal

from quorate.payments.evm import balance_cache
from quorate.payments.evm.sweeps import worker as sweep_worker
from quorate.payments.evm.tracking import worker
from quorate.payments.evm.wakeups import TRACK
from quorate.payments.restore import detection, ending, state

# The deposit scan runs on this signal, because a beat of 0.4.0 sends no other task for it during a rolling
# upgrade. New periodic work gets its own task (`TASK_VERSIONS` in `vaults.upgrades`).
chains_polled = Signal()


@shared_task(name=TRACK)
def track_transfers(chain_id: int) -> None:
    """Track the due accounts of a chain, on that chain's own thread."""
    worker.pool.dispatch(chain_id)


@shared_task(name=balance_cache.REFRESH)
def refresh_balances(vault_id: str) -> None:
    """Refresh the cached balances of a vault, on each chain's own thread."""
    for chain_id in balance_cache.schedule_refresh(vault_id):
        balance_cache.pool.dispatch(chain_id)


@shared_task(name="payments.tasks.advance_sweeps")
def advance_sweeps() -> None:
    """Advance the sweeps of addresses that are due, on each chain's own thread."""
    for chain_id in sweep_worker.due_sweeps().order_by().values_list("chain_id", flat=True).distinct():
        sweep_worker.pool.dispatch(chain_id)


# The task keeps the name that it had in release 0.2.0.
@shared_task(name="rpc.tasks.sweep")
def poll_due_chains() -> None:
    """Track transfers, refresh cached balances and scan for deposits, on each chain where that is due."""
    # This has no task of its own, because a restored backup may be from before the upgrade was finished.
    state.notice_evidence()
    detection.count_if_due()
    if ending.has_due_restore():
        ending.pool.dispatch("all")
    for chain_id in worker.due_accounts().order_by().values_list("chain_id", flat=True).distinct():
        worker.pool.dispatch(chain_id)
    for chain_id in balance_cache.due_snapshots().order_by().values_list("chain_id", flat=True).distinct():
        balance_cache.pool.dispatch(chain_id)
    chains_polled.send(None)
