"""The Django admin's table of TSS requests. It uses the API's terms, and every member may read it."""

from collections.abc import Iterator
from typing import Any

from django.contrib import admin, messages
from django.contrib.admin.options import IncorrectLookupParameters
from django.core.exceptions import PermissionDenied
from django.db.models import Model, Q, QuerySet
from django.http import HttpRequest
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils.html import format_html, format_html_join

from foundation.audit.read_only_admin import ReadOnlyAdmin
from quorate.console import selectors
from quorate.console.bulk.request_links import find_bulk_position
from quorate.console.payments.payment_status import prefetch_transfers, request_status
from quorate.console.permissions import Viewer, get_viewer
from quorate.console.requests import shown_words
from quorate.console.requests.request_page import vote_meters
from quorate.console.requests.request_progress import DONE, STOPPED, Step, number_steps
from quorate.console.search import request_list
from quorate.console.templatetags.quorate import moment, neutral
from quorate.search.query import match_requests, normalize_query
from tss.archive import list_events
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.reports import labels
from tss.representation import compatible_status, tallies_or_empty
from tss.responses import STATUSES, list_states
from vaults.models import Vault

# The statuses of a request that succeeds, in their order.
_LIFECYCLE = tuple(map(compatible_status, (*OPEN_STATES, State.SUCCEEDED)))
# The search words that stand for a type or a status, in lower case, with their lookups.
_SEARCH_TERMS: dict[str, dict[str, Any]] = {
    **{name.lower(): {"type": name} for name in RequestType.values},
    **{name.lower(): {"state__in": list_states([name])} for name in STATUSES},
}
# `_describe_row` reads only these columns. Any other would cost a query for each row.
_DESCRIBED_COLUMNS = ("type", "state", "intent", "policy", "note_details", "replaces", "updated_at")


def _viewer_of(request: HttpRequest) -> Viewer:
    viewer = get_viewer(request)
    if viewer is None:  # The admin site has already refused such users.
        raise PermissionDenied
    return viewer


class _ListedValueFilter(admin.SimpleListFilter):
    """A list filter that refuses a value that it does not offer, and a second value."""

    def __init__(self, request: HttpRequest, *arguments: Any) -> None:
        super().__init__(request, *arguments)
        is_repeated = len(request.GET.getlist(str(self.parameter_name))) > 1
        if is_repeated or self.value() not in (None, *dict(self.lookup_choices)):
            raise IncorrectLookupParameters


