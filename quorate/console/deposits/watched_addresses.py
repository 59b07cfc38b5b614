"""The lists of a vault's named and funded addresses on its "Receive" tab, with the state of the scan."""

from collections.abc import Iterator
from functools import partial
from typing import Any

from django import forms
from django.http import QueryDict
from django.urls import reverse

from mpc.xpub import HARDENED
from quorate.console.actions import ActionLink
from quorate.console.payments.payment_history import describe_deposit
from quorate.console.permissions import Viewer
from quorate.networks.descriptions import AddressList, AddressSearch
from quorate.networks.reader import list_vault_readers
from quorate.search.query import parse_identifier
from tss.nodes import key_risk
from vaults.models import Vault

PAGE_SIZE = 20


class AddressFilterForm(forms.Form):
    """The filters of the list. A page has the addresses whose indexes are `below` that of the last page."""

    find = forms.CharField(label="Label, external id, address or index", required=False, max_length=255)
    unexplained = forms.BooleanField(required=False)
    below = forms.IntegerField(required=False, min_value=1, max_value=HARDENED)


def parse_index(text: str) -> int | None:
    """Return the address index in a text, or None if it is none."""
    return int(text) if text.isdecimal() and len(text) <= 10 and int(text) < HARDENED else None


def list_sections(viewer: Viewer, vault: Vault, query: QueryDict) -> Iterator[dict[str, Any]]:
    """Yield the template context of each list. Prefetch `root_keys`."""
    withheld = bool(key_risk.try_release_addresses(vault))
    for reader in list_vault_readers(vault):
        for each in reader.list_addresses(vault, partial(_parse_filters, query, withheld)):
            filters, older = AddressFilterForm(query, prefix=each.network), query.copy()
            if each.rows[PAGE_SIZE:]:
                older[filters.add_prefix("below")] = str(each.rows[PAGE_SIZE - 1][0].index)
            yield {
                **vars(each),
                **each.details,
                "filters": filters,
                "rows": each.rows[:PAGE_SIZE],
                "older": older.urlencode() if each.rows[PAGE_SIZE:] else "",
                "held": [describe_deposit(deposit) for deposit in each.held[:PAGE_SIZE]],
                "may_adjust": viewer.may_administer(vault),
                "acts": list(_list_actions(viewer, vault, each, withheld)),
            }


def _parse_filters(query: QueryDict, withheld: bool, network: str) -> AddressSearch | None:
    if not (filters := AddressFilterForm(query, prefix=network)).is_valid():
        return None
    text, below, unexplained = (filters.cleaned_data[name] for name in ("find", "below", "unexplained"))
    index = None if withheld else parse_index(text)
    return AddressSearch(PAGE_SIZE + 1, below, text, parse_identifier(text), index, unexplained)


def _list_actions(
    viewer: Viewer, vault: Vault, addresses: AddressList, withheld: bool
) -> Iterator[ActionLink]:
    may_act, is_stopped = viewer.may_work_on(vault), bool(addresses.problem)
    is_admin, query = (
        viewer.may_administer(vault),
        addresses.network and f"?network={addresses.network}",
    )
    for label, name, is_offered, quiet in (
        ("Allocate an address", "new_address", may_act and not (is_stopped or withheld), False),
        ("Sweep addresses", "sweep", may_act, False),
        ("State the first free index", "first_free_index", is_admin, not is_stopped),
        ("Rescan", "rescan", may_act, True),
        ("Cancel the rescan", "cancel_rescan", may_act, True),
    ):
        if is_offered and name in addresses.forms:
            yield ActionLink(label, reverse(f"desk:{name}", args=[vault.pk]) + query, quiet)
