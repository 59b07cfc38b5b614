"""The deposit worker's part of statements: it dates the rows of older releases, and caches daily sums."""

import logging
from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial
from time import monotonic

from django.db.models import Exists, OuterRef, QuerySet

from foundation.runtime import db_clock
from quorate.deposits.models import BalanceReading, Outflow, VaultScan
from quorate.evm.scanning.differences import find_opening, update_unrecorded
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.ledger import drop_day_totals
from quorate.evm.scanning.matching import Matcher
from quorate.evm.scanning.reading.blocks import BlockContents, read_transactions
from quorate.evm.scanning.reading.logs import LogReader
from quorate.evm.statement import EvmSource
from quorate.evm.transfers.queue import COIN
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import Transfer

logger = logging.getLogger("quorate.deposits")

# These limit one pass, so that new blocks do not wait.
_STEP_ROWS, _STEP_VAULTS = 64, 10
_FINALITY_WAIT = timedelta(minutes=1)
# A provider may never give an old block, so each process pauses its requests for the chain after a failure.
_RETRY_S = 60
_failed_at: dict[tuple[int, str], float] = {}
_last_scan: dict[tuple[int, type], int] = {}


def run_step(chain: LeasedChain) -> bool:
    """Do some of the chain's work, and return whether more is due."""
    has_more = False
    for step in (_date_outflows, _date_readings):
        key = chain.chain_id, step.__name__
        if key not in _failed_at or monotonic() >= _failed_at[key] + _RETRY_S:
            try:
                has_more |= step(chain)
            except ProviderUnavailable as error:
                # This is no failure of the scan.
                logger.warning("older records cannot be dated for statements: %s", error.message)
                _failed_at[key] = monotonic()
    due = VaultScan.objects.filter(chain_id=chain.chain_id, sum_at__lte=db_clock.now_for_write())
    for scan in due.order_by("sum_at")[:_STEP_VAULTS]:
        with chain.writing():
            has_more |= sum_days(scan, chain.cursor.final_number or 0)
    return has_more


def sum_days(scan: VaultScan, final_block: int) -> bool:
    """Add final movements to the cached sums, and return whether more are due. Lock the cursor first."""
    source, row, now = EvmSource(scan), VaultScan.objects.filter(pk=scan.pk), db_clock.now()
    if source.find_obstacle():
        row.update(sum_at=now + _FINALITY_WAIT)
        return False
    block = source.extend_totals(final_block)
    sum_at = None if block is None else now if block <= final_block else now + _FINALITY_WAIT
    row.update(sum_at=sum_at)
    return sum_at == now


def _choose_rows[Row: (Outflow, BalanceReading)](chain: LeasedChain, undated: QuerySet[Row]) -> list[Row]:
    """Return rows of the next vault in turn, so that a pruned block holds up no other vault."""
    if not undated.exists():
        return []
    key, has_rows = (chain.chain_id, undated.model), Exists(undated.filter(address__vault=OuterRef("vault")))
    scans = VaultScan.objects.filter(has_rows, chain_id=chain.chain_id).order_by("pk")
    if (scan := scans.filter(pk__gt=_last_scan.get(key, 0)).first() or scans.first()) is None:
        return []
    _last_scan[key] = scan.pk
    return list(undated.filter(address__vault=scan.vault_id).prefetch_related("address")[:_STEP_ROWS])


def _date_outflows(chain: LeasedChain) -> bool:
    undated = Outflow.objects.filter(chain_id=chain.chain_id, vault_id=None)
    rows, unknown = _choose_rows(chain, undated), defaultdict(list)
    for row in rows:
        if time := _describe_by_transfers(row):
            _save_dated(chain, row, time)
        else:
            unknown[row.block_number].append(row)
    for block in chain.map(partial(_read_block, chain), unknown.values()):
        found = {
            Holding.of(each): each.parts for each in Matcher(chain.chain_id, [block], None).list_outflows()
        }
        for row in unknown[block.header.number]:
            row.parts = found.get(Holding.of(row), [])
            _save_dated(chain, row, block.header.time)
    return bool(rows)


def _describe_by_transfers(row: Outflow) -> datetime | None:
    """Take the parts from the block's transfers, and return its time if they explain the whole amount."""
    if row.first_nonce is None:
        return None
    transfers = Transfer.objects.filter(
        account__vault=row.address.vault_id,
        account__chain_id=row.chain_id,
        account__address=row.address.checksummed,
        nonce__range=(row.first_nonce, row.last_nonce),
        block_hash=row.block_hash,
    )
    for each in transfers.order_by("nonce"):
        row.mined_at = each.mined_at
        if row.token == COIN and each.fee_paid:
            row.parts.append([each.included_hash, None, str(each.fee_paid)])
        if row.token == each.token and each.amount_paid:
            row.parts.append([each.included_hash, each.recipient.lower(), str(each.amount_paid)])
    return row.mined_at if sum(int(amount) for *_, amount in row.parts) == row.amount else None


def _read_block(chain: LeasedChain, rows: Sequence[Outflow]) -> BlockContents:
    """Read the block of these outflows with the receipts that they need."""
    block = read_transactions(chain.provider, rows[0].block_number)
    reader, senders = LogReader(chain.provider, block), {row.address.address for row in rows}
    if any(row.token for row in rows) or block.rules.coin_contract:
        # Another address's transaction may have taken the tokens.
        reader.add_events()
    for each in block.transactions:
        if each.sender in senders and each.transaction_hash not in block.receipts:
            reader.add_receipt(each.transaction_hash)
    return block


def _save_dated(chain: LeasedChain, row: Outflow, time: datetime) -> None:
    row.vault_id, row.mined_at = row.address.vault_id, time
    with chain.writing():
        row.save(update_fields=["vault_id", "mined_at", "parts"])
        drop_day_totals(row.vault_id, row.chain_id, time)


def _date_readings(chain: LeasedChain) -> bool:
    """Compute what the readings leave unrecorded. Only a reading with such an amount needs its time."""
    undated = BalanceReading.objects.filter(chain_id=chain.chain_id, vault_id=None)
    rows = _choose_rows(chain, undated)
    numbers = {row.block_number for row in rows if row.unrecorded and not row.mined_at}
    blocks = chain.map(lambda number: read_transactions(chain.provider, number), numbers)
    times = {each.header.number: each.header.time for each in blocks}
    for row in rows:
        row.mined_at = row.mined_at or times.get(row.block_number)
        with chain.writing():
            update_unrecorded(find_opening(row), row)
    return bool(rows)
