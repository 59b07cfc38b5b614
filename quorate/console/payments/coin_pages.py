"""The list of a vault's coins on a Bitcoin network, and the forms that freeze, merge or send them."""

from collections.abc import Callable
from types import MappingProxyType
from typing import Any

from django import forms
from django.contrib import messages
from django.core.paginator import Paginator
from django.db import transaction
from django.db.models import Q
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from chains.bitcoin.transaction import TxOutput
from mpc.signing import MAX_ITEMS
from quorate.bitcoin import accounts, coins, freezes
from quorate.bitcoin.naming import NETWORK_NAMES, get_coin, list_scripts
from quorate.bitcoin.provider import configured_networks
from quorate.bitcoin.representation import serialize_coin, serialize_total
from quorate.console.forms.base import MemberContext, View, as_form_errors, form_view
from quorate.console.forms.typed_fields import AmountField
from quorate.console.payments.bitcoin_transfer_form import (
    BitcoinPaymentForm,
    BitcoinTransferForm,
    preview_or_pay,
)
from quorate.console.vaults.vault_forms import refuse_signing_form, require_vault_member
from tss.abilities import CREATE_REQUEST_SCOPE
from vaults.errors import ServiceError, wrong_state
from vaults.models import Vault
from wire.signing.bitcoin_request import CONSOLIDATION, SEND_ALL, parse_script, read_fee_rate
from wire.typed_input import PaymentLink

PAGE_SIZE = 50
_FREEZE_SCOPE = "mpc_vault.update"
_STATES = {
    "available": "Available",
    "reserved": "Reserved",
    "frozen": "Frozen",
    "pending": "Awaiting confirmation",
    "other_types": "Needs a PSBT",
}


class CoinFilterForm(forms.Form):
    text = forms.CharField(label="Transaction id or address", required=False, max_length=100)
    state = forms.ChoiceField(label="Status", choices=[("", "All"), *_STATES.items()], required=False)


class FreezeForm(forms.Form):
    reason = forms.CharField(
        help_text="The list of coins and the audit log show it.",
        required=False,
        max_length=freezes.MAX_REASON,
    )


class SendAllForm(BitcoinPaymentForm):
    amount = None  # type: ignore[assignment]
    terms = MappingProxyType({"kind": SEND_ALL})

    def build_payment(self, link: PaymentLink) -> TxOutput:
        if link.amount is not None:
            problem = f"The payment link asks for an amount. To send everything, enter only {link.address}."
            raise forms.ValidationError({"to": problem})
        return TxOutput(0, parse_script(self.network, link.address, "to"))


class ConsolidationForm(BitcoinTransferForm):
    max_fee_rate = AmountField(
        label="Highest fee rate (sat/vB)", help_text="Nothing is requested while the current rate is higher."
    )
    max_coins = forms.IntegerField(
        label="Most coins to merge", min_value=2, max_value=MAX_ITEMS, initial=MAX_ITEMS
    )
    field_order = ("max_fee_rate", "max_coins", "description")

    def clean_max_fee_rate(self) -> int | None:
        return self._parse("max_fee_rate", 3, read_fee_rate)

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if not self.errors:
            if (values["fee_rate"] or 0) > values["max_fee_rate"]:
                raise forms.ValidationError({"fee_rate": "The fee rate must not be above the highest rate."})
            limits = {"max_rate": values["max_fee_rate"], "max_coins": values["max_coins"]}
            self.terms = {"kind": CONSOLIDATION, **limits}
        return values


def _on_network(scope: str) -> Callable[[Callable[[MemberContext, Vault, str], HttpResponse]], View]:
    """Return a decorator for a page of a vault on the network in the query, or else on the first network."""

    def decorate(page: Callable[[MemberContext, Vault, str], HttpResponse]) -> View:
        def view(request: HttpRequest, vault_id: str) -> HttpResponse:
            ctx, vault = require_vault_member(request, vault_id, scope)
            if not (connected := configured_networks()):
                problem = "No Bitcoin network is connected. The operator adds one to BITCOIN_NODES."
                return ctx.render("coins", title=f"Coins of {vault.name}", problem=problem)
            if (network := request.GET.get("network") or connected[0]) not in connected:
                raise Http404("network")
            return page(ctx, vault, network)

        return form_view(view)

    return decorate


def _link_list(vault: Vault, network: str, **query: str) -> str:
    return reverse("desk:coins", args=[vault.pk], query={"network": network, **query})


