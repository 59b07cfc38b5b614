"""Pages for the RPC keys with which Ethereum and Solana clients request payments from a vault."""

from contextlib import suppress
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from chains.evm_networks import evm_chain, labelled_name
from foundation.app_settings import app_settings
from quorate.console.forms.base import (
    as_form_errors,
    check_recent_login,
    form_view,
    get_or_404,
    require_member,
)
from quorate.console.forms.date_range import end_of_day
from quorate.console.vaults.vault_forms import GroupField, groups_with_shares, require_vault_member
from quorate.rpc.models import RpcKey
from quorate.rpc.rpc_keys import NewRpcKey, create_key, revoke_key
from tss.nodes import key_risk
from vaults.models import GroupType, Vault
from vaults.representation import addresses
from wire.address_list import AddressQuery
from wire.codec.fields import WireError


@form_view
def rpc_key_list(request: HttpRequest, vault_id: str) -> HttpResponse:
    ctx, vault = require_vault_member(request, vault_id, scope="")
    keys = (
        RpcKey.objects.filter(vault=vault).select_related("owner__user").order_by("revoked_at", "-created_at")
    )
    title = f"RPC keys of {vault.name}"
    return ctx.render("rpc_keys", title=title, vault=vault, keys=keys, chains=app_settings.ETHEREUM_NODES)


# The value for Solana in the list of chain ids, since Solana has no chain id.
_SOLANA = 0


class NewRpcKeyForm(forms.Form):
    name = forms.CharField(
        label="Name", max_length=30, help_text="The wallet or script that will use this key."
    )
    chain = forms.TypedChoiceField(label="Chain", coerce=int)
    expires_at = forms.DateField(
        label="Valid until",
        required=False,
        widget=forms.DateInput({"type": "date"}),
        help_text="Leave it empty for no expiry. The key also stops working if your account is disabled.",
    )

    def __init__(self, post_data: object, vault: Vault) -> None:
        super().__init__(post_data)  # type: ignore[arg-type]
        chains = sorted(app_settings.ETHEREUM_NODES)
        choices = [
            *((chain_id, labelled_name(evm_chain(chain_id))) for chain_id in chains),
            (_SOLANA, "Solana"),
        ]
        self.fields["chain"].choices = choices  # type: ignore[attr-defined]
        if groups := groups_with_shares(vault, GroupType.SIGNING):
            field: Any = GroupField(
                groups,
                label="Signing group",
                required=False,
                help_text="The group that signs this key's payments. Choose one if the vault has several.",
            )
            field.choices, field.initial = [("", "The vault's only Signing group"), *field.choices], ""
            self.fields["signing_group_id"] = field


def _solana_key_context(created: NewRpcKey) -> dict[str, Any]:
    """Return the template context that shows how to configure a Solana client with a new key."""
    context = {"token": created.token, "server": app_settings.SITE_URL}
    with suppress(WireError):  # The vault has no key yet.
        listing = addresses(created.key.vault, AddressQuery(chain="sol", count=1))
        context["withheld"] = key_risk.try_release_addresses(created.key.vault)
        context["account"] = "" if context["withheld"] else listing["addresses"][0]["address"]
    return context


@form_view
def new_rpc_key(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create an RPC key and show it once."""
    ctx, vault = require_vault_member(request, vault_id, scope="")
    form = NewRpcKeyForm(ctx.post_data, vault)
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form):
            last_day = form.cleaned_data["expires_at"]
            created = create_key(
                actor=ctx.actor,
                vault=vault,
                name=form.cleaned_data["name"],
                expires_at=last_day and end_of_day(last_day),
                signing_group_id=form.cleaned_data.get("signing_group_id", ""),
            )
            chain = form.cleaned_data["chain"]
            context = _solana_key_context(created) if chain == _SOLANA else {"url": created.url(chain)}
            return ctx.render_secret(
                "rpc_key",
                reverse("desk:tools", args=[vault.id]),
                "revoke the key and create another",
                title=f"RPC key {created.key.name}",
                vault=vault,
                **context,
            )
    return ctx.render_form(
        form,
        title="New RPC key",
        lead="Anyone who has this key can request payments and query the chain. Every payment still needs "
        "approval by the holders or by their node rules.",
        button="Create RPC key",
        back=reverse("desk:tools", args=[vault.id]),
        needs_recent=True,
    )


@form_view
def revoke_rpc_key(request: HttpRequest, tool_id: str) -> HttpResponse:
    key = get_or_404(RpcKey.objects.select_related("vault"), tool_id)
    ctx = require_member(request, key.vault.organisation_id, vault_id=key.vault_id)
    return ctx.save_or_render(
        forms.Form(ctx.post_data),
        lambda: revoke_key(actor=ctx.actor, key=key),
        title=f"Revoke RPC key {key.name}",
        lead="Clients that use this key lose access immediately. Requests that are awaiting approval are not "
        "cancelled.",
        button="Revoke key",
        back=reverse("desk:tools", args=[key.vault_id]),
    )
