"""The form that starts a sweep, and the page that shows its progress."""

from typing import Any

from django import forms
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.html import format_html

from chains.amounts import format_decimal
from chains.evm_networks import evm_chain, labelled_name
from quorate.console.forms.base import as_form_errors, form_view, get_or_404
from quorate.console.forms.review import matches_review
from quorate.console.forms.typed_fields import AmountField
from quorate.console.payments.pay_form import first_senders
from quorate.console.requests.sign_forms import PaymentForm
from quorate.console.templatetags.quorate import neutral
from quorate.console.vaults.vault_forms import refuse_signing_form, require_vault_member
from quorate.deposits.models import AddressBalance
from quorate.evm.reader import coin_symbol
from quorate.evm.scanning.selectors import followed_chains
from quorate.evm.sweeps.creation import create_sweep, plan_sweep
from quorate.evm.sweeps.sweep_senders import find_senders, load_holdings, select_holdings, sort_holdings
from quorate.evm.transfers import queue
from quorate.evm.transfers.representation import serialize_sweep
from quorate.payments.models import Sweep, WatchedAddress
from vaults import policies
from vaults.errors import as_api_errors
from vaults.models import Vault
from wire.policy.address_book import NamedToken
from wire.signing.sweep_request import SweepRequest
from wire.signing.transfer_request import COIN_DECIMALS, format_amount, list_assets
from wire.typed_input import parse_amount
from wire.user_input import UserInputError

_OFFERED, _RECENT = 200, 10


class SweepForm(PaymentForm):
    """The terms of a sweep of one asset. The fields have the names of the API's."""

    min_amount = AmountField(
        required=False,
        help_text="If you choose no address, every address from index 100 on with this much is emptied.",
    )
    senders = forms.MultipleChoiceField(
        label="Addresses to empty",
        help_text="The highest balances come first.",
        required=False,
        widget=forms.CheckboxSelectMultiple(attrs={"class": "q-wrap q-senders"}),
        error_messages={"invalid_choice": "A chosen address is no longer in this list."},
    )
    to = forms.ChoiceField(label="Into")
    gas_from = forms.ChoiceField(
        label="Gas address", required=False, help_text="Choose an address that makes no other payments."
    )
    max_gas = AmountField(required=False, help_text="This limits the total of the top-ups and their fees.")
    field_order = ("min_amount", "senders", "to", "gas_from", "max_gas", "description")

    def __init__(self, post_data: Any, vault: Vault, chain_id: int, asset: NamedToken) -> None:
        super().__init__(post_data)
        self._book, self._chain_id, self._asset = policies.current_policy(vault).book, chain_id, asset
        self.coin = coin_symbol(self._book, chain_id)
        self.rows = sort_holdings(select_holdings(vault, chain_id, asset.contract)[:_OFFERED])
        coins = load_holdings((row.address_id for row in self.rows), chain_id, queue.COIN)
        with_gas = {row.address_id for row in coins}
        own = [(each.address, f"Index {each.path[-1]}: {each.address}") for each in first_senders(vault)]
        fields: Any = self.fields
        fields["min_amount"].label = f"Minimum in {asset.symbol}"
        fields["max_gas"].label = f"Maximum gas in {self.coin}"
        fields["senders"].choices = [
            (row.address.checksummed, _label(row, asset, row.address_id in with_gas)) for row in self.rows
        ]
        fields["to"].choices, fields["gas_from"].choices = own, [("", "Send no gas"), *own[1:]]
        if not asset.contract:
            del fields["gas_from"], fields["max_gas"]
        self.add_group_field(vault)

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if not self.errors and not values["senders"] and not values["min_amount"]:
            self.add_error("min_amount", "Enter a minimum, or choose the addresses to empty.")
        for name, decimals in (("min_amount", self._asset.decimals), ("max_gas", COIN_DECIMALS)):
            try:
                if values.get(name):
                    values[name] = format_amount(parse_amount(values[name], decimals), decimals)
            except UserInputError as error:
                self.add_error(name, f"The amount {error}.")
        return values

    def build_order(self) -> SweepRequest:
        """Return the order of a valid form. Raises ServiceError."""
        body = {name: value for name, value in self.cleaned_data.items() if value and name != "token"}
        body |= {"chain_id": self._chain_id, "asset": self._asset.symbol, "external_id": self.one_time_id}
        with as_api_errors():
            return SweepRequest.parse(body, self._book)


