"""The page of what is open after a restore of the database, and the form for a held transfer."""

from django import forms
from django.db.models import Q
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import (
    as_form_errors,
    check_recent_login,
    form_view,
    get_or_404,
    require_member,
)
from quorate.console.payments.fee_bump_forms import prepare_replacement
from quorate.console.payments.transfer_details import describe_transfers
from quorate.console.payments.transfer_pages import get_transfer_or_404
from quorate.console.permissions import get_viewer
from quorate.networks.reader import list_readers
from quorate.payments.drivers import get_driver
from quorate.payments.models import RestartWait
from quorate.restore import ending, progress, rebuild
from quorate.restore.held import can_be_released
from vaults import policies
from vaults.errors import wrong_state
from vaults.models import Vault

_SHOWN_ROWS = 50


class EndForm(forms.Form):
    reason = forms.CharField(
        label="How have you checked the payments?",
        help_text="For example, against a block explorer and your own records. The audit log keeps this.",
        max_length=ending.MAX_REASON,
    )


class HeldTransferForm(forms.Form):
    decision = forms.ChoiceField(
        label="Decision",
        choices=(
            ("resume", "Resume it: it should still be paid, so ask the holders again"),
            ("cancel", "Cancel it: it was cancelled or refunded after the backup"),
        ),
        widget=forms.RadioSelect,
    )


@form_view
def restore_page(request: HttpRequest, vault_id: str) -> HttpResponse:
    vault = get_or_404(Vault.objects.all(), vault_id, "vault")
    ctx = require_member(
        request,
        vault.organisation_id,
        "" if request.method == "POST" else "mpc_key_group.read",
        vault_id=vault.pk,
    )
    restore, form = vault.restores.order_by("pk").last(), EndForm(ctx.post_data)
    is_open = restore is not None and restore.ended_at is None
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            if restore is None or not is_open:
                raise wrong_state("The vault is not in the state Restored.")
            ending.end_by_hand(actor=ctx.actor, restore=restore, reason=form.cleaned_data["reason"])
            return HttpResponseRedirect(request.path)
    wait = RestartWait.objects.filter(vault=vault).first()
    asking = restore if is_open else wait
    readers = list_readers()
    transfers = [each.select_unmined(vault).filter(Q() if is_open else Q(held=True)) for each in readers]
    deposits = (
        each.deposits.filter(each.lacks_transfer, vault=vault).order_by("mined_at") for each in readers
    )
    return ctx.render_form(
        form,
        "restore",
        title="After the restart" if wait else "After the restore",
        vault=vault,
        restore=restore,
        is_open=is_open,
        quorums=progress.load_answers([asking])[0].quorums if asking else (),
        reported=rebuild.select_reported(vault).count(),
        transfer_count=sum(each.count() for each in transfers),
        lines=describe_transfers(
            [row for each in transfers for row in each[:_SHOWN_ROWS]], policies.current_policy(vault).book
        ),
        deposits=[row for each in deposits for row in each[:_SHOWN_ROWS]],
        is_allocation_stopped=any(state.problem for each in readers for state in each.read_allocation(vault)),
        wait=wait,
        can_end=ctx.viewer.may_administer(vault),
        button="End the state",
        needs_recent=True,
    )


@form_view
def decide_held(request: HttpRequest, transfer_id: str) -> HttpResponse:
    transfer = get_transfer_or_404(get_viewer(request), transfer_id)  # type: ignore[arg-type]
    ctx = require_member(
        request, transfer.organisation_id, "mpc_key_group.create", vault_id=transfer.vault_id
    )
    form, page = HeldTransferForm(ctx.post_data), reverse("admin:transfer", args=[transfer.pk])
    if form.is_valid():
        with as_form_errors(form):
            if not transfer.held:
                raise wrong_state("The transfer is not held.")
            if form.cleaned_data["decision"] == "cancel":
                prepare_replacement(transfer, cancels=True)(actor=ctx.actor)
            elif can_be_released(transfer):
                get_driver(transfer).release([transfer], ctx.actor, transfer.description, None)
            else:
                raise wrong_state(
                    "The transfer's cancellation was signed, or its payment was submitted again, so it can "
                    "only be cancelled."
                )
            return HttpResponseRedirect(page)
    (line,) = describe_transfers([transfer], policies.current_policy(transfer.vault).book)
    own_id = f", with the external id {transfer.external_id}" if transfer.external_id else ""
    return ctx.render_form(
        form,
        title="Resume or cancel a held transfer",
        lead=f"Look the transfer up in your own records first. It keeps its {transfer.conflict_key[0]}, so "
        "it pays at most once.",
        about=f"{line.title} to {line.name or line.recipient} on {line.chain}{own_id}.",
        caution=transfer.state_reason,
        button="Confirm",
        back=page,
    )
