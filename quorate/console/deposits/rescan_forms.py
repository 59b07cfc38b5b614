"""The forms that start, move and cancel a rescan."""

from typing import Any

from django import forms
from django.db import transaction
from django.http import HttpRequest, HttpResponse

from chains.evm_networks import evm_chain, labelled_name
from quorate.bitcoin.representation import serialize_rescan as serialize_bitcoin_rescan
from quorate.bitcoin.scanning import rescans as bitcoin
from quorate.console.deposits.address_forms import handle_form
from quorate.console.forms.base import MemberContext, as_form_errors, form_view
from quorate.console.forms.networks import read_network
from quorate.console.forms.review import matches_review
from quorate.console.vaults.vault_forms import require_vault_member
from quorate.deposits.representation import serialize_rescan
from quorate.evm.scanning import rescans
from quorate.evm.scanning.selectors import followed_chains
from vaults.models import Vault

_SCOPE = "mpc_vault.update"


class ChainForm(forms.Form):
    chain_id = forms.TypedChoiceField(
        label="Network",
        coerce=int,
        choices=lambda: [(each, labelled_name(evm_chain(each))) for each in followed_chains()],
    )


class RescanForm(ChainForm):
    from_block = forms.IntegerField(label="First block", min_value=0)
    to_block = forms.IntegerField(
        label="Last block", help_text="Leave it empty to scan up to now.", min_value=0, required=False
    )


@form_view
def rescan(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Show the size of a rescan, and start it when the same blocks are submitted again."""
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    form, size = RescanForm(ctx.post_data), ""
    if network := read_network(request):
        del form.fields["chain_id"], form.fields["to_block"]
    if form.is_valid() and not matches_review(request, form, form.cleaned_data):
        with as_form_errors(form):
            size = _describe_size(ctx, vault, network, form.cleaned_data)
    return handle_form(
        ctx,
        vault,
        form,
        None if size else bitcoin.start_rescan if network else rescans.start_rescan,
        network=network,
        title="Rescan",
        lead="A rescan finds the deposits from before an address was watched or a token was listed. It "
        "repeats no deposit, and moves an unfinished rescan of the network.",
        caution="Each deposit that is found sends a webhook, even if you have credited it in another way.",
        about=size,
        button="Start the rescan" if size else "Review",
    )


def _describe_size(ctx: MemberContext, vault: Vault, network: str, fields: dict[str, Any]) -> str:
    """Start the rescan and roll that back, so that no check is missed."""
    arguments = {"actor": ctx.actor, "vault": vault, **fields}
    start = None if network else rescans.prepare_rescan(**arguments)
    with transaction.atomic():
        size = (
            serialize_rescan(start())
            if start
            else serialize_bitcoin_rescan(bitcoin.start_rescan(network=network, **arguments))
        )
        transaction.set_rollback(True)
    count, cost = size["remaining_blocks"], "Each block needs about three requests to the RPC provider."
    if network:
        cost = "A full block is a download of about 3 MB. The network has no statement until the rescan ends."
    return (
        f"The rescan will read {count:,} block{'' if count == 1 else 's'}, from {size['next_block']} to"
        f" {size['last_block']}. {cost}"
    )


@form_view
def cancel_rescan(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    network = read_network(request)
    coins = " The coins that it has found are left out of the balance until another rescan has ended."
    return handle_form(
        ctx,
        vault,
        forms.Form(ctx.post_data) if network else ChainForm(ctx.post_data, initial=request.GET.dict()),
        bitcoin.cancel_rescan if network else rescans.cancel_rescan,
        network=network,
        title="Cancel the rescan",
        lead=f"The deposits that the rescan has reported stay.{coins if network else ''}",
    )
