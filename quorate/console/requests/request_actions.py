"""The preview-then-submit flow of forms that create a request, and the views that act on a request."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from chains.decoders.effects import PaymentEffect
from quorate.console import selectors
from quorate.console.forms.base import (
    MemberContext,
    add_service_error,
    as_form_errors,
    form_view,
    require_member,
)
from quorate.console.forms.review import FEE_MARGIN_PERCENT, matches_review
from quorate.console.forms.typed_fields import NoteField
from quorate.console.payments import transfer_details
from quorate.console.permissions import get_viewer
from quorate.console.requests import request_page
from quorate.console.templatetags.quorate import plain
from quorate.console.vaults.signing_groups import explain_new_signing_group
from quorate.console.views import get_request_or_404
from tss import services
from tss.abilities import CREATE_REQUEST_SCOPE
from tss.models import MAX_COMMENT, RequestType, TssRequest
from tss.reports import labels, summaries
from tss.reports.advice_table import Retry
from tss.reports.explanation import explain_request
from tss.reports.review_flags import describe_consequences
from tss.services.comments import add_comment
from tss.services.reminders import remind_holders
from tss.services.resubmit import check_resubmitted_tokens, find_repetition
from vaults.errors import ServiceError
from vaults.scopes import COMMENT_SCOPE
from wire.summaries.effects import is_fee


class RequestForm(forms.Form):
    """The base form for creating a request, with the note that approvers see."""

    description = NoteField(
        label="Note for approvers",
        help_text="Approvers see this note marked as unverified.",
        required=False,
        max_length=1000,
        widget=forms.Textarea(attrs={"rows": 2}),
    )

    def check_submission(self) -> bool:
        """Return False if the user must first confirm something in the preview. Raises ServiceError.

        This runs at the start of the transaction that creates the request.
        """
        return True

    def list_terms(self) -> object:
        """Return what the preview shows of the form itself, if that can change before the submission."""
        return ()


def preview_or_submit(
    ctx: MemberContext,
    form: forms.Form,
    create: Callable[[dict[str, Any]], TssRequest],
    templates: tuple[str, str] = ("form", "preview"),
    terms: object = (),
    **context: Any,
) -> HttpResponse:
    """Handle a form that creates a request: first show a preview, and submit it on a second button press.

    `create` creates the request from the form's cleaned data. It runs inside a transaction, which is rolled
    back for the preview. `templates` names the pages of the form and of the preview.

    A submission that would create anything other than its preview gets a new preview. `terms` is what the
    preview promises beyond the request's summary, and is read after `create` has run.
    """
    form_template, preview_template = templates
    action = ctx.request.POST.get("act")
    if ctx.post_data is None or not form.is_valid() or action == "change":
        return ctx.render_form(form, form_template, button="Review", **context)
    try:
        with transaction.atomic():
            is_confirmed = not isinstance(form, RequestForm) or form.check_submission()
            request = create(form.cleaned_data)
            preview = _preview_context(ctx, request)
            own_terms = form.list_terms() if isinstance(form, RequestForm) else ()
            shown, fee = _list_terms(preview)
            is_reviewed = matches_review(ctx.request, form, (shown, terms, own_terms), fee)
            if action == "send" and is_confirmed and is_reviewed:
                return HttpResponseRedirect(reverse("admin:request", args=[request.id]))
            # All checks have run by now. The rollback ensures that no approver is asked yet.
            transaction.set_rollback(True)
    except ServiceError as error:
        add_service_error(form, error)
        return ctx.render_form(form, form_template, button="Review", **context)
    if action == "send":
        preview |= {"status": 400, "is_unconfirmed": not is_confirmed, "is_changed": not is_reviewed}
    return ctx.render(preview_template, form=form, **preview, **context)


def redirect_to_earlier(ctx: MemberContext, earlier: TssRequest) -> HttpResponse:
    """Respond to a repeated submission with the request that the first one created."""
    messages.warning(ctx.request, "This payment was already submitted, so no second request was created.")
    return HttpResponseRedirect(reverse("admin:request", args=[earlier.id]))


def _preview_context(ctx: MemberContext, new_request: TssRequest) -> dict[str, Any]:
    """Return the preview's template context. It must be read before the request's rows are rolled back."""
    request = selectors.find_request(ctx.viewer, new_request.id)
    assert request is not None  # noqa: S101 - it was just created in the member's organisation
    summary = summaries.summarize_request(request)
    transfers = transfer_details.load_request_transfers(request)
    is_batch = transfers is not None and len(transfers.lines) > 1
    return {
        **(_sign_context(request, is_batch=is_batch) if request.type == RequestType.SIGN else {}),
        "asked": request,
        "signing_changes": list(explain_new_signing_group(request)),
        "consequences": [each for each in describe_consequences(request) if each not in summary.cautions],
        "heading": labels.request_title(request),
        "meaning": summary,
        "members": request_page.named_members(request, summary),
        "meters": request_page.vote_meters(ctx.viewer, request),
        "expires_at": request.expires_at,
        "transfers": transfers,
        "fee_margin": FEE_MARGIN_PERCENT,
    }


def _list_terms(preview: dict[str, Any]) -> tuple[object, int]:
    """Return what a preview promises, and its fees.

    Each submission has new ids and times, and may get other nonces and coins, so these are left out.
    """
    request, meaning = preview["asked"], preview["meaning"]
    votes = [(each.need, [(x.node_id, x.counts) for x in each.ballots]) for each in preview["meters"]]
    common = request.description, votes, meaning.members, meaning.changes, preview["consequences"]
    if request.type != RequestType.SIGN:
        return (common, labels.replace_ids_with_names(meaning.sentence, request)), 0
    effects = [effect for payload in meaning.intent.decoded_payloads for effect in payload.effects]
    fee = sum(each.amount for each in effects if isinstance(each, PaymentEffect) and is_fee(each))
    return (common, sorted(repr(each) for each in effects if not is_fee(each))), fee


def _sign_context(request: TssRequest, *, is_batch: bool) -> dict[str, Any]:
    """Return the summary that approvers see. A table shows a batch's rows, so only their warnings remain."""
    summary = summaries.load_approval_summary(request)
    if not is_batch:
        return {"summary": summary}
    totals, *rows = summary.sections
    return {
        "summary": replace(summary, sections=(totals,)),
        "row_warnings": [
            f"Payment {row.heading}, {fact.label.lower()} {fact.address}: {fact.warning}."
            for row in rows
            for fact in row.facts
            if fact.warning
        ],
    }


