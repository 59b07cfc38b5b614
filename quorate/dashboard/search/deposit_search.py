"""The search for deposits, in a vault's Transactions tab and beside the search for requests.

A deposit has no request, so it is not in the index. Its own columns are searched instead.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from django import forms
from django.db.models import Q, QuerySet

from chains.addresses import evm_checksum_address
from chains.amounts import MAX_DECIMALS
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.search.query import find_named_addresses, parse_identifier
from quorate.deposits.models import Deposit
from quorate.payments.models import WatchedAddress
from vaults.selectors import parse_id
from wire import typed_input
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook
from wire.user_input import UserInputError

_SHOWN = 10


def search_deposits(viewer: Viewer, filters: forms.Form) -> list[Deposit]:
    """Return the newest deposits that match the request list's text, unless it filters by state or type."""
    values = {name: value for name, value in filters.cleaned_data.items() if value}
    if filters.errors or "text" not in values or values.keys() & {"stands", "type"}:
        return []
    rows = viewer.filter_visible(Deposit.objects.all(), "organisation")
    if "vault" in values:
        rows = rows.filter(vault=values["vault"])
    return list(filter_deposits(rows, values).order_by("-created_at", "-id")[:_SHOWN])


def filter_deposits(
    rows: "QuerySet[Deposit]", values: Mapping[str, Any], book: AddressBook = EMPTY_ADDRESS_BOOK
) -> "QuerySet[Deposit]":
    """Apply the filters `text`, `since` and `until`. A name in `book` finds the deposits from its address."""
    lookups = {"since": "mined_at__date__gte", "until": "mined_at__date__lte"}
    rows = rows.filter(**{lookup: values[name] for name, lookup in lookups.items() if name in values})
    return rows.filter(_match_text(values["text"], book) if "text" in values else Q()).select_related(
        "address"
    )


def _match_text(text: str, book: AddressBook) -> Q:
    identifier = parse_identifier(text).lower()
    if re.fullmatch("0x[0-9a-f]{64}", identifier):
        return Q(transaction_hash=identifier)
    if re.fullmatch("0x[0-9a-f]{40}", identifier):
        # With the ids instead of a join, the database can combine two indexes.
        own = list(WatchedAddress.objects.filter(address=identifier).values_list("pk", flat=True))
        return Q(address__in=own) | Q(sender=evm_checksum_address(bytes.fromhex(identifier[2:])))
    named = find_named_addresses(book, text)
    of_address = Q(address__external_id=text) | Q(address__label__icontains=text)
    return of_address | Q(pk=parse_id(text)) | Q(sender__in=named) | _match_amount(text)


def _match_amount(text: str) -> Q:
    """Return the condition for an amount with an optional symbol, such as "1,250 USDC"."""
    number, _, symbol = (text, "", "") if typed_input.amount_readings(text) else text.rpartition(" ")
    amounts = Q(pk__in=[])
    for reading in typed_input.amount_readings(number).values():
        for decimals in range(MAX_DECIMALS + 1):
            with suppress(UserInputError):
                amounts |= Q(decimals=decimals, amount=typed_input.parse_amount(reading, decimals))
    return amounts & Q(asset__iexact=symbol) if symbol else amounts
