"""The comparison of the ledger with the chain, which finds the money that no scan has seen.

A pass reads a limited number of balances: those that have changed, and the next addresses of some vaults.
The selective reading also reads all balances of the coin, because a payment from a contract has no log.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from itertools import batched
from typing import Any

from django.db.models import Exists, OuterRef

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from quorate.deposits.changes import ROWS_PER_WRITE
from quorate.deposits.models import AddressBalance, BalanceReading, VaultScan
from quorate.evm.balances import list_balance_assets
from quorate.evm.scanning import differences, retries
from quorate.evm.scanning.holding import Holding
from quorate.evm.scanning.leased_chain import LeasedChain
from quorate.evm.scanning.ledger import Ledger, emit_balance_event
from quorate.evm.scanning.matching import QUERY_SIZE
from quorate.evm.scanning.rescans import extend_scans
from quorate.evm.scanning.tip_balances import read_tip_balances
from quorate.evm.transfers.queue import COIN
from quorate.payments.models import WatchedAddress
from vaults import policies

# A step reads this many balances singly, or this many in batches.
STEP_BALANCES, BATCHED_STEP_BALANCES = 64, 2000
_STEP_VAULTS = 10


def compare_coins(chain: LeasedChain) -> None:
    """Store the balances of the coin that the blocks without traces do not explain, to be searched.

    `check_changed_balances` then reports what the search has left, so a found deposit is never unexplained.
    """
    first, number = chain.cursor.uncompared_from, chain.cursor.tip[0]
    if first is None or first > number:
        return
    time, readings = _read_changed_coins(chain) if chain.is_selective else (None, [])
    ledger = Ledger(chain.chain_id)
    changed = [(ledger.add(row, 0), actual) for row, actual in readings]
    with chain.writing():
        ledger.save()
        _store_readings(chain, time, changed)
        if chain.saw_code:
            chain.note_delegation()
        if not chain.is_selective or chain.cursor.full_until:
            retries.add_gap(chain.chain_id, range(first, number + 1))
        full_until = chain.cursor.full_until if chain.has_delegation() else None
        chain.update_cursor(uncompared_from=None, full_until=full_until)


def _read_changed_coins(chain: LeasedChain) -> tuple[datetime, list[tuple[AddressBalance, int]]]:
    watched = dict(WatchedAddress.objects.values_list("pk", "address"))
    block, balances = read_tip_balances(chain, ((address, COIN) for address in watched.values()))
    actual = {pk: balances[address, COIN] for pk, address in watched.items()}
    stored = AddressBalance.objects.filter(chain_id=chain.chain_id, token=COIN)
    # A balance that is due may be too high by just as much as has arrived.
    expected = {
        pk: None if is_due else n for pk, n, is_due in stored.values_list("address", "balance", "is_due")
    }
    ids, readings = [pk for pk in watched if actual[pk] != expected.get(pk, 0)], []
    for chunk in batched(ids, QUERY_SIZE, strict=False):
        for address in WatchedAddress.objects.filter(pk__in=chunk).prefetch_related("vault"):
            coin = list_balance_assets(policies.current_policy(address.vault).book, chain.chain_id)[0]
            row = AddressBalance(address=address, token=COIN, asset=coin.symbol, decimals=coin.decimals)
            readings.append((row, actual[address.pk]))
    return block.time, readings


def check_changed_balances(chain: LeasedChain) -> bool:
    """Compare the balances that scans have changed, and return whether more are due."""
    due = AddressBalance.objects.filter(chain_id=chain.chain_id, is_due=True).order_by("pk")
    rows = list(due.prefetch_related("address__vault")[:STEP_BALANCES])
    if rows:
        _compare(chain, rows)
    return len(rows) == STEP_BALANCES


def check_next_addresses(chain: LeasedChain) -> None:
    """Compare all assets of the next addresses of the vaults that have waited longest."""
    due = VaultScan.objects.filter(chain_id=chain.chain_id, check_at__lte=db_clock.now_for_write())
    left = BATCHED_STEP_BALANCES if chain.batch_size else STEP_BALANCES
    for scan in due.select_related("vault").order_by("check_at")[:_STEP_VAULTS]:
        if left > 0:
            left -= _check_vault(chain, scan, left)


def _check_vault(chain: LeasedChain, scan: VaultScan, step: int) -> int:
    """Compare about `step` of the vault's balances, and return their number."""
    now = db_clock.now_for_write()
    assets = list_balance_assets(policies.current_policy(scan.vault).book, chain.chain_id)
    tokens = [asset.contract for asset in assets]
    has_new_token = not set(tokens) <= set(scan.tokens)
    first, count = 0 if has_new_token else scan.check_index, max(1, step // len(assets))
    watched = WatchedAddress.objects.filter(vault=scan.vault, index__gte=first).order_by("index")
    addresses = list(watched.prefetch_related("vault")[:count])
    stored = AddressBalance.objects.filter(chain_id=chain.chain_id, address__in=addresses)
    known = {(row.address_id, row.token): row for row in stored}
    rows = []
    for address in addresses:
        for asset in assets:
            row = known.get((address.pk, asset.contract)) or AddressBalance(token=asset.contract)
            row.address, row.asset, row.decimals = address, asset.symbol, asset.decimals
            rows.append(row)
    unread = _compare(chain, rows) | set(scan.unread_tokens if first else ())
    changes: dict[str, Any] = {"checked_at": None} if has_new_token else {}
    if has_new_token and scan.tokens:
        extend_scans(VaultScan.objects.filter(pk=scan.pk))
    began = changes["check_block"] = scan.check_block if first else chain.cursor.final_number or 0
    if len(addresses) == count:
        changes |= {"check_index": addresses[-1].index + 1, "check_at": now}
    else:
        pause = timedelta(seconds=app_settings.BALANCE_CHECK_S)
        changes |= {"check_index": 0, "check_at": now + pause, "checked_at": now}
        changes["compared"] = {
            token: max(scan.compared.get(token, chain.cursor.tip[0]), 0 if token in unread else began)
            for token in tokens
        }
    # If the comparison was restarted in the meantime, that wins.
    unchanged = VaultScan.objects.filter(pk=scan.pk, check_at=scan.check_at)
    unchanged.update(tokens=tokens, unread_tokens=sorted(unread), **changes)
    return len(rows)


def _compare(chain: LeasedChain, rows: Sequence[AddressBalance]) -> set[str]:
    """Record the differences at the newest scanned block. Return the tokens that could not be read."""
    number, block_hash = chain.cursor.tip
    block, balances = read_tip_balances(chain, ((row.address.address, row.token) for row in rows))
    readings = [(row, balances.get((row.address.address, row.token))) for row in rows]
    ledger = Ledger(chain.chain_id)
    changed = [
        ledger.add(row, actual - row.balance, is_unexplained=True)
        for row, actual in readings
        if isinstance(actual, int) and actual != row.balance
    ]
    with chain.writing():
        ledger.save()
        AddressBalance.objects.filter(pk__in=[row.pk for row in rows if row.is_due]).update(is_due=False)
        AddressBalance.objects.filter(pk__in=[row.pk for row in changed]).update(
            block_number=number, block_hash=block.hash
        )
        for row in changed:
            emit_balance_event("unexplained", row, number)
        if block_hash:
            _store_readings(
                chain, block.time, [(row, actual) for row, actual in readings if isinstance(actual, int)]
            )
    return {row.token for row, actual in readings if not isinstance(actual, int)}


def _store_readings(
    chain: LeasedChain, time: datetime | None, readings: Sequence[tuple[AddressBalance, int]]
) -> None:
    """Store each balance that may differ from its last reading, so that it ends an interval."""
    number, block_hash = chain.cursor.tip
    stored = BalanceReading.objects.filter(
        **{name: OuterRef(name) for name in ("address", "chain_id", "token")}
    )
    # Release 0.4.0 kept balances, but no readings.
    unread = AddressBalance.objects.filter(~Exists(stored), pk__in=[row.pk for row, _ in readings if row.pk])
    first_time = set(unread.values_list("pk", flat=True))
    rows = [
        BalanceReading(
            address=row.address,
            chain_id=chain.chain_id,
            token=row.token,
            balance=actual,
            block_number=number,
            block_hash=block_hash,
            mined_at=time,
            is_final=block_hash == chain.cursor.final_hash,
        )
        for row, actual in readings
        if row.is_due or actual != row.balance or row.pk in first_time
    ]
    differences.set_search_starts(chain, rows)
    BalanceReading.objects.bulk_create(rows, batch_size=ROWS_PER_WRITE, ignore_conflicts=True)
    for row in rows:
        differences.update_differences(Holding.of(row), number, number)
        if row.search_from is not None:
            differences.merge_old_differences(Holding.of(row))
