"""The lists of a vault's named and funded addresses on its "Receive" tab, with the state of the scan."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

from django import forms
from django.db.models import Exists, OuterRef, Q, Subquery, Sum
from django.http import QueryDict
from django.urls import reverse

from chains.address_types import ADDRESS_TYPES
from chains.amounts import format_decimal
from chains.evm_networks import evm_chain
from chains.schemes import ECDSA
from foundation.runtime.trigram_index import contains_text
from mpc.xpub import HARDENED
from quorate.bitcoin import addresses as bitcoin
from quorate.bitcoin.accounts import select_accounts
from quorate.bitcoin.coins import select_unspent
from quorate.bitcoin.models import BitcoinAccount
from quorate.bitcoin.naming import NETWORK_NAMES, format_coins
from quorate.bitcoin.representation import serialize_total
from quorate.dashboard.actions import ActionLink
from quorate.dashboard.deposits.scan_usage import describe_usage
from quorate.dashboard.payments.payment_history import describe_deposit
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.search.deposit_search import match_bitcoin_address
from quorate.deposits.evm.selectors import IS_HELD, ListedBalances, followed_chains
from quorate.deposits.evm.settlement import find_obstacle
from quorate.deposits.evm.totals import load_totals
from quorate.deposits.models import AddressBalance, Deposit
from quorate.deposits.representation import format_signed
from quorate.networks.amounts import shorten
from quorate.payments.evm import accounts, addresses
from quorate.payments.models import WatchedAddress
from quorate.search.query import parse_evm_address
from vaults.models import Curve, Vault
from wire.typed_input import chain_name

PAGE_SIZE = 20


class AddressFilterForm(forms.Form):
    """The filters of the list. A page has the addresses whose indexes are `below` that of the last page."""

    find = forms.CharField(label="Label, external id, address or index", required=False, max_length=255)
    unexplained = forms.BooleanField(required=False)
    below = forms.IntegerField(required=False, min_value=1, max_value=HARDENED)


def parse_index(text: str) -> int | None:
    """Return the address index in a text, or None if it is none."""
    return int(text) if text.isdecimal() and len(text) <= 10 and int(text) < HARDENED else None


def context(viewer: Viewer, vault: Vault, query: QueryDict) -> dict[str, Any]:
    """Return the template context, which is empty for a vault without EVM addresses. Prefetch `root_keys`."""
    if all(key.curve != Curve.SECP256K1 for key in vault.root_keys.all()):
        return {}
    filters, state = AddressFilterForm(query), addresses.read_state(vault)
    found = _find(vault, filters.cleaned_data) if filters.is_valid() else []
    page, balances = found[:PAGE_SIZE], defaultdict(list)
    listed = ListedBalances(vault)
    for row in listed.select().filter(address__in=[each.pk for each in page]).order_by("chain_id", "token"):
        balances[row.address_id].append(_describe_balance(listed.rename(row)))
    totals = load_totals(vault, followed_chains())
    held = (
        Deposit.objects.filter(IS_HELD, vault=vault).select_related("address").order_by("-updated_at", "pk")
    )
    has_held = any(each["held_deposits"] for each in totals)
    return {
        "filters": filters,
        "rows": [(address, balances[address.pk]) for address in page],
        "older": urlencode(filters.cleaned_data | {"below": page[-1].index}) if found[PAGE_SIZE:] else "",
        "held": [describe_deposit(each) for each in held[:PAGE_SIZE]] if has_held else [],
        "may_adjust": vault.organisation_id in viewer.administers,
        "kind": f"eth/{ECDSA}",
        "usage": describe_usage(),
        "problem": state.problem,
        "acts": list(_list_actions(viewer, vault, is_stopped=bool(state.problem))),
        "chains": [(chain_name(evm_chain(each["chain_id"])), each) for each in totals],
    }


def list_bitcoin(viewer: Viewer, vault: Vault, query: QueryDict) -> Iterator[dict[str, Any]]:
    """Yield the template context of each connected Bitcoin network."""
    for account in select_accounts([vault]):
        network, problem = account.network, bitcoin.read_state(account).problem
        filters = AddressFilterForm(query, prefix=network)
        found = _find_bitcoin(account, filters.cleaned_data) if filters.is_valid() else []
        page, next_query = found[:PAGE_SIZE], query.copy()
        next_query[f"{network}-below"] = str(page and page[-1].index)
        yield {
            "name": NETWORK_NAMES[network],
            "scan": serialize_total(account),
            "filters": filters,
            "rows": [(each, each.balance and format_coins(network, each.balance)) for each in page],
            "older": next_query.urlencode() if found[PAGE_SIZE:] else "",
            "kind": f"{network if network in ADDRESS_TYPES else 'btc-test'}/p2wpkh",
            "problem": problem,
            "acts": list(_list_actions(viewer, vault, is_stopped=bool(problem), network=network)),
        }


def _find_bitcoin(account: BitcoinAccount, values: dict[str, Any]) -> list[Any]:
    coins = select_unspent(account).filter(address=OuterRef("pk")).values("address")
    rows = bitcoin.select_receiving(account).filter(index__lt=values["below"] or HARDENED).order_by("-index")
    rows = rows.annotate(balance=Subquery(coins.annotate(total=Sum("amount")).values("total")))
    if text := values["find"]:
        return list(
            rows.filter(match_bitcoin_address(text) | Q(index__in=[parse_index(text)]))[: PAGE_SIZE + 1]
        )
    return list(rows.filter(~Q(external_id="") | Q(balance__gt=0))[: PAGE_SIZE + 1])


def _find(vault: Vault, values: dict[str, Any]) -> list[WatchedAddress]:
    """Return one more address than a page has. An index that is not watched gives an unsaved row."""
    rows = WatchedAddress.objects.filter(vault=vault, index__lt=values["below"] or HARDENED).order_by(
        "-index"
    )
    balances, text = ListedBalances(vault).select().filter(address=OuterRef("pk")), values["find"]
    if values["unexplained"]:
        rows = rows.filter(Exists(balances.exclude(unexplained=0)))
    if not text:
        return list(rows.filter(~Q(external_id="") | Exists(balances))[: PAGE_SIZE + 1])
    address = parse_evm_address(text).lower()
    rows = rows.filter(Q(external_id=text) | contains_text("label", text) | Q(address=address))
    if (index := parse_index(text)) is None:
        return list(rows[: PAGE_SIZE + 1])
    sender = accounts.sender_at(vault, index)
    exact = accounts.find_watched(vault, sender.address) or accounts.as_watched(vault, sender)
    return [*([] if values["below"] else [exact]), *rows.exclude(index=index)[: PAGE_SIZE + 1]]


def _describe_balance(row: AddressBalance) -> dict[str, str]:
    return {
        "id": str(row.pk),
        "amount": f"{shorten(max(0, row.balance), row.decimals)} {row.asset or 'coins'}",
        "exact": format_decimal(max(0, row.balance), row.decimals),
        "chain": chain_name(evm_chain(row.chain_id)),
        "unexplained": format_signed(row.unexplained, row.decimals) if row.unexplained else "",
        "obstacle": find_obstacle(row) if row.unexplained else "",
    }


def _list_actions(
    viewer: Viewer, vault: Vault, *, is_stopped: bool, network: str = ""
) -> Iterator[ActionLink]:
    may_act, is_scanned = vault.organisation_id in viewer.works_in, bool(network or followed_chains())
    for label, name, is_offered, quiet in (
        ("Allocate an address", "new_address", may_act and not is_stopped, False),
        ("Sweep addresses", "sweep", may_act and is_scanned and not network, False),
        (
            "State the first free index",
            "first_free_index",
            vault.organisation_id in viewer.administers,
            not is_stopped,
        ),
        ("Rescan", "rescan", may_act and is_scanned, True),
    ):
        if is_offered:
            url = reverse(f"desk:{name}", args=[vault.pk])
            yield ActionLink(label, f"{url}?network={network}" if network else url, quiet)
