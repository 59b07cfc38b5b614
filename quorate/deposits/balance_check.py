"""The comparison of the ledger with the chain, which finds the money that no scan has seen.

A pass reads a limited number of balances: those that have changed, and the next addresses of one vault.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from django.db.models import Exists, OuterRef

from foundation.app_settings import app_settings
from foundation.runtime import db_clock
from quorate.deposits.leased_chain import LeasedChain
from quorate.deposits.ledger import Ledger, emit_balance_event
from quorate.deposits.models import AddressBalance, BalanceReading, VaultScan
from quorate.deposits.reading.balances import read_pinned_balance
from quorate.payments.balances import list_balance_assets, try_read_balance
from quorate.payments.errors import ProviderUnavailable
from quorate.payments.models import WatchedAddress
from vaults import policies
from vaults.errors import ServiceError

STEP_BALANCES = 64


def check_changed_balances(chain: LeasedChain) -> bool:
    """Compare the balances that scans have changed, and return whether more are due."""
    due = AddressBalance.objects.filter(chain_id=chain.chain_id, is_due=True).order_by("pk")
    rows = list(due.prefetch_related("address__vault")[:STEP_BALANCES])
    if rows:
        _compare(chain, rows)
    return len(rows) == STEP_BALANCES


def check_next_addresses(chain: LeasedChain) -> None:
    """Compare all assets of the next addresses of the vault that has waited longest."""
    now = db_clock.now_for_write()
    due = VaultScan.objects.filter(chain_id=chain.chain_id, check_at__lte=now).order_by("check_at")
    if (scan := due.select_related("vault").first()) is None:
        return
    assets = list_balance_assets(policies.current_policy(scan.vault).book, chain.chain_id)
    tokens = [asset.contract for asset in assets]
    has_new_token = not set(tokens) <= set(scan.tokens)
    first, count = 0 if has_new_token else scan.check_index, max(1, STEP_BALANCES // len(assets))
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
    if len(addresses) == count:
        changes |= {"check_index": addresses[-1].index + 1, "check_at": now}
    else:
        pause = timedelta(seconds=app_settings.BALANCE_CHECK_S)
        changes |= {"check_index": 0, "check_at": now + pause, "checked_at": now}
    # If the comparison was restarted in the meantime, that wins.
    unchanged = VaultScan.objects.filter(pk=scan.pk, check_at=scan.check_at)
    unchanged.update(tokens=tokens, unread_tokens=sorted(unread), **changes)


def _compare(chain: LeasedChain, rows: Sequence[AddressBalance]) -> set[str]:
    """Record the differences at the newest scanned block. Return the tokens that could not be read."""
    number, block_hash = chain.cursor.tip

    def read(row: AddressBalance) -> int | ServiceError:
        asked = chain.provider, row.address.address, row.token
        pinned = read_pinned_balance(*asked, block_hash) if block_hash else None
        # A provider without EIP-1898 gets the block's number, whose hash is checked afterwards.
        return try_read_balance(*asked, number) if pinned is None else pinned

    readings = list(zip(rows, chain.map(read, rows), strict=True))
    block = chain.provider.block(number)
    if block is None or block_hash not in ("", block.hash):
        raise ProviderUnavailable(chain.chain_id, f"block {number} changed while balances were read")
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
            _store_readings(chain, [(row, actual) for row, actual in readings if isinstance(actual, int)])
    return {row.token for row, actual in readings if not isinstance(actual, int)}


def _store_readings(chain: LeasedChain, readings: Sequence[tuple[AddressBalance, int]]) -> None:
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
            is_final=block_hash == chain.cursor.final_hash,
        )
        for row, actual in readings
        if row.is_due or actual != row.balance or row.pk in first_time
    ]
    BalanceReading.objects.bulk_create(rows, ignore_conflicts=True)
