"""A vault's cached balances as pages show them, with their age and their source."""

import uuid
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db.models import Q, Sum
from django.http import Http404

from chains.amounts import MAX_DECIMALS, format_decimal
from chains.bitcoin.transfers import DECIMALS
from chains.evm_networks import evm_chain
from quorate.bitcoin.accounts import select_accounts
from quorate.bitcoin.models import Coin, NetworkCursor
from quorate.bitcoin.naming import NETWORK_NAMES, get_coin
from quorate.bitcoin.provider import configured_networks
from quorate.bitcoin.representation import serialize_total
from quorate.dashboard.overview.prices import Prices, Worth
from quorate.dashboard.payments import transfer_pages
from quorate.deposits.evm.ledger import read_total
from quorate.deposits.evm.selectors import followed_chains
from quorate.deposits.models import AddressBalance, VaultScan
from quorate.networks.amounts import shorten
from quorate.payments.evm import accounts, balance_cache, queue
from quorate.payments.evm.balance_cache import Holding
from quorate.payments.evm.provider import configured_chains
from quorate.payments.models import BalanceSnapshot
from vaults.models import Curve, Vault
from wire.typed_input import chain_name, parse_amount

# Maps (chain id, address) to the most that queued transfers can spend, by token contract.
_Reserved = Mapping[tuple[int, str], Counter[str]]

# This stands for all watched addresses that a snapshot does not have.
_OTHERS = "Other addresses"
_BITCOIN_PARTS = {
    "reserved": "reserved for waiting payments",
    "pending_change": "of that returns as change",
    "pending": "awaiting confirmation",
    "other_types": "spendable only with a PSBT",
}


@dataclass(frozen=True)
class BalanceLine:
    """The balance of one asset on one chain, as text. The amounts are "" if the token cannot be read.

    `queued` is also "" if nothing is queued. `addresses` has each address with a balance, and that balance.
    """

    symbol: str
    chain: str
    balance: str = ""
    queued: str = ""
    available: str = ""
    addresses: tuple[tuple[str, str], ...] = ()
    worth: Worth | None = None
    # These describe the other parts of a Bitcoin balance that are not available.
    notes: Sequence[str] = ()


@dataclass(frozen=True)
class VaultBalances:
    """The balances of a vault, or of its one `address`.

    `sources` has each chain's name and its snapshot, which is None until a worker has created it.
    """

    lines: list[BalanceLine]
    sources: list[tuple[str, BalanceSnapshot | None]]
    address: str
    # So many transfers are queued that the lines leave out what they reserve.
    is_crowded: bool = False
    worth: Worth | None = None
    # This has each Bitcoin network's name and the state of its scan.
    scans: Sequence[tuple[str, Mapping[str, Any]]] = ()


@dataclass(frozen=True)
class VaultTotal:
    """A vault's assets over all chains. `read_at` is the oldest reading. `failed` means a refresh failed.

    `is_partial` means that a chain's first reading is still missing.
    """

    sums: Counter[str]
    read_at: datetime | None
    failed: bool
    is_partial: bool

    @property
    def amounts(self) -> list[str]:
        return [f"{shorten(amount)} {symbol}" for symbol, amount in self.sums.items()]


def has_balances(vault: Vault) -> bool:
    """Return whether the vault has addresses on a connected network. Prefetch `root_keys`."""
    has_key = any(key.curve == Curve.SECP256K1 for key in vault.root_keys.all())
    return has_key and bool(configured_chains() or configured_networks())


def load_balances(vault: Vault, address: str, max_age: timedelta) -> VaultBalances | None:
    """Return the cached balances, and wake a worker if they are older than `max_age`. Prefetch `root_keys`.

    Returns None if the vault has no chain with an RPC provider. `address` is "" for all addresses. Raises
    Http404 for an address whose balances are not cached.
    """
    if not has_balances(vault):
        return None
    snapshots = list(balance_cache.select_snapshots().filter(vault=vault))
    balance_cache.request_refresh(vault, snapshots, max_age)
    address = address and _find_address(vault, address)
    is_crowded = transfer_pages.is_crowded(vault)
    reserved = {} if is_crowded else _load_reserved(vault, snapshots)
    _add_other_addresses(snapshots)
    by_chain = {snapshot.chain_id: snapshot for snapshot in snapshots}
    prices = Prices([vault])
    lines = [line for snapshot in snapshots for line in _describe_chain(snapshot, address, reserved, prices)]
    sums, networks = _total(snapshots).sums, [] if address else configured_networks()
    scans: dict[str, Mapping[str, Any]] = {
        each["network"]: each
        for each in NetworkCursor.objects.filter(pk__in=networks).values("network", "error")
    }
    for account in select_accounts([vault]).filter(network__in=networks):
        scans[account.network] = total = serialize_total(account)
        amount = {get_coin(account.network).symbol: parse_amount(total["balance"], MAX_DECIMALS, ".")}
        sums.update(amount)
        lines.append(_describe_bitcoin(total, prices.appraise(amount)))
    return VaultBalances(
        lines,
        [(chain_name(evm_chain(chain_id)), by_chain.get(chain_id)) for chain_id in configured_chains()],
        address,
        is_crowded,
        None if address else prices.appraise(sums),
        [(NETWORK_NAMES[each], scans.get(each, {})) for each in networks],
    )