@_on_network("mpc_vault.read")
def list_coins(ctx: MemberContext, vault: Vault, network: str) -> HttpResponse:
    filters = CoinFilterForm(ctx.request.GET)
    try:
        account = accounts.get_account(vault, network)
        reserved = coins.load_reservations(account)
        rows = coins.select_described(account, reserved).order_by("-amount", "pk")
        rows = rows.filter(_match(**filters.cleaned_data)) if filters.is_valid() else rows.none()
        page = Paginator(rows, PAGE_SIZE).get_page(ctx.request.GET.get("page"))
        lines = [(serialize_coin(each, reserved), _STATES[each.state]) for each in page]
        context: dict[str, Any] = {"total": serialize_total(account), "page": page, "lines": lines}
    except ServiceError as error:
        context = {"problem": error.message}
    return ctx.render(
        "coins",
        title=f"Coins of {vault.name}",
        vault=vault,
        network=network,
        networks={each: NETWORK_NAMES[each] for each in configured_networks()},
        symbol=get_coin(network).symbol,
        filters=filters,
        may_pay=ctx.has_scope(CREATE_REQUEST_SCOPE),
        may_freeze=ctx.has_scope(_FREEZE_SCOPE),
        **context,
    )


def _match(text: str, state: str) -> Q:
    key = text.lower()
    is_named = Q(outpoint=key) | Q(outpoint__startswith=f"{key}:") | Q(address__script__in=list_scripts(text))
    return (is_named if text else Q()) & (Q(state=state) if state else Q())


@_on_network(_FREEZE_SCOPE)
def freeze(ctx: MemberContext, vault: Vault, network: str) -> HttpResponse:
    form, outpoint = FreezeForm(ctx.post_data), ctx.request.GET.get("coin", "")
    if form.is_valid():
        with as_form_errors(form):
            account = accounts.get_account(vault, network)
            reason = form.cleaned_data["reason"]
            with transaction.atomic():
                first = freezes.freeze_coin(ctx.actor, account, outpoint, reason).reason
                if reason not in ("", first):
                    earlier = f"with the reason “{first}”" if first else "without a reason"
                    advice = "To change that, unfreeze it and freeze it again."
                    raise wrong_state(f"The coin is already frozen, {earlier}. {advice}", "reason")
            messages.success(ctx.request, "The coin is frozen.")
            return HttpResponseRedirect(_link_list(vault, network, state="frozen"))
    return ctx.render_form(
        form,
        title="Freeze a coin",
        lead="The coordinator spends a frozen coin in no transfer, and refuses a PSBT that spends it. The"
        " coin stays in the balance.",
        about=outpoint,
        button="Freeze",
        back=_link_list(vault, network),
    )


@_on_network(_FREEZE_SCOPE)
def unfreeze(ctx: MemberContext, vault: Vault, network: str) -> HttpResponse:
    form, outpoint = forms.Form(ctx.post_data), ctx.request.GET.get("coin", "")
    if form.is_valid():
        with as_form_errors(form):
            freezes.unfreeze_coin(ctx.actor, accounts.get_account(vault, network), outpoint)
            messages.success(ctx.request, "The coin is no longer frozen.")
            return HttpResponseRedirect(_link_list(vault, network))
    return ctx.render_form(
        form,
        title="Unfreeze a coin",
        lead="The next payment may spend the coin.",
        about=outpoint,
        button="Unfreeze",
        back=_link_list(vault, network),
    )


@_on_network(CREATE_REQUEST_SCOPE)
def send_all(ctx: MemberContext, vault: Vault, network: str) -> HttpResponse:
    return refuse_signing_form(ctx, vault) or preview_or_pay(
        ctx,
        SendAllForm(ctx.post_data, vault, network),
        f"Send everything from {vault.name}",
        lead=f"Pay all available coins on {NETWORK_NAMES[network]} to one recipient, less the fee. Frozen,"
        f" reserved and unconfirmed coins stay. A transaction has at most {MAX_ITEMS} coins, so this may"
        " create several transfers. The highest fee applies to each.",
        back=_link_list(vault, network),
        networks={},
    )


@_on_network(CREATE_REQUEST_SCOPE)
def consolidate(ctx: MemberContext, vault: Vault, network: str) -> HttpResponse:
    return refuse_signing_form(ctx, vault) or preview_or_pay(
        ctx,
        ConsolidationForm(ctx.post_data, vault, network),
        f"Consolidate coins of {vault.name}",
        lead=f"Merge the smallest coins on {NETWORK_NAMES[network]} into one coin while fees are low, so that"
        " later payments cost less. The vault pays only the fee. The coins are reserved meanwhile.",
        back=_link_list(vault, network),
        networks={},
    )
