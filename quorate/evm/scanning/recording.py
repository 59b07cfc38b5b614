"""The change of deposits, outflows and balances that scanned blocks cause, together with its webhooks.

Only another block at the same height, or another amount or sender, undoes a deposit. A deposit that the final
reading of its block lacks is held, because either reading may be the wrong one.
"""

from collections.abc import Sequence
from itertools import batched
from operator import attrgetter
from uuid import UUID

from quorate.deposits.changes import ROWS_PER_WRITE
from quorate.deposits.models import (
    AddressBalance,
    BalanceReading,
    Deposit,
    DepositState,
    HoldReason,
    Outflow,
)
from quorate.evm.scanning import differences
from quorate.evm.scanning.changes import DepositChanges
from quorate.evm.scanning.confirmation import judge_deposits
from quorate.evm.scanning.evidence import map_block_hashes
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.ledger import Ledger
from quorate.evm.scanning.matching import QUERY_SIZE, Matcher
from quorate.evm.transfers.queue import COIN

# A transaction that is mined again may do something else, and the address book may have been corrected.
_READ_COLUMNS = (
    "sender",
    "amount",
    "asset",
    "decimals",
    "internal",
    "resembles",
    "block_number",
    "block_hash",
    "mined_at",
    "doubt",
)
_outflow_values = attrgetter(
    "amount", "traced_amount", "signed_amount", "lacks_proof", "first_nonce", "last_nonce", "parts"
)


class Recorder:
    """The recorder of a matcher's blocks. Use it in a transaction that has renewed the chain's lease."""

    def __init__(self, matcher: Matcher, *, is_final: bool) -> None:
        self._matcher, self._is_final = matcher, is_final
        self._blocks = {each.header.number: each for each in matcher.blocks}
        self._hashes = map_block_hashes([each.header for each in matcher.blocks])
        self._in_blocks = matcher.select_rows()
        self._ledger, self._changes = Ledger(matcher.chain_id), DepositChanges()

    def record(self, deposits: Sequence[Deposit], readings: Sequence[BalanceReading]) -> None:
        mined = self._record_deposits(deposits)
        spent = self._record_outflows(list(self._matcher.list_outflows()))
        self._changes.save()
        self._ledger.save()
        compared = AddressBalance.objects.filter(self._in_blocks)
        compared.exclude(block_hash__in=self._hashes.values()).update(is_due=True, block_number=None)
        touched = {Holding.of(each) for each in mined} | spent | self._record_readings(readings)
        for holding in touched | self._ledger.list_holdings() | set(map(Holding.of, readings)):
            differences.update_differences(holding, min(self._hashes), max(self._hashes))
        if self._is_final and touched:
            for holding in sorted(touched):
                judge_deposits(holding, min(self._blocks), max(self._blocks), self._changes)
            self._changes.save()
        self._changes.emit_events()

    def _record_deposits(self, found: Sequence[Deposit]) -> list[Deposit]:
        """Bring the blocks' deposits in line with this reading, and return those that are `Mined` now."""
        rows, ids = Deposit.objects.prefetch_related("address"), [each.pk for each in found]
        unseen = {each.pk: each for each in rows.filter(self._in_blocks, state=DepositState.MINED)}
        stored: dict[UUID, Deposit] = {}
        for chunk in batched(ids, QUERY_SIZE, strict=False):
            stored |= rows.in_bulk(chunk)
        stored |= unseen
        for deposit in unseen.values():
            if deposit.block_hash != self._hashes[deposit.block_number]:
                self._undo(deposit)
        for new in found:
            unseen.pop(new.pk, None)
            self._record_found(stored.setdefault(new.pk, new), new)
        mined = [each for each in stored.values() if each.state == DepositState.MINED]
        for deposit in mined:
            if deposit.pk in unseen and self._is_final:
                deposit.doubt, deposit.sightings = HoldReason.NOT_IN_FINAL_BLOCK, 0
            deposit.is_final = self._is_final
            self._changes.add(deposit)
        return mined

    def _record_found(self, deposit: Deposit, new: Deposit) -> None:
        if deposit.state in (DepositState.CONFIRMED, DepositState.VOIDED):
            return
        if deposit.state == DepositState.MINED and _essentials(deposit) != _essentials(new):
            self._undo(deposit)
        for name in _READ_COLUMNS:
            setattr(deposit, name, getattr(new, name))
        deposit.sightings += new.pk not in self._matcher.assumed
        if deposit.state != DepositState.MINED:
            self._ledger.add(deposit, deposit.amount)
            self._changes.set_state(deposit, DepositState.MINED)

    def _undo(self, deposit: Deposit) -> None:
        self._ledger.add(deposit, -deposit.amount)
        deposit.is_final, deposit.sightings = False, 0
        self._changes.set_state(deposit, DepositState.REORGED)

    def _record_outflows(self, found: Sequence[Outflow]) -> set[Holding]:
        """Replace the blocks' outflows with those of this reading, and return where any was added."""
        new = {(each.block_hash, Holding.of(each)): each for each in found}
        for old in Outflow.objects.filter(self._in_blocks).prefetch_related("address__vault"):
            block, key = self._blocks[old.block_number], (old.block_hash, Holding.of(old))
            if old.block_hash == block.header.hash:
                # This reading cannot see a token that has left the address book, or calls without a trace.
                is_partial = (
                    bool(block.untraced)
                    if old.token == COIN
                    else not self._matcher.is_listed(old.address, old.token)
                )
                if key in new:
                    _keep_evidence(old, new[key], lacks_trace=is_partial)
                elif is_partial:
                    continue
            if key in new and _outflow_values(new[key]) == _outflow_values(old):
                del new[key]
            else:
                self._ledger.add(old, old.amount)
                old.delete()
        for outflow in Outflow.objects.bulk_create(new.values(), batch_size=ROWS_PER_WRITE):
            self._ledger.add(outflow, -outflow.amount)
        return {holding for _, holding in new}

    def _record_readings(self, new: Sequence[BalanceReading]) -> set[Holding]:
        """Store the readings, delete those of replaced blocks, and return where any has become final."""
        rows = BalanceReading.objects.filter(self._matcher.select_rows(first=min(self._hashes)))
        for orphan in rows.exclude(block_hash__in=self._hashes.values()):
            AddressBalance.objects.filter(Holding.of(orphan).select()).update(is_due=True)
            differences.delete_reading(orphan)
        BalanceReading.objects.bulk_create(new, batch_size=ROWS_PER_WRITE, ignore_conflicts=True)
        pending = rows.filter(is_final=False)
        holdings = {Holding.of(each) for each in pending} if self._is_final else set()
        if holdings:
            pending.update(is_final=True)
        return holdings


def _keep_evidence(old: Outflow, new: Outflow, *, lacks_trace: bool) -> None:
    """Add what only an earlier reading of the same block has shown to the new outflow."""
    if lacks_trace:
        traced = new.traced_amount or 0
        unseen = max(0, old.amount - new.amount if old.traced_amount is None else old.traced_amount - traced)
        new.amount, new.traced_amount = new.amount + unseen, traced + unseen
        if unseen and new.amount == old.amount:
            new.parts = old.parts or new.parts
    if old.signed_amount == new.signed_amount and not old.lacks_proof:
        new.lacks_proof = False


def _essentials(deposit: Deposit) -> tuple[str, str, int]:
    return deposit.block_hash, deposit.sender, deposit.amount
