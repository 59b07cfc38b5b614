"""The forms that allocate and watch addresses, state the first free index, and start a rescan."""

from collections.abc import Callable
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from chains.evm_networks import evm_chain, labelled_name
from mpc.xpub import HARDENED
from quorate.dashboard.forms.base import MemberContext, as_form_errors, form_view
from quorate.dashboard.vaults.vault_forms import require_vault_member
from quorate.deposits.evm import rescans
from quorate.deposits.evm.selectors import followed_chains
from quorate.payments.allocation import MAX_LABEL
from quorate.payments.evm import addresses
from quorate.payments.models import MAX_SKIPPED, WatchedAddress
from vaults.models import Vault
from wire.codec.client_fields import MAX_EXTERNAL_ID

_SCOPE = "mpc_vault.update"


class AddressForm(forms.Form):
    external_id = forms.RegexField(
        r"\A[ -~]+\Z",
        label="External id",
        help_text="Your id of the payer, such as a customer number. An id that has an address keeps it.",
        max_length=MAX_EXTERNAL_ID,
        strip=True,
        error_messages={"invalid": "Use only printable ASCII characters."},
    )
    label = forms.CharField(label="Label", required=False, max_length=MAX_LABEL)


class IndexForm(forms.Form):
    index = forms.IntegerField(
        label="Index",
        help_text="This is the last number of the derivation path. The first address has the index 0.",
        min_value=0,
        max_value=HARDENED - 1,
    )


class RescanForm(forms.Form):
    chain_id = forms.TypedChoiceField(
        label="Network",
        coerce=int,
        choices=lambda: [(each, labelled_name(evm_chain(each))) for each in followed_chains()],
    )
    from_block = forms.IntegerField(label="First block", min_value=0)
    to_block = forms.IntegerField(
        label="Last block", help_text="Leave it empty to scan up to now.", min_value=0, required=False
    )


@form_view
def allocate(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    return _handle(
        ctx,
        vault,
        AddressForm(ctx.post_data),
        addresses.allocate_address,
        title="Allocate an address",
        lead="The payer gets the vault's next unused address, which is the same on all EVM networks. Verify "
        "it on a key holder's node before you pass it on.",
    )


@form_view
def watch(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    return _handle(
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
    return _handle(
        ctx,
        vault,
        IndexForm(ctx.post_data),
        addresses.state_first_free_index,
        title="State the first free index",
        lead="Look up the highest index of an EVM address that you or your programs have ever given to a "
        f"payer, and enter a higher one. It must be at least {addresses.read_state(vault).lowest_free}. Up "
        f"to {MAX_SKIPPED:,} addresses that you skip are watched for deposits too.",
        caution="If the index is too low, two payers get the same address. It cannot be lowered afterwards.",
    )


@form_view
def rescan(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, _SCOPE)
    return _handle(
        ctx,
        vault,
        RescanForm(ctx.post_data),
        rescans.start_rescan,
        title="Rescan",
        lead="A rescan finds the deposits from before an address was watched or a token was listed. It "
        "repeats no deposit, and replaces an unfinished rescan of the network.",
        caution="Each deposit that is found sends a webhook, even if you have credited it in another way.",
    )


def _handle(
    ctx: MemberContext, vault: Vault, form: forms.Form, service: Callable[..., Any], title: str, **texts: Any
) -> HttpResponse:
    """Call the service with the form's fields, and return to the list of addresses."""
    tab = reverse("admin:vault_receive", args=[vault.pk])
    if form.is_valid():
        with as_form_errors(form):
            result = service(actor=ctx.actor, vault=vault, **form.cleaned_data)
            query = f"?find={result.checksummed}" if isinstance(result, WatchedAddress) else ""
            return HttpResponseRedirect(f"{tab}{query}#watched")
    return ctx.render_form(form, title=title, button=title, back=f"{tab}#watched", **texts)
