"""The list of an organisation's bulk changes, and the page that follows, cancels and retries one."""

from itertools import groupby
from typing import Any

from django import forms
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.bulk import changes, planning, progress
from quorate.console.actions import ActionLink
from quorate.console.forms.base import as_form_errors, form_view, get_or_404, require_member
from quorate.console.forms.review import require_review
from quorate.dashboard.models import BulkChange, BulkType
from vaults import limits
from vaults.scopes import KEY_CHANGE_SCOPE

_READ_SCOPE = "mpc_key_group.read"


@form_view
def bulk_changes(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """List the bulk changes, newest first, with links to the forms that start one."""
    ctx = require_member(request, organisation_id, _READ_SCOPE, filters_vaults=True)
    rows = progress.select_changes(ctx.organisation.pk, limits.find_visible(ctx.member))
    page = Paginator(rows.order_by("-created_at", "pk"), 50).get_page(request.GET.get("page"))
    create, change = (reverse(f"desk:{x}", args=[organisation_id]) for x in ("new_vaults", "change_vaults"))
    acts = [
        ActionLink(
            BulkType(type).label, create if type == BulkType.CREATE_VAULTS else f"{change}?type={type}"
        )
        for type in planning.PARAMETERS
        if ctx.has_scope(KEY_CHANGE_SCOPE) and not (type == BulkType.CREATE_VAULTS and ctx.member.is_limited)
    ]
    return ctx.render("bulk_changes", title="Bulk changes", page=page, rows=map(_describe, page), acts=acts)


@form_view
def bulk_change(request: HttpRequest, bulk_change_id: str) -> HttpResponse:
    """Show the requests of a bulk change by stage. A POST cancels or retries them."""
    organisation_id = get_or_404(BulkChange.objects.only("organisation"), bulk_change_id).organisation_id
    ctx = require_member(request, organisation_id, _READ_SCOPE, filters_vaults=True)
    visible = limits.find_visible(ctx.member)
    change = get_or_404(progress.select_changes(organisation_id, visible).order_by("pk"), bulk_change_id)
    if ctx.post_data is not None:
        require_member(request, organisation_id, KEY_CHANGE_SCOPE, filters_vaults=True)
    form, items = forms.Form(ctx.post_data), progress.list_items(change.pk, visible)
    is_retry = request.POST.get("act") == "retry"
    require_review(request, form, [each.attempt for each in items])
    if form.is_valid():
        with as_form_errors(form):
            (changes.retry if is_retry else changes.cancel)(actor=ctx.actor, change=change)
            return HttpResponseRedirect(request.path)
    stages = [
        (number, [(each, progress.explain_item(each)) for each in rows])
        for number, rows in groupby(items, lambda each: each.stage)
    ]
    return ctx.render_form(
        form,
        "bulk_change",
        title=str(change),
        stages=stages,
        may_act=ctx.has_scope(KEY_CHANGE_SCOPE),
        **_describe(change),
    )


def _describe(change: Any) -> dict[str, Any]:
    return {"change": change, "state": progress.get_state(change), "failed": progress.count_failed(change)}
