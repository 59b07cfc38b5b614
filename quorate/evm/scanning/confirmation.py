"""The decision to confirm or to hold the deposits of final blocks, by the change of the address's balance.

An interval is the blocks between two consecutive final balance readings. Each interval is judged by itself,
so a surplus explains only deposits of its own interval, and only once. Nothing here asks a provider.
"""

from collections.abc import Sequence
from datetime import timedelta
from itertools import pairwise

from django.db.models import Q, Subquery

from foundation.runtime import db_clock
from quorate.deposits.models import (
    AddressBalance,
    Adjustment,
    BalanceReading,
    ChainCursor,
    Deposit,
    DepositState,
    HoldReason,
    Outflow,
)
from quorate.evm.scanning.changes import DepositChanges
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.lost_transfers import awaits_transfer
from quorate.evm.scanning.retries import retry_delay

# A surplus could hide a wrong amount, so this many readings of the block must then agree.
SIGHTINGS_WITH_SURPLUS = 3
# A missing balance or block is reported only after this many retries, because most failures are brief.
_REREADS_BEFORE_HOLD = 3
# Tokens that count in shares, such as stETH, pay a few base units less than their events state. The allowance
# is at most a billionth of the amount, because one base unit of another token may be valuable.
_ROUNDING_UNITS, _ROUNDING_DIVISOR = 3, 10**9
_FINALITY_WAIT = timedelta(minutes=15)


def judge_deposits(holding: Holding, first: int, last: int, changes: DepositChanges) -> None:
    """Confirm or hold the saved deposits of every interval that has one of these blocks."""
    readings = _load_readings(holding, first, last)
    waiting = Deposit.objects.filter(holding.select(), state=DepositState.MINED, is_final=True)
    waiting = waiting.filter(block_number__gt=readings[0].block_number)
    if readings[-1].block_number >= last:
        waiting = waiting.filter(block_number__lte=readings[-1].block_number)
    deposits = list(waiting.select_related("address").order_by("block_number", "created_at", "position"))
    adjustments = [each for each in Adjustment.objects.filter(holding.select()) if each.amount > 0]
    candidates, now = [], db_clock.now()
    for deposit in deposits:
        soon = now + retry_delay(deposit.rereads)
        deposit.reread_at = min(deposit.reread_at or soon, soon)
        changes.add(deposit)
        if deposit.doubt:
            changes.hold(deposit, HoldReason(deposit.doubt))
        elif any(deposit.block_number <= each.block_number for each in adjustments):
            changes.hold(deposit, HoldReason.ADJUSTED)
        elif deposit.block_number > readings[-1].block_number:
            _wait_for_reading(deposit, changes)
        else:
            candidates.append(deposit)
    for opening, closing in pairwise(readings):
        blocks = range(opening.block_number + 1, closing.block_number + 1)
        if own := [each for each in candidates if each.block_number in blocks]:
            booked = sum(each.amount for each in adjustments if each.block_number in blocks)
            _judge_interval(own, blocks, closing.balance - opening.balance - booked, changes)


def hold_unreadable(chain_id: int, number: int) -> None:
    """Hold the waiting deposits of a final block that the provider keeps failing to give again."""
    rows = Deposit.objects.filter(chain_id=chain_id, block_number=number, state=DepositState.MINED)
    changes = DepositChanges()
    for deposit in rows.filter(is_final=True, hold_reason="", rereads__gte=_REREADS_BEFORE_HOLD):
        changes.hold(deposit, HoldReason.UNREADABLE)
    changes.save()
    changes.emit_events()


def reread_skipped(chain_id: int, last: int) -> None:
    """Schedule the final reading of the mined deposits up to a block that the cursor has skipped."""
    rows = Deposit.objects.filter(
        chain_id=chain_id, block_number__lte=last, state=DepositState.MINED, is_final=False
    )
    # The doubt keeps the balance alone from confirming them, and the final reading removes it.
    rows.update(reread_at=db_clock.now_for_write(), is_final=True, doubt=HoldReason.UNREADABLE)


def _load_readings(holding: Holding, first: int, last: int) -> list[BalanceReading]:
    """Return the final readings that bound these blocks. Before the first block, every balance is zero."""
    rows = BalanceReading.objects.filter(holding.select(), is_final=True).order_by("block_number")
    opening = rows.filter(block_number__lt=first).last() or BalanceReading(block_number=-1, balance=0)
    within = rows.filter(block_number__gte=first, block_number__lt=last)
    return [opening, *within, *rows.filter(block_number__gte=last)[:1]]


def _wait_for_reading(deposit: Deposit, changes: DepositChanges) -> None:
    holding = Holding.of(deposit).select()
    scanned = ChainCursor.objects.filter(chain_id=deposit.chain_id).values("final_number")
    later = BalanceReading.objects.filter(holding, block_number__gt=deposit.block_number)
    if later.filter(block_number__gt=Subquery(scanned)).exists():
        # The deposit is judged when that reading becomes final.
        deposit.reread_at = db_clock.now() + _FINALITY_WAIT
        return
    AddressBalance.objects.filter(holding).update(is_due=True)
    if deposit.rereads >= _REREADS_BEFORE_HOLD:
        changes.hold(deposit, HoldReason.UNREADABLE)


def _judge_interval(deposits: Sequence[Deposit], blocks: range, growth: int, changes: DepositChanges) -> None:
    """Judge an interval's deposits. A shortfall holds them all, because it does not say which is false."""
    within = Holding.of(deposits[0]).select() & Q(block_number__range=(blocks[0], blocks[-1]))
    confirmed = Deposit.objects.filter(within, state=DepositState.CONFIRMED).values_list("amount", flat=True)
    amounts = [*confirmed, *(each.amount for each in deposits)]
    outflows = Outflow.objects.filter(within).values_list("signed_amount", "amount")
    surplus = growth + sum(amount if signed is None else signed for signed, amount in outflows) - sum(amounts)
    rounding = sum(min(_ROUNDING_UNITS, each // _ROUNDING_DIVISOR) for each in amounts if deposits[0].token)
    unproven = Outflow.objects.filter(within, lacks_proof=True)
    doubtful = sum(each or 0 for each in unproven.values_list("signed_amount", flat=True)) if outflows else 0
    # A false receipt can overstate a payment or its fee by just as much as a false deposit needs.
    needs_proof = surplus - doubtful < -rounding <= surplus
    if needs_proof:
        unproven.filter(prove_at=None).update(prove_at=deposits[0].reread_at)
    for deposit in deposits:
        if surplus < -rounding:
            changes.hold(deposit, HoldReason.BALANCE_TOO_LOW)
        elif awaits_transfer(deposit):
            changes.hold(deposit, HoldReason.UNKNOWN_TRANSFER)
        elif not needs_proof and (surplus <= rounding or deposit.sightings >= SIGHTINGS_WITH_SURPLUS):
            changes.set_state(deposit, DepositState.CONFIRMED)
        elif deposit.rereads >= _REREADS_BEFORE_HOLD:
            changes.hold(deposit, HoldReason.UNREADABLE)
