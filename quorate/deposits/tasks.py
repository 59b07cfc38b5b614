"""The part of `poll_due_chains` that wakes the deposit workers. Celery imports this module by its name."""

from typing import Any

from django.dispatch import receiver

from quorate.deposits.evm import worker
from quorate.deposits.evm.selectors import followed_chains
from quorate.payments.tasks import chains_polled
from vaults import upgrades


@receiver(chains_polled)
def scan_due_chains(**_: Any) -> None:
    """Follow every chain that is due, on that chain's own thread."""
    if followed_chains():
        worker.create_cursors()
        # The event stream of 0.3.0 would skip these events. The scan catches up afterwards.
        if upgrades.is_finished("0.4.0"):
            for chain_id in worker.due_cursors().values_list("chain_id", flat=True):
                worker.pool.dispatch(chain_id)