class WaitingForMeFilter(_ListedValueFilter):
    title = "approver"
    parameter_name = "waiting"
    template = "admin/toggle_filter.html"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return [("me", "Waiting for me")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        return selectors.filter_awaiting_own_vote(_viewer_of(request), queryset) if self.value() else queryset


class StatusFilter(_ListedValueFilter):
    title = parameter_name = "status"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return [(name, name) for name in STATUSES]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        status = self.value()
        return queryset.filter(state__in=list_states([status])) if status else queryset


class VaultFilter(_ListedValueFilter):
    title = parameter_name = "vault"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        vaults = _viewer_of(request).filter_visible(Vault.objects.all(), "organisation").order_by("name")
        return [(str(pk), neutral(name)) for pk, name in vaults.values_list("pk", "name")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any]:
        return queryset.filter(vault=self.value()) if self.value() else queryset


class ApiValueFilter(admin.ChoicesFieldListFilter):
    """A list filter that offers a column's values as the API writes them, and refuses other values."""

    def queryset(self, request: HttpRequest, queryset: QuerySet[Any]) -> QuerySet[Any] | None:
        if not set(request.GET.getlist(self.lookup_kwarg)) <= dict(self.field.flatchoices).keys():
            raise IncorrectLookupParameters
        return super().queryset(request, queryset)

    def choices(self, changelist: Any) -> Iterator[Any]:
        every, *choices = super().choices(changelist)
        yield every
        for choice, (value, _) in zip(choices, self.field.flatchoices, strict=True):
            yield {**choice, "display": value}


class TssRequestAdmin(ReadOnlyAdmin):
    """The requests that the user may see in the console. Only administrators also get a row's columns."""

    organisation_path = "organisation"
    list_display = ("summary", "api_type", "status", "approvals_so_far", "created")
    list_display_links = None
    list_filter = (
        WaitingForMeFilter,
        StatusFilter,
        ("type", ApiValueFilter),
        ("state", ApiValueFilter),
        VaultFilter,
    )
    list_per_page = 50
    # `get_search_results` does the search. Django shows the field only if this is not empty.
    search_fields = ("type", "state")
    search_help_text = (
        "Type, status, vault, request id, recipient, amount or note, such as “KeyGen Success”. Full "
        f"titles and the statuses of payments are searched in the newest {shown_words.NEWEST} filtered rows."
    )
    change_form_template = "admin/request_row.html"
    # The column is packed. The request's page shows its content.
    exclude = ("archive",)

    def has_view_permission(self, request: HttpRequest, obj: Model | None = None) -> bool:
        viewer = get_viewer(request)
        return viewer is not None and (viewer.is_superuser or bool(viewer.organisations))

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        viewer = _viewer_of(request)
        rows = selectors.prefetch_votes(viewer.filter_visible(TssRequest.objects.all(), "organisation"))
        return selectors.newest_first(viewer, rows.prefetch_related(*prefetch_transfers()))

    def get_search_results(
        self, request: HttpRequest, queryset: QuerySet[Any], search_term: str
    ) -> tuple[QuerySet[Any], bool]:
        """Find the rows that show every word, and those that the console's search finds."""
        if len(search_term) > request_list.MAX_SEARCH_LENGTH:
            messages.error(request, f"Search for at most {request_list.MAX_SEARCH_LENGTH} characters.")
            return queryset.none(), False
        viewer, typed = _viewer_of(request), normalize_query(search_term).split()
        if not typed:
            return queryset, False
        slim = queryset.select_related(None).prefetch_related(None).only(*_DESCRIBED_COLUMNS)
        newest = shown_words.read_newest(slim.prefetch_related(*prefetch_transfers()), _describe_row)
        words = []
        for word in typed:
            if lookup := _SEARCH_TERMS.get(bare := "".join(shown_words.split_words(word))):
                queryset = queryset.filter(Q(**lookup) | shown_words.match_newest(newest, bare))
            else:
                words.append(word)
        if text := " ".join(words):
            if not request_list.is_index_complete(viewer):
                messages.warning(request, "The newest requests are still being added to the search.")
            # Each way to match has its own index, which one query with OR could not use.
            ways = (*match_requests(queryset, text), *shown_words.match_shown(viewer, queryset, text, newest))
            # The rows already have the table's order, so the first matches of each way fill its pages.
            matches = (
                each.values_list("pk", flat=True)[: self.count_reachable_rows(request)] for each in ways
            )
            queryset = queryset.filter(pk__in={key for keys in matches for key in keys})
        return queryset, False

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        changelist, viewer = super().get_changelist_instance(request), _viewer_of(request)
        for row in changelist.result_list:
            row.needs_own_vote = _needs_vote(viewer, row)
        return changelist

    def get_fieldsets(self, request: HttpRequest, obj: Any = None) -> Any:
        viewer = _viewer_of(request)
        if obj is not None and not (viewer.is_superuser or viewer.may_administer(obj)):
            return []
        return [("Database row", {"fields": self.get_fields(request, obj), "classes": ["collapse"]})]

    def render_change_form(
        self, request: HttpRequest, context: dict[str, Any], *arguments: Any, **options: Any
    ) -> Any:
        viewer, row = _viewer_of(request), context["original"]
        groups = {"Source group": row.source_group, "Target group": row.target_group}
        context |= {
            "title": labels.request_title(row),
            "subtitle": "",
            "tss_request": row,
            "status": self.status(row),
            "is_open": row.state in OPEN_STATES,
            "needs_own_vote": _needs_vote(viewer, row),
            "bulk": find_bulk_position(viewer, row),
            "steps": _list_lifecycle(row),
            "groups": [(title, group) for title, group in groups.items() if group],
            "meters": vote_meters(viewer, row),
        }
        return super().render_change_form(request, context, *arguments, **options)

    @admin.display(description="request")
    def summary(self, row: TssRequest) -> str:
        url = reverse("admin:tss_tssrequest_change", args=[row.pk])
        title, vault = labels.request_title(row), neutral(row.vault.name)
        return format_html('<a href="{}">{}</a><small>{} · {}</small>', url, title, vault, row.pk)

    @admin.display(description="type")
    def api_type(self, row: TssRequest) -> str:
        return row.type

    @admin.display(description="status")
    def status(self, row: TssRequest) -> str:
        """Return the API's status in its colour, and the console's words, which are more precise."""
        context = {"state": row.state, "status": compatible_status(row.state), "words": request_status(row)}
        return render_to_string("admin/request_status.html", context)

    @admin.display(description="approvals")
    def approvals_so_far(self, row: Any) -> str:
        """Return the count of each vote that the request must win, and a link if the user must decide."""
        tallies = tallies_or_empty(row)
        counts = format_html_join(
            "",
            "<div>{} of {} {}</div>",
            ((len(x.received), x.vote.needed, x.vote.side if len(tallies) > 1 else "") for x in tallies),
        )
        link = '<a href="{}">Decide</a>' if row.needs_own_vote else ""
        return format_html("{}" + link, counts, reverse("admin:request", args=[row.pk]))

    @admin.display(description="created", ordering="created_at")
    def created(self, row: TssRequest) -> str:
        return moment(row.created_at)


def _describe_row(row: TssRequest) -> str:
    return f"{labels.request_title(row)} {request_status(row).label}"


def _needs_vote(viewer: Viewer, request: TssRequest) -> bool:
    return request.state == State.AWAITING_APPROVAL and bool(selectors.list_own_awaited(viewer, request))


def _list_lifecycle(request: TssRequest) -> list[Step]:
    """Return the statuses that the request has had, with their times, and those that still lie ahead."""
    times, previous = {}, ""
    for event in list_events(request):
        if (status := compatible_status(event.state)) != previous:
            times[status], previous = moment(event.time), status
    current = compatible_status(request.state)
    if request.state in OPEN_STATES:
        steps = number_steps(_LIFECYCLE, _LIFECYCLE.index(current))
        reached = _LIFECYCLE[: _LIFECYCLE.index(current) + 1]
    else:
        reached = (*(status for status in _LIFECYCLE[:-1] if status in times), current)
        steps = [Step(x, DONE if x in _LIFECYCLE else STOPPED) for x in reached]
    return [Step(x.label, x.state, times.get(x.label, "") if x.label in reached else "") for x in steps]
