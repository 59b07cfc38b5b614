"""The forms in which an administrator settles a held deposit, or books an unexplained balance."""

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.shortcuts import get_object_or_404
from django.urls import reverse

from chains.evm_networks import evm_chain, labelled_name
from quorate.console.forms.base import (
    as_form_errors,
    check_recent_login,
    form_view,
    get_or_404,
    require_member,
)
from quorate.console.vaults.vault_forms import require_vault_member
from quorate.deposits.models import AddressBalance, AssetAtAddress, Deposit
from quorate.deposits.representation import format_signed
from quorate.evm.scanning import settlement
from quorate.evm.scanning.selectors import ListedBalances


class DepositSettlementForm(forms.Form):
    version = forms.IntegerField(widget=forms.HiddenInput)
    outcome = forms.ChoiceField(
        label="Outcome",
        choices=(
            ("confirm", "Confirm: the address has received this whole amount"),
            ("void", "Void: this deposit must not be credited"),
        ),
        widget=forms.RadioSelect,
    )
    note = forms.CharField(
        label="How do you know?",
        help_text="For example, the address's balance at another RPC provider. The audit log keeps this.",
        max_length=500,
    )


class AdjustmentForm(forms.Form):
    amount = forms.IntegerField(widget=forms.HiddenInput)
    note = forms.CharField(
        label="What is the cause?",
        help_text="For example, a validator's withdrawal. The audit log and the CSV export keep this.",
        max_length=500,
    )


@form_view
def settle(request: HttpRequest, deposit_id: str) -> HttpResponse:
    deposit = get_or_404(Deposit.objects.select_related("address"), deposit_id, "deposit")
    ctx, page = (
        require_member(request, deposit.organisation_id, vault_id=deposit.vault_id),
        reverse("admin:deposit", args=[deposit.pk]),
    )
    form = DepositSettlementForm(ctx.post_data, initial={"version": deposit.version})
    if form.is_valid() and check_recent_login(request, form):
        arrived = form.cleaned_data.pop("outcome") == "confirm"
        with as_form_errors(form):
            settlement.settle_deposit(actor=ctx.actor, deposit=deposit, arrived=arrived, **form.cleaned_data)
            return HttpResponseRedirect(page)
    return ctx.render_form(
        form,
        title="Settle a deposit",
        lead=deposit.get_hold_reason_display() or "This deposit is not held, so it needs no settlement.",
        about=f"The RPC provider reported {_describe(deposit, deposit.amount)}, in transaction"
        f" {deposit.transaction_hash} of block {deposit.block_number}.",
        caution="This cannot be undone. Your backend credits a confirmed deposit. A block explorer can show "
        "the same false payment, so compare the address's balance before and after the block.",
        button="Settle the deposit",
        needs_recent=True,
        back=page,
    )


@form_view
def adjust(request: HttpRequest, vault_id: str, balance_id: int) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, scope="")
    balance = get_object_or_404(AddressBalance.objects.select_related("address"), vault=vault, pk=balance_id)
    if (listed := ListedBalances(vault)).select().filter(pk=balance.pk).exists():
        listed.rename(balance)
    tab = f"{reverse('admin:vault_receive', args=[vault.pk])}?find={balance.address.checksummed}#watched"
    form = AdjustmentForm(ctx.post_data, initial={"amount": str(balance.unexplained)})
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            settlement.book_adjustment(actor=ctx.actor, balance=balance, **form.cleaned_data)
            return HttpResponseRedirect(tab)
    return ctx.render_form(
        form,
        title="Book an adjustment",
        lead="An adjustment explains a change of a balance that has no transaction. It is not a deposit, so "
        "your backend credits nobody for it.",
        about=f"No deposit or payment explains {_describe(balance, balance.unexplained)}.",
        caution="This cannot be undone. If a customer may have paid this amount, run a rescan first.",
        button="Book the adjustment",
        needs_recent=True,
        back=tab,
    )


def _describe(row: AssetAtAddress, amount: int) -> str:
    customer = f" (external id {row.address.external_id})" if row.address.external_id else ""
    return (
        f"{format_signed(amount, row.decimals)} {row.asset or 'coins'} at {row.address.checksummed}{customer}"
        f" on {labelled_name(evm_chain(row.chain_id))}"
    )