_comment_field = partial(
    NoteField,
    help_text="Members read this in the timeline and the audit log, and webhooks receive it. Nodes do not.",
    max_length=MAX_COMMENT,
    widget=forms.Textarea(attrs={"rows": 3}),
)


class CancelForm(forms.Form):
    reason = _comment_field(label="Reason (optional)", required=False)


class CommentForm(forms.Form):
    text = _comment_field(label="Comment")


_FORMS = {"cancel": CancelForm, "comment": CommentForm}
# Each service gets the fields of the action's form.
_ACTIONS: dict[str, tuple[str, str, Callable[..., object]]] = {
    "cancel": (
        "Cancel this request",
        "The request ends. Its approvals become void, and it can no longer be approved. Cancelling does not "
        "undo an attempt that has already run.",
        lambda reason, **arguments: services.cancel_request(comment=reason, **arguments),
    ),
    "retry": (
        "Retry",
        "The existing approvals stay valid. Nodes that have refused or failed are left out if other holders "
        "can take their place.",
        services.retry_request,
    ),
    "again": (
        "Request again",
        "This creates a new request with the same content. It needs new approvals.",
        services.resubmit_request,
    ),
    "comment": ("Add a comment", "A comment cannot be changed or deleted.", add_comment),
    "remind": (
        "Remind the holders",
        "The holders who have not voted get a reminder. They can be reminded of a request once an hour.",
        remind_holders,
    ),
}


def _warn_of_retry(request: TssRequest) -> str:
    """Return a warning if a retry cannot help, or can help only after somebody has acted, or else ""."""
    explanation = explain_request(request)
    if (retry := explanation["retry"]) is None or retry["helps"] == Retry.NOW:
        return ""
    counts = retry["helps"] == Retry.AFTER_FIX and not retry["same_ceremony"]
    left = f" Attempts left: {retry['attempts_left']}." if counts else ""
    return plain(explanation["next"] + left)


def _make_action_view(name: str) -> Callable[..., HttpResponse]:
    """Build the view that confirms and then performs one of `_ACTIONS` on an existing request."""
    title, lead, service = _ACTIONS[name]

    @form_view
    def view(request: HttpRequest, request_id: str) -> HttpResponse:
        viewer = get_viewer(request)
        row = get_request_or_404(viewer, request_id)  # type: ignore[arg-type]
        scope = COMMENT_SCOPE if name == "comment" else CREATE_REQUEST_SCOPE
        ctx = require_member(request, row.organisation_id, scope, vault_id=row.vault_id)
        form = _FORMS.get(name, forms.Form)(ctx.post_data)
        if form.is_valid():
            with as_form_errors(form):
                warnings = check_resubmitted_tokens(row) if name == "again" else []
                if name == "again" and find_repetition(row):
                    warnings = ["This was already requested again, so no further request was created."]
                result = service(actor=ctx.actor, request=row, **form.cleaned_data)
                changed = result if isinstance(result, TssRequest) else row
                if name == "remind":
                    messages.success(request, "The holders who have not voted are being reminded.")
                for warning in warnings:
                    messages.warning(request, warning)
                return HttpResponseRedirect(reverse("admin:request", args=[changed.id]))
        summary = summaries.summary_sentence(row)
        back = reverse("admin:request", args=[row.id])
        return ctx.render_form(
            form,
            title=title,
            lead=lead,
            about=labels.replace_ids_with_names(summary, row),
            caution=_warn_of_retry(row) if name == "retry" else "",
            button=title,
            back=back,
        )

    return view


cancel, retry, resubmit, comment, remind = map(_make_action_view, _ACTIONS)
