"""Search, filters and pagination for the list of requests that the viewer may see."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from django import forms
from django.db import connection
from django.db.models import Q, QuerySet
from django.http import QueryDict

from quorate.dashboard.display.labels import TYPE_LABELS
from quorate.dashboard.forms.date_range import DateRangeForm
from quorate.dashboard.models import SearchTerm
from quorate.dashboard.payments.payment_status import prefetch_transfers
from quorate.dashboard.permissions import Viewer
from quorate.dashboard.search import index
from quorate.dashboard.search.query import term_conditions
from quorate.dashboard.selectors import newest_first
from tss import selectors
from tss.models import OPEN_STATES, State, TssRequest
from vaults.models import Vault
from wire.typed_input import normalize_text, remove_invisible

PAGE_SIZE = 50
_STATUS_FILTERS = {
    "open": ("Open", tuple(OPEN_STATES)),
    "done": ("Succeeded or signed", (State.SUCCEEDED,)),
    "failed": ("Failed", (State.FAILED,)),
    "ended": (
        "Ended without effect",
        (State.REJECTED, State.EXPIRED, State.CANCELLED, State.UNSATISFIABLE),
    ),
}
# Matches the start of a request id or digest.
_ID_PREFIX = re.compile(r"[0-9a-f]{6,64}")
_ID_LENGTH = 32
# The index of the notes' substrings needs three characters.
_MIN_SUBSTRING_LENGTH = 3
# Each word is a subquery. A longer text is searched only as a part of a note, or as a digest.
_MAX_WORDS = 12


class RequestFilterForm(DateRangeForm):
    """The filters of the request list. An empty field matches everything. `stands` is the status filter."""

    text = forms.CharField(
        label="Recipient, address, transaction hash, amount or note",
        help_text="For example “Acme 1,250 USDC”. A request id or digest works too.",
        required=False,
        max_length=300,
        widget=forms.SearchInput,
    )
    stands = forms.ChoiceField(
        label="State",
        required=False,
        choices=[("", "Any"), *((key, label) for key, (label, _) in _STATUS_FILTERS.items())],
    )
    type = forms.ChoiceField(label="Type", required=False, choices=[("", "Any"), *TYPE_LABELS.items()])
    vault = forms.ModelChoiceField(
        label="Vault", required=False, queryset=Vault.objects.none(), empty_label="Any"
    )
    field_order = ("text", "stands", "type", "vault")

    def __init__(self, query: QueryDict, viewer: Viewer) -> None:
        super().__init__(query)
        vaults = viewer.filter_visible(Vault.objects.order_by("name"), "organisation")
        self.fields["vault"].queryset = vaults  # type: ignore[attr-defined]

    def clean_text(self) -> str:
        return normalize_text(" ".join(remove_invisible(self.cleaned_data["text"]).split()))


@dataclass(frozen=True)
class RequestSearchPage:
    """One page of results.

    `next` is the id after which the next page starts, or "" on the last page. `may_be_incomplete` is true if
    the text was searched in an index that lacks some of the viewer's requests.
    """

    filters: RequestFilterForm
    rows: list[TssRequest]
    next: str
    may_be_incomplete: bool = False


def search_requests(viewer: Viewer, query: QueryDict) -> RequestSearchPage:
    """Return the page of requests that matches the query string, newest first."""
    filters = RequestFilterForm(query, viewer)
    rows = viewer.filter_visible(TssRequest.objects.select_related("vault", "target_group"), "organisation")
    if not filters.is_valid():
        return RequestSearchPage(filters, [], "")
    rows = _apply_filters(rows, filters)
    # The cursor may name a request of any organisation, because only its position in the order is used.
    if last := TssRequest.objects.filter(pk=query.get("after", "").replace("\0", "")).first():
        older = Q(pk__lt=last.pk)
        rows = rows.filter(
            older
            if viewer.is_superuser
            else Q(created_at__lt=last.created_at) | older & Q(created_at=last.created_at)
        )
    if text := filters.cleaned_data["text"]:
        # Each way to match has its own index, which one query with OR could not use.
        matches = (newest_first(viewer, each).values_list("pk", flat=True) for each in _matches(rows, text))
        rows = rows.filter(pk__in={key for keys in matches for key in keys[: PAGE_SIZE + 1]})
    page_rows = list(newest_first(viewer, rows).prefetch_related(prefetch_transfers())[: PAGE_SIZE + 1])
    return RequestSearchPage(
        filters,
        page_rows[:PAGE_SIZE],
        page_rows[PAGE_SIZE - 1].id if len(page_rows) > PAGE_SIZE else "",
        may_be_incomplete=bool(text) and not index.is_up_to_date(_visible_events(viewer)),
    )


def _visible_events(viewer: Viewer) -> Q:
    return Q() if viewer.is_superuser else Q(organisation_id__in=[str(key) for key in viewer.organisations])


def _apply_filters(rows: "QuerySet[TssRequest]", filters: RequestFilterForm) -> "QuerySet[TssRequest]":
    values = filters.cleaned_data
    if values["stands"]:
        rows = rows.filter(state__in=_STATUS_FILTERS[values["stands"]][1])
    if values["since"]:
        rows = rows.filter(created_at__date__gte=values["since"])
    if values["until"]:
        rows = rows.filter(created_at__date__lte=values["until"])
    return rows.filter(**{name: values[name] for name in ("type", "vault") if values[name]})


def _matches(rows: "QuerySet[TssRequest]", text: str) -> Iterator["QuerySet[TssRequest]"]:
    """Yield the requests that match the text by their terms, by a part of their note, and by id or digest."""
    if 0 < len(conditions := term_conditions(text)) <= _MAX_WORDS:
        yield rows.filter(
            *(Q(pk__in=SearchTerm.objects.filter(each).values("request")) for each in conditions)
        )
    if len(text) >= _MIN_SUBSTRING_LENGTH:
        # On SQLite, the API's filter matches only the start of a note.
        is_sqlite = connection.vendor == "sqlite"
        yield (
            rows.filter(description__icontains=text)
            if is_sqlite
            else selectors.filter_by_description(rows, text)
        )
    # Pages and nodes show a digest in groups, so a pasted digest contains spaces.
    if _ID_PREFIX.fullmatch(prefix := "".join(text.lower().split())):
        matches = Q(digest__startswith=prefix)
        if prefix.isdecimal():
            # Ids are digits, so the primary key finds this range in any collation, without an index for LIKE.
            ids = prefix.ljust(_ID_LENGTH, "0"), prefix.ljust(_ID_LENGTH, "9")
            matches |= Q(pk__range=ids, pk__startswith=prefix)
        yield rows.filter(matches)