def _label(row: AddressBalance, asset: NamedToken, has_gas: bool) -> str:
    address = row.address
    name = neutral(address.label or address.external_id or f"Index {address.index}")
    amount = f"{format_decimal(row.balance, asset.decimals)} {asset.symbol}"
    return format_html(
        '<span>{}{}: {} <span class="q-mono q-quiet">{}</span></span>',
        amount,
        "" if has_gas else " (lacks gas)",
        name,
        address.checksummed,
    )


@form_view
def sweep(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Let the user choose an asset and the terms, review the addresses, and start the sweep."""
    ctx, vault = require_vault_member(request, vault_id)
    if refusal := refuse_signing_form(ctx, vault, needs_ecdsa=True):
        return refusal
    book, action = policies.current_policy(vault).book, request.POST.get("act")
    assets = {
        f"{id}-{each.contract}": (id, each) for id in followed_chains() for each in list_assets(book, id)
    }
    names = {key: f"{each.symbol} on {labelled_name(each.chain)}" for key, (_, each) in assets.items()}
    recent = Sweep.objects.filter(vault=vault).order_by("-created_at")[:_RECENT]
    if (key := request.GET.get("asset")) is None:
        return ctx.render("sweep", title="Sweep addresses", vault=vault, assets=names, recent=recent)
    if key not in assets:
        raise Http404("asset")
    chain_id, asset = assets[key]
    form, title = SweepForm(ctx.post_data, vault, chain_id, asset), f"Sweep {names[key]}"
    if not form.rows:
        return ctx.render("sweep", title=title, vault=vault, assets=names, recent=recent, is_empty=True)
    if form.is_valid() and action != "change":
        with as_form_errors(form):
            plan = plan_sweep(vault, form.build_order(), ctx.actor, find_senders)
            indexes = [each.path[-1] for each in plan.senders]
            ids = WatchedAddress.objects.filter(vault=vault, index__in=indexes).values_list("pk", flat=True)
            held = load_holdings(ids, chain_id, asset.contract, max(1, plan.order.min_amount))
            balances = sorted((row.address.index, row.balance) for row in held)
            is_reviewed = matches_review(request, form, (sorted(indexes), balances))
            if (action == "send" and is_reviewed) or plan.exists:
                started = create_sweep(plan, ctx.actor)
                return HttpResponseRedirect(reverse("desk:sweep_progress", args=[vault.pk, started.pk]))
            return ctx.render(
                "sweep_review",
                status=400 if action == "send" else 200,
                is_changed=action == "send",
                title=title,
                form=form,
                rows=[(row.address, format_decimal(row.balance, asset.decimals)) for row in held],
                total=format_decimal(sum(row.balance for row in held), asset.decimals),
                plan=plan,
            )
    return ctx.render_form(form, title=title, button="Review", back=request.path)


@form_view
def sweep_progress(request: HttpRequest, vault_id: str, sweep_id: str) -> HttpResponse:
    """Show what a sweep has done with each of its addresses."""
    ctx, vault = require_vault_member(request, vault_id, "mpc_key_group.read")
    row = get_or_404(Sweep.objects.filter(vault=vault), sweep_id, "sweep")
    shown = serialize_sweep(row)
    indexes = [each["address_index"] for each in shown["senders"]]
    watched = {each.index: each for each in WatchedAddress.objects.filter(vault=vault, index__in=indexes)}
    return ctx.render(
        "sweep_progress",
        title=f"Sweep of {row.asset} on {labelled_name(evm_chain(row.chain_id))}",
        vault=vault,
        sweep=shown,
        rows=[(each, watched.get(each["address_index"])) for each in shown["senders"]],
        coin=coin_symbol(policies.current_policy(vault).book, row.chain_id),
    )
