"""A vault's cached balances, completed from the ledger of deposits and the queues of transfers."""

import uuid
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from datetime import timedelta

from django.db.models import Q

from chains.amounts import MAX_DECIMALS, format_decimal
from chains.evm_networks import evm_chain
from quorate.deposits.models import AddressBalance, VaultScan
from quorate.evm import accounts, balance_cache, queues
from quorate.evm.balance_cache import Holding
from quorate.evm.provider import configured_chains
from quorate.evm.scanning.ledger import read_total
from quorate.evm.scanning.selectors import followed_chains
from quorate.evm.transfers import queue
from quorate.networks.amounts import shorten
from quorate.networks.descriptions import BalanceLine, Balances, Total
from quorate.payments.models import BalanceSnapshot
from vaults.models import Vault
from wire.typed_input import chain_name

# Maps (chain id, address) to the most that queued transfers can spend, by token contract.
_Reserved = Mapping[tuple[int, str], Counter[str]]

# This stands for all watched addresses that a snapshot does not have.
_OTHERS = "Other addresses"


def load_balances(vault: Vault, address: str, max_age: timedelta) -> Balances:
    """Return the cached balances, and wake a worker if they are older than `max_age`."""
    snapshots = list(balance_cache.select_snapshots().filter(vault=vault))
    balance_cache.request_refresh(vault, snapshots, max_age)
    if address and not (address := _find_address(vault, address)):
        return Balances()
    is_crowded = queues.is_crowded(vault)
    reserved = {} if is_crowded else _load_reserved(vault, snapshots)
    _add_other_addresses(snapshots)
    by_chain = {snapshot.chain_id: snapshot for snapshot in snapshots}
    lines = [line for snapshot in snapshots for line in _describe_chain(snapshot, address, reserved)]
    sources = [(chain_name(evm_chain(chain_id)), by_chain.get(chain_id)) for chain_id in configured_chains()]
    return Balances(lines, _total(snapshots).sums, address, is_crowded, sources)


def load_totals(vaults: Sequence[Vault]) -> dict[uuid.UUID, Total]:
    rows = list(balance_cache.select_snapshots().filter(vault__in=vaults).exclude(checked_at=None))
    _add_other_addresses(rows)
    snapshots = defaultdict(list)
    for snapshot in rows:
        snapshots[snapshot.vault_id].append(snapshot)
    return {vault_id: _total(each) for vault_id, each in snapshots.items()}


def _add_other_addresses(snapshots: Sequence[BalanceSnapshot]) -> None:
    """Add a holding for each asset, with what the ledger of deposits has beyond the snapshot's addresses."""
    same = Q(vault__in={each.vault_id for each in snapshots}, chain_id__in=followed_chains())
    scans = {(scan.vault_id, scan.chain_id): scan for scan in VaultScan.objects.filter(same)}
    cached = {holding["address"].lower() for each in snapshots for holding in each.holdings}
    rows = AddressBalance.objects.filter(same, address__address__in=cached).select_related("address")
    recorded = {(row.vault_id, row.chain_id, row.address.checksummed, row.token): row.balance for row in rows}
    for snapshot in snapshots:
        key = snapshot.vault_id, snapshot.chain_id
        addresses = {holding["address"] for holding in snapshot.holdings}
        for token, holding in {each["contract"]: each for each in snapshot.holdings if key in scans}.items():
            rest = read_total(scans[key], token)[0] - sum(
                recorded.get((*key, each, token), 0) for each in addresses
            )
            if rest > 0:
                snapshot.holdings.append(holding | {"address": _OTHERS, "balance": str(rest)})


def _total(snapshots: Sequence[BalanceSnapshot]) -> Total:
    # Assets with one symbol add up across chains, as they do in spending limits.
    sums = Counter[str]()
    for snapshot in snapshots:
        for holding in snapshot.holdings:
            name = holding["symbol"] or f"coins on chain {snapshot.chain_id}"
            sums[name] += int(holding["balance"] or 0) * 10 ** (MAX_DECIMALS - holding["decimals"])
    return Total(
        +sums,
        min((snapshot.read_at for snapshot in snapshots if snapshot.read_at), default=None),
        any(snapshot.error for snapshot in snapshots),
        len(snapshots) < len(configured_chains()),
    )


def _find_address(vault: Vault, text: str) -> str:
    """Return the vault's address with its checksum, or "" unless the cache covers the address."""
    first = (sender.address for sender in accounts.list_senders(vault, accounts.FIRST_SENDER_COUNT))
    for address in (*first, *balance_cache.select_cached_accounts(vault).values_list("address", flat=True)):
        if address.lower() == text.lower():
            return address
    return ""


def _load_reserved(vault: Vault, snapshots: Sequence[BalanceSnapshot]) -> _Reserved:
    """Return what each account's transfers can spend that its cached balance does not show yet."""
    counts = {snapshot.chain_id: snapshot.mined_counts for snapshot in snapshots if snapshot.read_at}
    used = list(balance_cache.select_cached_accounts(vault).filter(chain_id__in=counts))
    # An account without a count had made no transfer when the balances were read.
    funds = queue.load_reserved_funds({each.pk: counts[each.chain_id].get(each.address, 0) for each in used})
    others = queue.load_unmined_funds(vault.evm_accounts.filter(chain_id__in=counts).exclude(pk__in=funds))
    reserved = {(each.chain_id, each.address): funds[each.pk] for each in used}
    return reserved | {(chain_id, _OTHERS): amounts for chain_id, amounts in others.items()}


def _describe_chain(snapshot: BalanceSnapshot, address: str, reserved: _Reserved) -> list[BalanceLine]:
    by_asset: defaultdict[str, list[Holding]] = defaultdict(list)
    for holding in snapshot.holdings:
        if address in ("", holding["address"]):
            by_asset[holding["contract"]].append(holding)
    return [_describe_asset(snapshot.chain_id, holdings, reserved) for holdings in by_asset.values()]


def _describe_asset(chain_id: int, holdings: Sequence[Holding], reserved: _Reserved) -> BalanceLine:
    """Add up the holdings of one asset."""
    asset, chain = holdings[0], chain_name(evm_chain(chain_id))
    symbol, decimals = asset["symbol"] or "Coin", asset["decimals"]
    balances = {each["address"]: int(each["balance"]) for each in holdings if each["balance"] is not None}
    if len(balances) < len(holdings):
        return BalanceLine(symbol, chain)
    queued = {
        address: reserved.get((chain_id, address), Counter())[asset["contract"]] for address in balances
    }
    available = sum(max(0, balance - queued[address]) for address, balance in balances.items())
    return BalanceLine(
        symbol,
        chain,
        balance=shorten(sum(balances.values()), decimals),
        queued=shorten(sum(queued.values()), decimals) if any(queued.values()) else "",
        available=shorten(available, decimals),
        sums={asset["symbol"]: sum(balances.values()) * 10 ** (MAX_DECIMALS - decimals)},
        addresses=tuple(
            (address, format_decimal(balance, decimals)) for address, balance in balances.items() if balance
        ),
    )