def _describe_bitcoin(total: Mapping[str, Any], worth: Worth | None) -> BalanceLine:
    symbol, name = get_coin(total["network"]).symbol, NETWORK_NAMES[total["network"]]
    notes = [f"{total[part]} {text}" for part, text in _BITCOIN_PARTS.items() if total[part] != "0"]
    return BalanceLine(symbol, name, total["balance"], available=total["available"], worth=worth, notes=notes)


def load_totals(vaults: Sequence[Vault]) -> dict[uuid.UUID, VaultTotal]:
    """Return the totals of the vaults whose balances have been read, by vault id."""
    rows = list(balance_cache.select_snapshots().filter(vault__in=vaults).exclude(checked_at=None))
    _add_other_addresses(rows)
    snapshots = defaultdict(list)
    for snapshot in rows:
        snapshots[snapshot.vault_id].append(snapshot)
    totals = {vault_id: _total(each) for vault_id, each in snapshots.items()}
    cursors = NetworkCursor.objects.in_bulk(configured_networks())
    read = select_accounts([each for each in vaults if each.pk in totals or not configured_chains()])
    coins = Coin.objects.filter(account__in=read, spent_by=None, awaits_rescan=False)
    amounts = dict(coins.values_list("account").annotate(Sum("amount")))
    for account in read:
        total, cursor = totals.get(account.vault_id) or _total([]), cursors[account.network]
        total.sums[get_coin(account.network).symbol] += amounts.get(account.pk, 0) * 10 ** (
            MAX_DECIMALS - DECIMALS
        )
        read_at = min(filter(None, (total.read_at, cursor.caught_up_at)), default=None)
        totals[account.vault_id] = VaultTotal(
            +total.sums,
            read_at,
            total.failed or bool(cursor.error),
            total.is_partial or not (read_at or cursor.error),
        )
    return totals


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


def _total(snapshots: Sequence[BalanceSnapshot]) -> VaultTotal:
    # Assets with one symbol add up across chains, as they do in spending limits.
    sums = Counter[str]()
    for snapshot in snapshots:
        for holding in snapshot.holdings:
            name = holding["symbol"] or f"coins on chain {snapshot.chain_id}"
            sums[name] += int(holding["balance"] or 0) * 10 ** (MAX_DECIMALS - holding["decimals"])
    return VaultTotal(
        +sums,
        min((snapshot.read_at for snapshot in snapshots if snapshot.read_at), default=None),
        any(snapshot.error for snapshot in snapshots),
        len(snapshots) < len(configured_chains()),
    )


def _find_address(vault: Vault, text: str) -> str:
    """Return the vault's address with its checksum. Raises Http404 unless the cache covers the address."""
    first = (sender.address for sender in accounts.list_senders(vault, accounts.FIRST_SENDER_COUNT))
    for address in (*first, *balance_cache.select_cached_accounts(vault).values_list("address", flat=True)):
        if address.lower() == text.lower():
            return address
    raise Http404("address")


def _load_reserved(vault: Vault, snapshots: Sequence[BalanceSnapshot]) -> _Reserved:
    """Return what each account's transfers can spend that its cached balance does not show yet."""
    counts = {snapshot.chain_id: snapshot.mined_counts for snapshot in snapshots if snapshot.read_at}
    used = list(balance_cache.select_cached_accounts(vault).filter(chain_id__in=counts))
    # An account without a count had made no transfer when the balances were read.
    funds = queue.load_reserved_funds({each.pk: counts[each.chain_id].get(each.address, 0) for each in used})
    others = queue.load_unmined_funds(vault.evm_accounts.filter(chain_id__in=counts).exclude(pk__in=funds))
    reserved = {(each.chain_id, each.address): funds[each.pk] for each in used}
    return reserved | {(chain_id, _OTHERS): amounts for chain_id, amounts in others.items()}


def _describe_chain(
    snapshot: BalanceSnapshot, address: str, reserved: _Reserved, prices: Prices
) -> list[BalanceLine]:
    by_asset: defaultdict[str, list[Holding]] = defaultdict(list)
    for holding in snapshot.holdings:
        if address in ("", holding["address"]):
            by_asset[holding["contract"]].append(holding)
    return [_describe_asset(snapshot.chain_id, holdings, reserved, prices) for holdings in by_asset.values()]


def _describe_asset(
    chain_id: int, holdings: Sequence[Holding], reserved: _Reserved, prices: Prices
) -> BalanceLine:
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
        worth=prices.appraise({asset["symbol"]: sum(balances.values()) * 10 ** (MAX_DECIMALS - decimals)}),
        addresses=tuple(
            (address, format_decimal(balance, decimals)) for address, balance in balances.items() if balance
        ),
    )
