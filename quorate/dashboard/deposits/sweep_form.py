"""The form that moves one asset from several of a vault's addresses into one, with a transfer for each."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from django import forms
from django.db.models.functions import Length
from django.http import Http404, HttpRequest, HttpResponse

from chains.amounts import format_decimal
from chains.evm_networks import display_name
from foundation.runtime.thread_pool import release_connection
from quorate.dashboard.forms.base import form_view
from quorate.dashboard.payments.transfer_details import coin_symbol, first_senders
from quorate.dashboard.requests.sign_forms import PaymentForm
from quorate.dashboard.vaults.vault_forms import require_vault_member
from quorate.deposits.models import AddressBalance
from quorate.deposits.selectors import ListedBalances, followed_chains
from quorate.payments import accounts, queue
from quorate.payments.estimates import estimate_transfer
from quorate.payments.orders import OrderedTransfers
from quorate.payments.preparation import TransferOrder
from vaults import policies
from vaults.actors import Actor
from vaults.errors import ServiceError
from vaults.models import Vault
from wire.policy.address_book import NamedToken
from wire.signing.transfer_request import build_transfer_call, format_amount, list_assets

# Each address needs about 15 requests to the RPC provider while the browser waits.
MAX_ADDRESSES, _THREADS = 20, 4
_OFFERED = 200


class SweepForm(PaymentForm):
    """The choice among the addresses with the highest balances of one asset."""

    sources = forms.TypedMultipleChoiceField(
        label="Addresses to empty",
        help_text=f"Choose up to {MAX_ADDRESSES}. The highest balances come first.",
        coerce=int,
        widget=forms.CheckboxSelectMultiple(attrs={"class": "q-wrap"}),
        error_messages={"invalid_choice": "The address with the index %(value)s is no longer in this list."},
    )
    into = forms.TypedChoiceField(label="Into", coerce=int)
    field_order = ("sources", "into", "description")

    def __init__(self, post_data: Any, vault: Vault, chain_id: int, asset: NamedToken) -> None:
        super().__init__(post_data)
        self._vault, self._chain_id, self._asset = vault, chain_id, asset
        listed = ListedBalances(vault)
        held = listed.select().filter(chain_id=chain_id).exclude(balance=0)
        # The amounts are text, so a longer one is higher.
        rows = held.filter(token=asset.contract).order_by(Length("balance").desc(), "-balance")[:_OFFERED]
        self.rows = {row.address.index: listed.rename(row) for row in rows if row.balance > 0}
        coins = held.filter(token=queue.COIN, address__in=[row.address_id for row in rows])
        with_gas = set(coins.values_list("address", flat=True))
        self._targets = first_senders(vault)
        fields: Any = self.fields
        fields["sources"].choices = [
            (n, _label(row, row.address_id in with_gas)) for n, row in self.rows.items()
        ]
        fields["into"].choices = [(index, each.address) for index, each in enumerate(self._targets)]
        self.add_group_field(vault)

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if len(values.get("sources", ())) > MAX_ADDRESSES:
            self.add_error("sources", f"Choose at most {MAX_ADDRESSES} addresses, and sweep the others next.")
        elif values.get("into") in values.get("sources", ()):
            self.add_error("into", "This address is among those to empty. Choose another, or leave it out.")
        return values

    @property
    def target(self) -> str:
        return self._targets[int(self.cleaned_data["into"])].address

    def build_order(self, index: int) -> OrderedTransfers:
        note, group_id = self.cleaned_data["description"], self.cleaned_data.get("target_group_id", "")
        call = build_transfer_call(self._asset, bytes.fromhex(self.target[2:]), 1)
        order = TransferOrder(call, f"{self.one_time_id}-{index}", note, sends_all=True)
        sender = accounts.as_sender(self.rows[index].address)
        return OrderedTransfers(self._vault, self._chain_id, sender, [order], note, group_id)


def _label(row: AddressBalance, has_gas: bool) -> str:
    address = row.address
    name = address.label or address.external_id or f"Index {address.index}"
    amount = f"{format_decimal(row.balance, row.decimals)} {row.asset}"
    return f"{amount}{'' if has_gas else ' (lacks gas)'}: {name}, {address.checksummed}"


@form_view
def sweep(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Let the user choose an asset, choose addresses, review the transfers, and create them."""
    ctx, vault = require_vault_member(request, vault_id)
    book, action = policies.current_policy(vault).book, request.POST.get("act")
    assets = {
        f"{id}-{each.contract}": (id, each) for id in followed_chains() for each in list_assets(book, id)
    }
    names = {key: f"{each.symbol} on {display_name(each.chain)}" for key, (_, each) in assets.items()}
    if (key := request.GET.get("asset")) is None:
        return ctx.render("sweep", title="Sweep addresses", vault=vault, assets=names)
    if key not in assets:
        raise Http404("asset")
    chain_id, asset = assets[key]
    form, title = SweepForm(ctx.post_data, vault, chain_id, asset), f"Sweep {names[key]}"
    if not form.rows:
        return ctx.render("sweep", title=title, vault=vault, assets=names, is_empty=True)
    if not form.is_valid() or action == "change":
        return ctx.render_form(form, title=title, button="Review", back=request.path)
    indexes, is_sent = list(dict.fromkeys(form.cleaned_data["sources"])), action == "send"
    release_connection()
    with ThreadPoolExecutor(_THREADS) as threads:
        results = list(threads.map(partial(_run, ctx.actor, is_sent), map(form.build_order, indexes)))
    return ctx.render(
        "sweep_review",
        title=title,
        vault=vault,
        form=form,
        rows=[(form.rows[index].address, result) for index, result in zip(indexes, results, strict=True)],
        count=sum(not result.get("refusal") for result in results),
        symbol=asset.symbol,
        coin=coin_symbol(book, chain_id),
        is_sent=is_sent,
    )


def _run(actor: Actor, creates: bool, ordered: OrderedTransfers) -> dict[str, Any]:
    """Estimate or create one transfer, and return fields of `TransferEstimate`. Its error stops no other."""
    try:
        if not creates:
            return dict(estimate_transfer(ordered, actor))
        (transfer,) = ordered.create(ordered.plan(), actor)
        return {"amount": format_amount(transfer.amount, transfer.decimals), "transfer_id": transfer.pk}
    except ServiceError as error:
        return {"refusal": {"error_message": error.message}}
    finally:
        release_connection()
