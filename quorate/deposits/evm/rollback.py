"""The check that an older release would not confirm what this release has held or voided."""

from typing import Any

from quorate.deposits.evm.confirmation import HOLDS_SINCE
from quorate.deposits.models import ChainCursor, Deposit, DepositState
from vaults.errors import wrong_state
from wire.software_version import parse_version


def check_rollback(target: str, **_: Any) -> None:
    """Receive `vaults.signals.upgrade_reopening`. Raises ServiceError 2029."""
    if parse_version(target) >= parse_version(HOLDS_SINCE):
        return
    # Whoever holds or voids a deposit has its chain's lock, and reads the state of the upgrade afterwards.
    list(ChainCursor.objects.select_for_update().order_by("pk"))
    rows = Deposit.objects.filter(is_final=True)
    if voided := rows.filter(state=DepositState.VOIDED).first():
        raise wrong_state(
            f"A rollback to {target} is not possible, because deposit {voided.pk} was voided. Releases before"
            f" {HOLDS_SINCE} could confirm it."
        )
    if waiting := rows.filter(state=DepositState.MINED).first():
        raise wrong_state(
            f"A rollback to {target} is not possible while deposit {waiting.pk} is held or waits for its"
            " balance. Try again when it is confirmed."
        )
