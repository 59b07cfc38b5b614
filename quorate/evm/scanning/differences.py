"""The record of differences: changes between two balance readings that no deposit or outflow explains.

A difference is stored in the later reading, so a reorg removes both. Call the functions that write in a
transaction that has locked the chain's cursor.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import timedelta

from django.db.models import Q, QuerySet

from foundation.runtime import db_clock
from quorate.deposits.models import (
    Adjustment,
    BalanceReading,
    Deposit,
    DepositState,
    HoldReason,
    Outflow,
    VaultScan,
)
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.ledger import drop_day_totals
from quorate.evm.scanning.retries import retry_delay
from quorate.evm.transfers.queue import COIN

# A balance keeps this many of its newest readings apart, by which `search.py` recognises a rebasing token.
KEPT_DIFFERENCES = 32


def search_delay(searches: int) -> timedelta:
    return retry_delay(2 * searches - 1) if searches else timedelta(0)


def set_search_starts(chain: LeasedChain, readings: Sequence[BalanceReading]) -> None:
    """Give each new reading the first block since its balance was last compared with the ledger."""
    vaults = {each.address.vault_id for each in readings}
    scans = VaultScan.objects.filter(chain_id=chain.chain_id, vault__in=vaults)
    compared = dict(scans.values_list("vault", "compared"))
    for reading in readings:
        last = compared.get(reading.address.vault_id, {}).get(reading.token)
        starts = [None if last is None else last + 1]
        if reading.token == COIN and chain.is_selective:
            starts = [chain.cursor.uncompared_from]
        if reading.block_number < chain.cursor.tip[0]:
            # The reading may split an interval, whose difference can be in either part.
            later = _select_readings(Holding.of(reading)).filter(block_number__gt=reading.block_number)
            starts += later.values_list("search_from", flat=True)[:1]
        valid = (each for each in starts if each is not None and each <= reading.block_number)
        reading.search_from = min(valid, default=None)


def keep_orphaned_searches(chain: LeasedChain, hashes: dict[int, str]) -> None:
    """Let the next readings take over the searches of those whose blocks these hashes replace."""
    rows = BalanceReading.objects.filter(
        chain_id=chain.chain_id, block_number__in=hashes, search_at__isnull=False
    )
    for reading in rows.exclude(block_hash__in=hashes.values()):
        first = reading.search_from or 0
        if reading.token == COIN and chain.is_selective:
            chain.note_uncompared(first)
        else:
            scan = VaultScan.objects.get(chain_id=chain.chain_id, vault=reading.address.vault_id)
            scan.compared[reading.token] = min(first - 1, scan.compared.get(reading.token, first))
            scan.save(update_fields=["compared"])


def update_differences(holding: Holding, first: int, last: int) -> None:
    """Compute the differences of the readings of these blocks and of the next, and schedule their search."""
    rows = _select_readings(holding).select_related("address")
    for reading in (*rows.filter(block_number__range=(first, last)), *rows.filter(block_number__gt=last)[:1]):
        opening = find_opening(reading)
        update_unrecorded(opening, reading)
        if reading.search_from is None:
            continue
        difference = reading.balance - opening.balance - sum_by_block(opening, reading).total()
        booked = Adjustment.objects.filter(holding.select(), block_number__gte=reading.block_number)
        difference = 0 if difference and booked.exists() else difference
        if difference != reading.difference:
            due = reading.search_at or db_clock.now_for_write() + search_delay(reading.searches)
            rows.filter(pk=reading.pk).update(difference=difference, search_at=due if difference else None)


def update_unrecorded(opening: BalanceReading, reading: BalanceReading) -> None:
    """Store what a statement must add to the ledger's movements to get from one reading to the next."""
    within = select_between(opening, reading)
    deposits = Deposit.objects.filter(within, state__in=(DepositState.MINED, DepositState.CONFIRMED))
    received, spent = (
        sum(rows.values_list("amount", flat=True)) for rows in (deposits, Outflow.objects.filter(within))
    )
    amount, is_first = reading.balance - opening.balance - received + spent, opening.pk is None
    if reading.vault_id and (amount, is_first) == (reading.unrecorded, reading.is_first):
        return
    vault_id = reading.address.vault_id
    if reading.mined_at and (amount or reading.unrecorded):
        drop_day_totals(vault_id, reading.chain_id, reading.mined_at)
    is_done = reading.mined_at or not amount
    reading.unrecorded, reading.is_first, reading.vault_id = amount, is_first, vault_id if is_done else None
    reading.save(update_fields=["unrecorded", "is_first", "vault_id", "mined_at"])


def delete_reading(reading: BalanceReading) -> None:
    """Delete a reading, and let the next reading account for its interval in statements."""
    reading.delete()
    if reading.unrecorded and reading.mined_at:
        drop_day_totals(reading.address.vault_id, reading.chain_id, reading.mined_at)
    if later := _select_readings(Holding.of(reading)).filter(block_number__gt=reading.block_number).first():
        update_unrecorded(find_opening(later), later)


def merge_old_differences(holding: Holding) -> None:
    """Join two old intervals that have only differences. A rebasing token adds one in each round."""
    rows = list(_select_readings(holding).reverse()[KEPT_DIFFERENCES - 1 :][:3])
    if len(rows) < 3 or not all(each.is_final and each.difference for each in rows[:2]):
        return
    closing, middle, opening = rows
    if middle.mined_at and closing.mined_at and middle.mined_at.date() != closing.mined_at.date():
        # The last reading of a day gives that day's closing balance in statements.
        return
    within = select_between(opening, closing)
    if Deposit.objects.filter(within).exists() or Adjustment.objects.filter(within).exists():
        return
    closing.difference += middle.difference
    closing.search_from = middle.search_from
    closing.search_at = (closing.search_at or middle.search_at) if closing.difference else None
    closing.save(update_fields=["difference", "search_from", "search_at"])
    delete_reading(middle)


def find_opening(reading: BalanceReading) -> BalanceReading:
    """Return the previous reading. Before the first block, every balance is zero."""
    earlier = _select_readings(Holding.of(reading)).filter(block_number__lt=reading.block_number)
    return earlier.last() or BalanceReading(block_number=-1, balance=0)


def select_between(opening: BalanceReading, closing: BalanceReading) -> Q:
    return Holding.of(closing).select() & Q(
        block_number__range=(opening.block_number + 1, closing.block_number)
    )


def sum_by_block(opening: BalanceReading, closing: BalanceReading) -> Counter[int]:
    """Return the recorded change of the balance in each block between two readings that has a record."""
    within, sums = select_between(opening, closing), Counter[int]()
    is_reported = Q(state=DepositState.MINED) & ~Q(doubt=HoldReason.NOT_IN_FINAL_BLOCK)
    deposits = Deposit.objects.filter(within, is_reported | Q(state=DepositState.CONFIRMED))
    for sign, rows in ((1, deposits), (-1, Outflow.objects.filter(within))):
        for number, amount in rows.values_list("block_number", "amount"):
            sums[number] += sign * amount
    return sums


def _select_readings(holding: Holding) -> QuerySet[BalanceReading]:
    return BalanceReading.objects.filter(holding.select()).order_by("block_number")
