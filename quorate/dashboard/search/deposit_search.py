"""The search for deposits, in a vault's Transactions tab and beside the search for requests.

A deposit has no request, so it is not in the index. Its own columns are searched instead.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from django import forms
from django.db.models import Q, QuerySet

from chains.bitcoin.transfers import DECIMALS
from foundation.runtime.trigram_index import contains_text
from quorate.bitcoin.models import BitcoinAccount, BitcoinAddress, BitcoinDeposit
from quorate.bitcoin.naming import list_scripts
from quorate.dashboard.forms.date_range import in_period
from quorate.dashboard.payments.payment_status import AnyDeposit
from quorate.dashboard.permissions import Viewer
from quorate.deposits.evm.selectors import received_by
from quorate.deposits.models import Deposit
from quorate.payments.models import WatchedAddress
from quorate.search.distinct_values import distinct_values
from quorate.search.query import (
    find_named_addresses,
    parse_evm_address,
    parse_evm_hash,
    parse_identifier,
)
from vaults.selectors import parse_id
from wire import typed_input
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook
from wire.user_input import UserInputError

_SHOWN = 10


def search_deposits(viewer: Viewer, filters: forms.Form) -> list[AnyDeposit]:
    """Return the newest deposits that match the request list's text, unless it filters by state or type."""
    values = {name: value for name, value in filters.cleaned_data.items() if value}
    if filters.errors or "text" not in values or values.keys() & {"stands", "type"}:
        return []
    rows = viewer.filter_visible(Deposit.objects.all(), "organisation")
    addresses = viewer.filter_visible(WatchedAddress.objects.all(), "vault__organisation")
    accounts = viewer.filter_visible(BitcoinAccount.objects.all(), "vault__organisation")
    if "vault" in values:
        accounts = accounts.filter(vault=values["vault"])
        rows, addresses = rows.filter(vault=values["vault"]), addresses.filter(vault=values["vault"])
    # The index that has the newest deposits first serves one organisation at a time.
    everyone = distinct_values(Deposit.objects.all(), "organisation_id")
    owners = list(everyone if viewer.is_superuser else viewer.organisations)
    queries: list[QuerySet[Any]] = [
        each.filter(organisation=key) for each in match_deposits(rows, addresses, values) for key in owners
    ]
    queries += match_bitcoin_deposits(list(accounts), values)
    found = {row for query in queries for row in query.order_by("-mined_at", "-id")[:_SHOWN]}
    return sorted(found, key=lambda row: (row.mined_at, row.pk), reverse=True)[:_SHOWN]


def match_deposits(
    rows: "QuerySet[Deposit]",
    addresses: "QuerySet[WatchedAddress]",
    values: Mapping[str, Any],
    book: AddressBook = EMPTY_ADDRESS_BOOK,
) -> list["QuerySet[Deposit]"]:
    """Apply the filters `text`, `since` and `until` to the deposits of these addresses.

    Each way to match gets its own query, because one query with OR could not use their indexes. A name in
    `book` finds the deposits from its address.
    """
    # For a join, the planner may read all addresses before it applies a page's limit.
    rows = rows.filter(in_period("mined_at", values)).prefetch_related("address")
    if "text" not in values:
        return [rows]
    return [rows.filter(condition) for condition in _match_text(values["text"], addresses, book)]


def match_bitcoin_deposits(
    accounts: Sequence[BitcoinAccount], values: Mapping[str, Any]
) -> list["QuerySet[BitcoinDeposit]"]:
    """Return a query for each way in which a deposit of these accounts can match, like `match_deposits`."""
    networks = {each.network for each in accounts}
    rows = BitcoinDeposit.objects.filter(vault__in={each.vault_id for each in accounts}, network__in=networks)
    rows = rows.filter(in_period("mined_at", values)).prefetch_related("address__account")
    if not (text := values.get("text")):
        return [rows]
    addresses = BitcoinAddress.objects.filter(match_bitcoin_address(text), account__in=accounts)
    conditions = [
        received_by(addresses),
        Q(transaction_hash=parse_identifier(text).lower()) | Q(pk__in=[parse_id(text)]),
    ]
    for reading in set(typed_input.amount_readings(re.sub("(?i)( test)? btc$", "", text)).values()):
        with suppress(UserInputError):
            conditions.append(Q(amount=typed_input.parse_amount(reading, DECIMALS)))
    return [*map(rows.filter, conditions)]


def match_bitcoin_address(text: str) -> Q:
    return (
        Q(external_id=text)
        | contains_text("label", text)
        | Q(script__in=list_scripts(parse_identifier(text)))
    )


def _match_text(text: str, addresses: "QuerySet[WatchedAddress]", book: AddressBook) -> Iterator[Q]:
    # A customer's id may look like anything, for example like the address of their wallet.
    yield received_by(addresses.filter(external_id=text))
    if transaction_hash := parse_evm_hash(text):
        yield Q(transaction_hash=transaction_hash)
    elif address := parse_evm_address(text):
        yield received_by(addresses.filter(address=address.lower()))
        yield Q(sender=address)
    else:
        if key := parse_id(text):
            yield Q(pk=key)
        yield received_by(addresses.filter(contains_text("label", text)))
        yield Q(sender__in=find_named_addresses(book, text))
        yield from _match_amount(text)


def _match_amount(text: str) -> Iterator[Q]:
    """Yield a condition for each asset that has such an amount. A symbol is optional, as in "1,250 USDC"."""
    number, _, symbol = (text, "", "") if typed_input.amount_readings(text) else text.rpartition(" ")
    if not (readings := set(typed_input.amount_readings(number).values())):
        return
    for decimals in distinct_values(Deposit.objects.all(), "decimals"):
        for reading in readings:
            with suppress(UserInputError):
                same = Q(decimals=decimals, amount=typed_input.parse_amount(reading, decimals))
                assets = distinct_values(Deposit.objects.filter(same), "asset")
                yield from (same & Q(asset=each) for each in assets if symbol.lower() in ("", each.lower()))
