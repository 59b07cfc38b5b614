"""The page of a draft of the address book: its changes, its conflicts, and its submission to the vote."""

from typing import Any

from django import forms
from django.contrib import messages
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.address_book import drafts
from quorate.console.address_book.drafts import Draft
from quorate.console.address_book.edits import Conflict, content_id
from quorate.console.address_book.row_notes import RowNotes
from quorate.console.address_book.table_pages import (
    OUTDATED_ROW,
    PAGE_SIZE,
    build_line,
    pending_change_context,
    undo_edit,
)
from quorate.console.address_book.tables import TABLES, Row, Table
from quorate.console.forms.base import MemberContext, as_form_errors, form_view
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.vault_forms import require_vault_member
from tss.models import TssRequest
from tss.services.proposed_tokens import check_proposed_tokens
from vaults.models import Vault

_TEMPLATE = "address_book/draft"
# These are the names of the buttons that change the draft without submitting it.
_DRAFT_ACTIONS = ("undo", "keep", "drop", "discard", "restore", "dismiss")


class DraftForm(RequestForm):
    """The form for submitting a draft. `version` names the draft and the policy that the page showed."""

    version = forms.CharField(widget=forms.HiddenInput)

    def __init__(self, post_data: Any, draft: Draft) -> None:
        self._is_outdated = post_data is not None and post_data.get("version") != draft.version
        if self._is_outdated:
            # The response shows the current draft, so the next submission refers to that.
            post_data = post_data.copy()
            post_data["version"] = draft.version
        super().__init__(post_data, initial={"version": draft.version})

    def clean(self) -> dict[str, Any]:
        if self._is_outdated:
            raise forms.ValidationError(drafts.OUTDATED)
        return self.cleaned_data


@form_view
def review_draft(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Show the member's draft, and submit it after a preview. A vault without a key is changed directly."""
    ctx, vault = require_vault_member(request, vault_id)
    tables_url = reverse("desk:book", args=[vault.id])
    if action := next((name for name in _DRAFT_ACTIONS if name in request.POST), None):
        with drafts.edit_draft(vault, ctx.member) as draft:
            _change_draft(ctx, draft, action, request.POST[action])
        is_empty = not draft.edit_count and not draft.conflict_count
        return HttpResponseRedirect(tables_url if is_empty else request.get_full_path())
    draft, version = drafts.load_draft(vault, ctx.member), request.POST.get("version")
    if draft.record.request_id and version == draft.record.submitted_version and version != draft.version:
        messages.warning(request, "This draft was already submitted, so no second request was created.")
        return HttpResponseRedirect(reverse("admin:request", args=[draft.record.request_id]))
    form, context = DraftForm(ctx.post_data, draft), _page_context(request, vault, draft)
    if not context["has_key"]:
        del form.fields["description"]
    warnings: list[str] = []
    if form.is_valid() and request.POST.get("act") != "change":
        with as_form_errors(form):
            # The form's version ensures that the draft which is submitted below is this draft.
            warnings = check_proposed_tokens(vault, draft.policy_changes())
    if context["has_key"]:

        def create(values: dict[str, Any]) -> TssRequest:
            return drafts.submit_draft(
                vault, ctx.member, version=values["version"], description=values["description"]
            )

        return preview_or_submit(
            ctx, form, create, (_TEMPLATE, "preview"), spares_signed=True, warnings=warnings, **context
        )
    if form.is_valid():
        with as_form_errors(form):
            drafts.apply_draft(vault, ctx.member, version=form.cleaned_data["version"])
            messages.success(request, "The changes are saved. They apply when the vault gets its key.")
            for warning in warnings:
                messages.warning(request, warning)
            return HttpResponseRedirect(tables_url)
    return ctx.render_form(form, _TEMPLATE, button="Save changes", **context)


def _change_draft(ctx: MemberContext, draft: Draft, action: str, value: str) -> None:
    """Carry out one of `_DRAFT_ACTIONS` on a locked draft. `value` identifies what the member saw."""
    conflicts = ((table, each) for table in TABLES for each in draft[table].conflicts)
    conflict = next(((table, each) for table, each in conflicts if content_id(each) == value), None)
    ended = draft.unsuccessful_request
    if action == "undo":
        undo_edit(ctx, draft, value)
    elif action in ("keep", "drop") and conflict:
        table, chosen = conflict
        draft.save(table, draft[table].resolved(chosen, keep_edit=action == "keep"))
    elif action == "discard" and value == draft.version:
        draft.discard()
        messages.success(ctx.request, "Your draft is discarded.")
    elif action == "restore" and ended and value == ended.id:
        draft.restore_submitted()
    elif action == "dismiss" and ended and value == ended.id:
        draft.forget_submitted()
    else:
        messages.warning(ctx.request, OUTDATED_ROW)


def _page_context(request: HttpRequest, vault: Vault, draft: Draft) -> dict[str, Any]:
    # The short tables come first, and overwritten entries come before new ones, so that a large import
    # cannot push them to a late page.
    edits = [
        (table, edit)
        for table in sorted(TABLES, key=lambda table: len(draft[table].edits) > PAGE_SIZE)
        for edit in sorted(draft[table].edits, key=lambda edit: not edit.before)
    ]
    page, notes = Paginator(edits, PAGE_SIZE).get_page(request.GET.get("page")), RowNotes(draft)
    conflicts = [(table, conflict) for table in TABLES for conflict in draft[table].conflicts]
    return {
        "title": f"Your draft for {vault.name}",
        "vault": vault,
        "draft": draft,
        "page": page,
        "sections": [
            (table, [build_line(table, edit, notes) for each, edit in page if each is table])
            for table in TABLES
        ],
        "conflicts": [_describe_conflict(*each) for each in conflicts[:PAGE_SIZE]],
        **pending_change_context(vault),
    }


def _describe_conflict(table: Table, conflict: Conflict) -> dict[str, Any]:
    def describe(row: Row) -> str:
        return ", ".join(filter(None, table.cells(row))) if row else ""

    before, after = conflict.edit
    return {
        "id": content_id(conflict),
        "label": table.label(before or after),
        "before": describe(before),
        "mine": describe(after),
        "current": list(map(describe, conflict.current)),
    }
