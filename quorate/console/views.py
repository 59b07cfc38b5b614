"""The console's read-only pages. Each handles GET and shows only what the viewer may see."""

from collections.abc import Callable, Mapping
from functools import wraps
from typing import Any

from django.contrib.admin import AdminSite
from django.core.exceptions import PermissionDenied
from django.core.paginator import Paginator
from django.http import Http404, HttpRequest, HttpResponse, JsonResponse
from django.template.loader import render_to_string
from django.template.response import TemplateResponse
from django.urls import reverse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe

from quorate.console import actions, selectors
from quorate.console.display import diagrams
from quorate.console.forms.base import get_or_404
from quorate.console.onboarding.user_checklist import checklist_context
from quorate.console.payments.payment_history import describe_deposit
from quorate.console.permissions import Viewer, get_viewer
from quorate.console.requests import request_page as requests
from quorate.console.search.deposit_search import search_deposits
from quorate.console.search.request_list import search_requests
from tss.models import TssRequest
from tss.reports import labels
from tss.selectors import list_replaced_nodes
from vaults.models import Vault
from vaults.untrusted_text import reveal

_MAX_PAGE = 1000
NODES_PER_PAGE = 100


def console_view(site: AdminSite, view: Callable[..., Any]) -> Callable[..., HttpResponse]:
    """Wrap a console view: pass it the viewer, add the admin site's context, and render Http404 as a page.

    The wrapped view returns either (template, context) or a complete response.
    """

    @wraps(view)
    @require_safe
    @never_cache
    def show(request: HttpRequest, **arguments: str) -> HttpResponse:
        viewer = get_viewer(request)
        if viewer is None:  # `admin_view` has already refused such users.
            raise PermissionDenied
        status = 200
        try:
            result = view(request, viewer, **arguments)
        except Http404 as missing:
            status, result = 404, ("console/not_found.html", {"title": "Not found", "what": str(missing)})
        if not isinstance(result, tuple):
            return result  # type: ignore[no-any-return]
        template, context = result
        return TemplateResponse(request, template, {**site.each_context(request), **context}, status=status)

    return show


TemplateAndContext = tuple[str, dict[str, Any]]


def inbox(request: HttpRequest, viewer: Viewer) -> TemplateAndContext:
    """Show one page of the requests that are waiting for approval."""
    number = request.GET.get("page", "1")
    # Check the length first, because `int` refuses numbers with thousands of digits.
    if not number.isdecimal() or len(number) > 9 or not 1 <= int(number) <= _MAX_PAGE:
        raise Http404("page")
    waiting, more = selectors.inbox(viewer, page=int(number))
    return "console/inbox.html", {
        "title": "Inbox",
        **checklist_context(viewer),
        "waiting": waiting,
        "next": int(number) + 1 if more else None,
        "previous": int(number) - 1,
    }


def request_list(request: HttpRequest, viewer: Viewer) -> TemplateAndContext:
    """Show the searchable list of requests."""
    results, query = search_requests(viewer, request.GET), request.GET.copy()
    query["after"] = results.next
    return "console/requests.html", {
        "title": "Requests",
        "found": results,
        "deposits": []
        if "after" in request.GET
        else list(map(describe_deposit, search_deposits(viewer, results.filters))),
        "older": query.urlencode() if results.next else "",
    }


def request_page(request: HttpRequest, viewer: Viewer, request_id: str) -> TemplateAndContext:
    row = get_request_or_404(viewer, request_id)
    live = reverse("admin:request_live", args=[row.id])
    return "console/request.html", {
        "title": labels.request_title(row),
        "live_url": live,
        **requests.context(viewer, row),
    }


def request_live(request: HttpRequest, viewer: Viewer, request_id: str) -> JsonResponse:
    """Return the current HTML of the changing parts of a request's page, for live.js."""
    row = get_request_or_404(viewer, request_id)
    context = requests.live_context(viewer, row)
    parts = (
        "flags",
        "decide",
        "status",
        "messages",
        "meters",
        "timeline",
        "comments",
        "progress",
        "api_details",
    )
    return live_update_response(request, row.state, context["say"], context, parts)


def book_changes(request: HttpRequest, viewer: Viewer, request_id: str) -> TemplateAndContext:
    """Show one page of all changes that a request makes to the address book."""
    row = get_request_or_404(viewer, request_id)
    return "console/address_book_changes.html", {
        "title": "Address book changes",
        **requests.book_changes_context(row, request.GET.get("page")),
    }


def ceremony(request: HttpRequest, viewer: Viewer, request_id: str) -> TemplateAndContext:
    """Show the progress of each attempt of a request's ceremony."""
    row = get_request_or_404(viewer, request_id)
    return "console/ceremony.html", {
        "title": "Ceremony",
        "live_url": reverse("admin:ceremony_live", args=[row.id]),
        **requests.live_ceremony_context(viewer, row),
    }


def ceremony_live(request: HttpRequest, viewer: Viewer, request_id: str) -> JsonResponse:
    """Return the current HTML of the changing parts of a ceremony page, for live.js."""
    row = get_request_or_404(viewer, request_id)
    context = requests.live_ceremony_context(viewer, row)
    return live_update_response(request, row.state, context["say"], context, ("status", "lanes"))


def live_update_response(
    request: HttpRequest, state: str, announcement: str, context: Mapping[str, Any], parts: tuple[str, ...]
) -> JsonResponse:
    """Render the named template parts into the JSON response that live.js polls.

    `announcement` is the text for screen readers. The response's `open` tells the script whether to keep
    polling.
    """
    html_parts = {
        name: render_to_string(f"console/parts/{name}.html", dict(context), request) for name in parts
    }
    return JsonResponse(
        {"state": state, "open": context["is_live"], "say": reveal(announcement), "parts": html_parts}
    )


def nodes(request: HttpRequest, viewer: Viewer) -> TemplateAndContext:
    node_items = selectors.list_nodes(viewer)
    max_groups = max((item.groups for item in node_items), default=0)
    return "console/nodes.html", {
        "title": "Nodes",
        "lines": Paginator(node_items, NODES_PER_PAGE).get_page(request.GET.get("page")),
        "most": max_groups,
        "replaced": set[str]().union(
            *map(list_replaced_nodes, {x.node.organisation_id for x in node_items} - {None})
        ),
        "acts": actions.new_node_actions(viewer),
        "administers": viewer.administers,
        "works_in": viewer.works_in,
    }


def states(request: HttpRequest, viewer: Viewer) -> TemplateAndContext:
    """Show the diagram of the request states."""
    return "console/states.html", {"title": "Request states", "machine": diagrams.state_machine()}


def get_request_or_404(viewer: Viewer, request_id: str) -> TssRequest:
    """Return the request with this id. Raises Http404 if it does not exist or the viewer may not see it."""
    row = selectors.find_request(viewer, request_id)
    if row is None:
        raise Http404("request")
    return row


def get_vault_or_404(viewer: Viewer, vault_id: str) -> Vault:
    """Return the vault with this id. Raises Http404 if it does not exist or the viewer may not see it."""
    rows = Vault.objects.select_related("organisation").prefetch_related("root_keys")
    return get_or_404(viewer.filter_visible(rows, "organisation"), vault_id, "vault")
