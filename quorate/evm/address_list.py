"""A vault's named and funded addresses on all EVM chains, with the state of the scans."""

from collections import defaultdict

from django.db.models import Exists, OuterRef, Q
from django.utils import timezone

from chains.amounts import format_decimal
from chains.evm_networks import evm_chain
from chains.schemes import ECDSA
from foundation.runtime.trigram_index import contains_text
from mpc.xpub import HARDENED
from quorate.deposits.models import AddressBalance, ChainCursor, Deposit
from quorate.deposits.representation import format_signed
from quorate.evm import accounts, addresses
from quorate.evm.scanning.selectors import IS_HELD, ListedBalances, followed_chains
from quorate.evm.scanning.settlement import find_obstacle
from quorate.evm.scanning.totals import load_totals
from quorate.evm.scanning.usage import count_daily_requests
from quorate.evm.search import parse_address
from quorate.networks.amounts import shorten
from quorate.networks.descriptions import AddressList, AddressSearch
from quorate.networks.matching import match_hex, parse_ends
from quorate.payments.models import WatchedAddress
from vaults.models import Vault
from wire.typed_input import chain_name

_DELEGATED = ", which is read in full because a watched address delegates to a contract (EIP-7702)"


def load_list(vault: Vault, search: AddressSearch | None) -> AddressList:
    found, listed, balances = _find(vault, search) if search else [], ListedBalances(vault), defaultdict(list)
    for row in listed.select().filter(address__in=[each.pk for each in found]).order_by("chain_id", "token"):
        balances[row.address_id].append(_describe_balance(listed.rename(row)))
    totals = load_totals(vault, followed_chains())
    held = (
        Deposit.objects.filter(IS_HELD, vault=vault).select_related("address").order_by("-updated_at", "pk")
    )
    chains = [(chain_name(evm_chain(each["chain_id"])), each) for each in totals]
    return AddressList(
        kind=f"eth/{ECDSA}",
        problem=addresses.read_state(vault).problem,
        rows=[(address, balances[address.pk]) for address in found],
        forms=("new_address", "first_free_index", *(("sweep", "rescan") if totals else ())),
        held=held if any(each["held_deposits"] for each in totals) else held.none(),
        template="console/parts/watched_addresses.html",
        details={"usage": describe_usage(), "chains": chains},
    )


def describe_usage() -> str:
    """Return the daily requests of the scan of each chain, or "" if none is scanned."""
    return "; ".join(
        f"{count_daily_requests(each, timezone.now()):,} on {chain_name(evm_chain(each.chain_id))}"
        + (_DELEGATED if each.full_until and each.full_until > timezone.now() else "")
        for each in ChainCursor.objects.filter(chain_id__in=followed_chains()).order_by("pk")
    )


def _find(vault: Vault, search: AddressSearch) -> list[WatchedAddress]:
    """Return the matching addresses. An index that is not watched gives an unsaved row."""
    rows = WatchedAddress.objects.filter(vault=vault, index__lt=search.below or HARDENED).order_by("-index")
    balances, text = ListedBalances(vault).select().filter(address=OuterRef("pk")), search.text
    if search.unexplained:
        rows = rows.filter(Exists(balances.exclude(unexplained=0)))
    if not text:
        return list(rows.filter(~Q(external_id="") | Exists(balances))[: search.count])
    address = parse_address(search.identifier).lower()
    by_address = Q(address=address) | match_hex("address", *parse_ends(text), "0x")
    rows = rows.filter(Q(external_id__iexact=text) | contains_text("label", text) | by_address)
    if (index := search.index) is None:
        return list(rows[: search.count])
    sender = accounts.sender_at(vault, index)
    exact = accounts.find_watched(vault, sender.address) or accounts.as_watched(vault, sender)
    return [*([] if search.below else [exact]), *rows.exclude(index=index)[: search.count]]


def _describe_balance(row: AddressBalance) -> dict[str, str]:
    return {
        "id": str(row.pk),
        "amount": f"{shorten(max(0, row.balance), row.decimals)} {row.asset or 'coins'}",
        "exact": format_decimal(max(0, row.balance), row.decimals),
        "chain": chain_name(evm_chain(row.chain_id)),
        "unexplained": format_signed(row.unexplained, row.decimals) if row.unexplained else "",
        "obstacle": find_obstacle(row) if row.unexplained else "",
    }
