"""An administrator's decisions on held deposits and on unexplained balances."""

from uuid import UUID

from django.db import transaction
from django.db.models import Min

from quorate.deposits.models import (
    AddressBalance,
    Adjustment,
    AssetAtAddress,
    BalanceReading,
    ChainCursor,
    Deposit,
    DepositState,
    HoldReason,
)
from quorate.deposits.representation import format_signed
from quorate.evm.scanning.changes import DepositChanges
from quorate.evm.scanning.confirmation import judge_deposits
from quorate.evm.scanning.differences import update_differences
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.ledger import Ledger, drop_day_totals, emit_balance_event
from quorate.evm.transfers.settlement import require_administrator
from quorate.restore.state import require_not_restored
from vaults.actors import Actor
from vaults.errors import wrong_state


@transaction.atomic
def settle_deposit(*, actor: Actor, deposit: Deposit, version: int, arrived: bool, note: str) -> None:
    """Make a held deposit `Confirmed` or `Voided`, if it is still the `version` that the administrator saw.

    `note` tells the audit log how the administrator knows. Raises ServiceError 2025 or 2029.
    """
    cursor = _lock_chain(actor, deposit.organisation_id, deposit.chain_id, "settle a deposit")
    deposit.refresh_from_db()
    if not deposit.hold_reason:
        raise wrong_state("Only a held deposit can be confirmed or voided.")
    if deposit.version != version:
        raise wrong_state("The deposit has changed in the meantime. Look at it again.")
    if deposit.internal:
        require_not_restored(deposit.vault_id)
    if arrived and deposit.hold_reason == HoldReason.WRONG_DECIMALS:
        raise wrong_state(
            "The amount is wrong by a power of ten. Correct the decimals in the address book, and then rescan"
            f" block {deposit.block_number}."
        )
    detail = {"deposit_id": str(deposit.pk), "hold_reason": deposit.hold_reason, "note": note}
    changes, deposit.settled_by = DepositChanges(), actor.label
    changes.set_state(deposit, DepositState.CONFIRMED if arrived else DepositState.VOIDED)
    changes.save()
    if not arrived:
        _explain(cursor, deposit, -deposit.amount)
    update_differences(Holding.of(deposit), deposit.block_number, deposit.block_number)
    # Without this deposit, the balance may bear out the others of its interval.
    judge_deposits(Holding.of(deposit), deposit.block_number, deposit.block_number, changes)
    changes.save()
    changes.emit_events()
    detail |= _describe(deposit, deposit.amount) | {"state": deposit.state}
    actor.record_audit_event(
        "vault.deposit_settled", f"vault:{deposit.vault_id}", detail, deposit.organisation_id
    )


@transaction.atomic
def book_adjustment(*, actor: Actor, balance: AddressBalance, amount: int, note: str) -> Adjustment:
    """Book all of a balance's unexplained part, if it is still the `amount` that the administrator saw.

    Raises ServiceError 2025 or 2029.
    """
    organisation_id = balance.vault.organisation_id
    cursor = _lock_chain(actor, organisation_id, balance.chain_id, "book an adjustment")
    balance.refresh_from_db(fields=["unexplained", "is_due", "block_number"])
    if not amount or amount != balance.unexplained:
        raise wrong_state("The unexplained amount has changed in the meantime. Look at it again.")
    if obstacle := find_obstacle(balance):
        raise wrong_state(obstacle)
    number = (cursor.final_number or 0) if balance.block_number is None else balance.block_number
    adjustment = Adjustment.objects.create(
        **Holding.of(balance)._asdict(),
        vault_id=balance.vault_id,
        asset=balance.asset,
        decimals=balance.decimals,
        amount=amount,
        block_number=number,
        note=note,
    )
    booked = BalanceReading.objects.filter(Holding.of(balance).select(), block_number__lte=number)
    booked.exclude(difference=0).update(difference=0, search_at=None)
    # Statements now show these amounts as adjustments.
    unrecorded = BalanceReading.objects.filter(Holding.of(balance).select()).exclude(unrecorded=0)
    if since := unrecorded.aggregate(time=Min("mined_at"))["time"]:
        drop_day_totals(balance.vault_id, balance.chain_id, since)
    detail, row = _describe(balance, amount), _explain(cursor, balance, amount)
    emit_balance_event("adjusted", row, number, amount=detail["amount"], adjustment_id=str(adjustment.pk))
    actor.record_audit_event(
        "vault.balance_adjusted", f"vault:{balance.vault_id}", detail | {"note": note}, organisation_id
    )
    return adjustment


def find_obstacle(balance: AddressBalance) -> str:
    """Return why the balance's unexplained part cannot be booked now, or "" if it can."""
    cursors = ChainCursor.objects.filter(chain_id=balance.chain_id)
    final = cursors.values_list("final_number", flat=True).first() or 0
    number = final if balance.block_number is None else balance.block_number
    if balance.is_due or number > final:
        return "The difference is not in a final block yet. Try again later."
    mined = Deposit.objects.filter(Holding.of(balance).select(), state=DepositState.MINED)
    if mined.filter(block_number__lte=number).exists():
        return "This address has a deposit that is not confirmed. Confirm or void it first."
    return ""


def _lock_chain(actor: Actor, organisation_id: UUID, chain_id: int, action: str) -> ChainCursor:
    """Check the actor, and take the lock that the chain's worker takes for each of its writes."""
    require_administrator(actor, organisation_id, action)
    return ChainCursor.objects.select_for_update().get(chain_id=chain_id)


def _explain(cursor: ChainCursor, source: AssetAtAddress, amount: int) -> AddressBalance:
    ledger = Ledger(cursor.chain_id)
    row = ledger.explain(source, amount)
    ledger.save()
    emit_balance_event("unexplained", row, cursor.tip[0])
    return row


def _describe(source: AssetAtAddress, amount: int) -> dict[str, str]:
    return {
        "amount": format_signed(amount, source.decimals),
        "asset": source.asset or "coins",
        "address": source.address.checksummed,
        "chain_id": str(source.chain_id),
    }
