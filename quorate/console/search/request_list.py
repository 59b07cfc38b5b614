"""Search, filters and pagination for the list of requests that the viewer may see."""

from dataclasses import dataclass

from django import forms
from django.db.models import Q, QuerySet
from django.http import QueryDict

from quorate.console.forms.date_range import DateRangeForm, in_period
from quorate.console.payments.payment_status import prefetch_transfers
from quorate.console.permissions import Viewer
from quorate.console.requests.shown_words import match_shown
from quorate.console.selectors import newest_first
from quorate.search import index
from quorate.search.query import match_requests, normalize_query
from tss.models import OPEN_STATES, STOPPED_STATES, State, TssRequest
from tss.reports.labels import TYPE_LABELS
from vaults.models import Vault

PAGE_SIZE = 50
MAX_SEARCH_LENGTH = 300
_STATUS_FILTERS = {
    "open": ("Open", tuple(OPEN_STATES)),
    "done": ("Succeeded or signed", (State.SUCCEEDED,)),
    "failed": ("Failed", (State.FAILED,)),
    "ended": ("Ended without effect", STOPPED_STATES),
}


class RequestFilterForm(DateRangeForm):
    """The filters of the request list. An empty field matches everything. `stands` is the status filter."""

    text = forms.CharField(
        label="Recipient, address, transaction hash, amount or note",
        help_text="For example “Acme 1,250 USDC”. A request id or digest works too.",
        required=False,
        max_length=MAX_SEARCH_LENGTH,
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
        return normalize_query(self.cleaned_data["text"])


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
        ways = (*match_requests(rows, text), *match_shown(viewer, rows, text, {}))
        matches = (newest_first(viewer, each).values_list("pk", flat=True) for each in ways)
        rows = rows.filter(pk__in={key for keys in matches for key in keys[: PAGE_SIZE + 1]})
    page_rows = list(newest_first(viewer, rows).prefetch_related(*prefetch_transfers())[: PAGE_SIZE + 1])
    return RequestSearchPage(
        filters,
        page_rows[:PAGE_SIZE],
        page_rows[PAGE_SIZE - 1].id if len(page_rows) > PAGE_SIZE else "",
        may_be_incomplete=bool(text) and not is_index_complete(viewer),
    )


def is_index_complete(viewer: Viewer) -> bool:
    """Return whether the search index has all requests that the viewer may see."""
    own_events = Q(organisation_id__in=[str(key) for key in viewer.organisations])
    return index.is_up_to_date(Q() if viewer.is_superuser else own_events)


def _apply_filters(rows: QuerySet[TssRequest], filters: RequestFilterForm) -> QuerySet[TssRequest]:
    values = filters.cleaned_data
    if values["stands"]:
        rows = rows.filter(state__in=_STATUS_FILTERS[values["stands"]][1])
    rows = rows.filter(in_period("created_at", values))
    return rows.filter(**{name: values[name] for name in ("type", "vault") if values[name]})
