"""The forms that allocate and watch addresses, and state the first free index."""

from collections.abc import Callable
from functools import partial
from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils import timezone

from chains.bitcoin.transfers import FIRST_CUSTOMER_INDEX
from mpc.xpub import HARDENED
from quorate.bitcoin import addresses as bitcoin
from quorate.bitcoin.models import BitcoinAddress
from quorate.bitcoin.naming import NETWORK_NAMES
from quorate.console.forms.base import MemberContext, as_form_errors, form_view
from quorate.console.forms.networks import read_network
from quorate.console.forms.typed_fields import ExternalIdField
from quorate.console.vaults.vault_forms import require_vault_member
from quorate.evm import addresses
from quorate.evm.scanning import rescans
from quorate.payments.allocation import MAX_LABEL
from quorate.payments.models import MAX_SKIPPED, WatchedAddress
from vaults.errors import wrong_state
from vaults.models import Vault

_SCOPE = "mpc_vault.update"


class AddressForm(forms.Form):
    external_id = ExternalIdField(
        help_text="Your id of the payer, such as a customer number. An id that has an address keeps it.",
    )
    label = forms.CharField(label="Label", required=False, max_length=MAX_LABEL)


class IndexForm(forms.Form):
    index = forms.IntegerField(
        label="Index",
        help_text="This is the last number of the derivation path. The first address has the index 0.",
        min_value=0,
        max_value=HARDENED - 1,
    )


@form_view
def allocate(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    network = read_network(request)

    def allocate_or_explain(*, label: str, **fields: Any) -> BitcoinAddress | WatchedAddress:
        service: Any = bitcoin.allocate_address if network else addresses.allocate_address
        started = timezone.now()
        address: BitcoinAddress | WatchedAddress = service(label=label, **fields)
        if address.created_at < started:
            named = f"labelled “{address.label}”" if address.label else "without a label"
            problem = f"This id already has an address, {named}."
            # A mistyped id must not hand out another customer's address.
            if label != address.label:
                advice = "Check the id. To see its address, search for the id on the Receive tab."
                raise wrong_state(f"{problem} {advice}", "external_id")
            messages.warning(request, f"{problem} No new address was allocated.")
        return address

    where = "" if network else ", which is the same on all EVM networks"
    return handle_form(
        ctx,
        vault,
        AddressForm(ctx.post_data),
        allocate_or_explain,
        title="Allocate an address",
        lead=f"The payer gets the vault's next unused address{where}. Verify it on a key holder's node "
        "before you pass it on.",
        network=network,
    )


@form_view
def watch(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    return handle_form(
        ctx,
        vault,
        IndexForm(ctx.post_data, initial={"index": request.GET.get("index")}),
        rescans.watch_address,
        title="Watch an address",
        lead="The coordinator reads the address's balances, records its deposits from now on, and never "
        "allocates it. A rescan finds its earlier deposits.",
    )


@form_view
def state_first_free(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, scope="")
    if network := read_network(request):
        account = vault.bitcoin_accounts.filter(network=network).first()
        lowest = bitcoin.read_state(account).lowest_free if account else FIRST_CUSTOMER_INDEX
        kind, skipped = "a Native SegWit", "The"
    else:
        lowest, kind, skipped = addresses.read_state(vault).lowest_free, "an EVM", f"Up to {MAX_SKIPPED:,}"
    return handle_form(
        ctx,
        vault,
        IndexForm(ctx.post_data),
        bitcoin.state_first_free_index if network else addresses.state_first_free_index,
        title="State the first free index",
        network=network,
        lead=f"Look up the highest index of {kind} address that you or your programs have ever given to a "
        f"payer, and enter a higher one. It must be at least {lowest}. {skipped} addresses that you skip are "
        "watched for deposits too.",
        caution="If the index is too low, two payers get the same address. It cannot be lowered afterwards.",
    )


def handle_form(
    ctx: MemberContext,
    vault: Vault,
    form: forms.Form,
    service: Callable[..., Any] | None,
    title: str,
    network: str = "",
    **texts: Any,
) -> HttpResponse:
    """Call the service with the form's fields, and return to the list of addresses. None shows the form."""
    tab = reverse("admin:vault_receive", args=[vault.pk])
    section, heading = network or "watched", title
    if network:
        heading = f"{title} on {NETWORK_NAMES[network]}"
    if service and form.is_valid():
        service = partial(service, network=network) if network else service
        with as_form_errors(form):
            result = service(actor=ctx.actor, vault=vault, **form.cleaned_data)
            query = f"?find={result.checksummed}" if isinstance(result, WatchedAddress) else ""
            query = f"?{network}-find={result.address}" if isinstance(result, BitcoinAddress) else query
            return HttpResponseRedirect(f"{tab}{query}#{section}")
    return ctx.render_form(form, title=heading, back=f"{tab}#{section}", **{"button": title} | texts)
