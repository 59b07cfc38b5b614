"""The search for deposits beside the search for requests. They have no request, and are not in the index."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from django import forms
from django.db.models import Q

from foundation.runtime.distinct_values import distinct_values
from quorate.console.forms.date_range import in_period
from quorate.console.payments.payment_history import interpret_status, match_deposit_state
from quorate.console.permissions import Viewer
from quorate.deposits.models import BaseDeposit
from quorate.networks.descriptions import Search
from quorate.networks.reader import list_readers
from quorate.search.query import parse_identifier, split_words

_SHOWN = 10


def search_deposits(viewer: Viewer, filters: forms.Form) -> list[BaseDeposit]:
    """Return the newest deposits that match the request list's text, unless it filters by state or type."""
    values = {name: value for name, value in filters.cleaned_data.items() if value}
    if filters.errors or "text" not in values or values.keys() & {"stands", "type"}:
        return []
    found = {row for each in interpret_status(values) if "text" in each for row in _find(viewer, each)}
    return sorted(found, key=lambda row: (row.mined_at, row.pk), reverse=True)[:_SHOWN]


def _find(viewer: Viewer, values: Mapping[str, Any]) -> Iterator[BaseDeposit]:
    vault, text = values.get("vault"), values["text"]
    for reader in list_readers():
        visible = viewer.match_visible(reader.deposit_model, "vault__organisation")
        everyone = distinct_values(reader.deposits, "organisation_id")
        search = Search(
            vault=vault,
            owner=Q(vault=vault) if vault else visible,
            organisations=everyone if viewer.is_superuser else viewer.organisations,
            text=text,
            identifier=parse_identifier(text),
        )
        words = [replace(search, text=each, identifier=parse_identifier(each)) for each in split_words(text)]
        for query in reader.search(replace(search, words=words))[1]:
            rows = viewer.filter_visible(query, "organisation").filter(in_period("mined_at", values))
            rows = rows.filter(match_deposit_state(reader, values.get("state")))
            yield from rows.order_by("-mined_at", "-id")[:_SHOWN]
