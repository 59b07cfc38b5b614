"""Internal deposits whose transfers a restore may have lost, and which therefore may be gas."""

from collections.abc import Sequence
from typing import Any

from django.db import transaction

from foundation.runtime import db_clock
from quorate.deposits.models import Deposit, HoldReason
from quorate.deposits.representation import find_transfer
from quorate.payments.models import OPEN_STATES, RestoreFinding, Transfer, TransferState, VaultRestore
from quorate.restore.state import is_restored


def awaits_transfer(deposit: Deposit) -> bool:
    """Return whether the deposit must be held until its transfer is known."""
    if not deposit.internal:
        return False
    unmatched = Transfer.objects.filter(
        vault=deposit.vault_id,
        account__chain_id=deposit.chain_id,
        account__address=deposit.sender,
        state__in=OPEN_STATES,
        outcome="",
        attempts__finding__in=RestoreFinding.values,
    )
    incomplete = VaultRestore.objects.filter(
        vault=deposit.vault_id, is_incomplete=True, ended_at__gte=deposit.mined_at
    )
    # These are read in the order in which they follow each other, because workers go on in between.
    return (is_restored(deposit.vault_id) or incomplete.exists() or unmatched.exists()) and not find_transfer(
        deposit
    )


def judge_again_soon(transfers: Sequence[Transfer], **_: Any) -> None:
    """End the backoff of the held deposits of transfers that were found. This receives a Django signal."""
    if hashes := [each.included_hash for each in transfers if each.state == TransferState.MINED]:
        held = Deposit.objects.filter(transaction_hash__in=hashes, hold_reason=HoldReason.UNKNOWN_TRANSFER)
        transaction.on_commit(lambda: held.update(reread_at=db_clock.now_for_write()), robust=True)
