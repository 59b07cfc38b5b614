"""The form in which an administrator settles a payment whose outcome is unknown."""

from django import forms
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import as_form_errors, check_recent_login, form_view, require_member
from quorate.console.payments import transfer_details
from quorate.console.payments.transfer_pages import get_transfer_or_404
from quorate.console.permissions import get_viewer
from quorate.evm.transfers.settlement import settle_transfer
from quorate.payments.models import Transfer
from vaults import policies


class SettlementForm(forms.Form):
    outcome = forms.ChoiceField(
        label="Outcome",
        choices=(
            ("paid", "Paid: the recipient has received the amount"),
            ("unpaid", "Not paid: the transaction moved nothing"),
        ),
        widget=forms.RadioSelect,
    )
    note = forms.CharField(
        label="How do you know?",
        help_text="For example, a block explorer or the recipient's statement. The audit log keeps this.",
        max_length=500,
    )


@form_view
def settle(request: HttpRequest, transfer_id: str) -> HttpResponse:
    transfer = get_transfer_or_404(get_viewer(request), transfer_id)  # type: ignore[arg-type]
    if not isinstance(transfer, Transfer):
        raise Http404("transfer")
    ctx = require_member(request, transfer.organisation_id, vault_id=transfer.vault_id)
    form, page = SettlementForm(ctx.post_data), reverse("admin:transfer", args=[transfer.pk])
    if form.is_valid() and check_recent_login(request, form):
        paid, note = form.cleaned_data["outcome"] == "paid", form.cleaned_data["note"]
        with as_form_errors(form):
            settle_transfer(actor=ctx.actor, transfer=transfer, paid=paid, note=note)
            return HttpResponseRedirect(page)
    (line,) = transfer_details.describe_transfers([transfer], policies.current_policy(transfer.vault).book)
    payment = f"{line.title} to {line.name or transfer.recipient} on {line.chain}"
    return ctx.render_form(
        form,
        title="Settle a transfer",
        lead="The RPC providers cannot show whether this payment was made. Look its transaction up "
        "elsewhere, and record what you find. This is possible once its block is final.",
        about=f"{payment}, in transaction {transfer.included_hash}."
        if transfer.needs_settlement
        else f"{payment} needs no settlement. Its status is “{line.status.label}”.",
        caution="This cannot be undone. If you settle a paid transfer as not paid, your backend may pay it "
        "again under another external id.",
        button="Settle the transfer",
        needs_recent=True,
        back=page,
    )
