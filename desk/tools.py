"""Keys by which tools of Ethereum and Solana ask a vault to pay."""

from contextlib import suppress
from datetime import UTC, datetime, time
from typing import Any

from django import forms
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from dashboard.viewers import viewer_of
from dashboard.views import found_vault
from desk.frame import Desk, at_desk, check_recent, done, found, page, refuse
from rpc.keys import MadeKey, make_key, revoke_key
from rpc.models import RpcKey
from vaults.errors import ServiceError
from vaults.models import Vault
from vaults.representation import addresses
from wire.address_list import Wanted
from wire.effects.chains import spoken
from wire.fields import WireError


def _desk(request: HttpRequest, vault_id: str) -> tuple[Desk, Vault]:
    """As keys of the API, for administrators. Raises Http404, PermissionDenied."""
    vault = found_vault(viewer_of(request), vault_id)  # type: ignore[arg-type]
    return at_desk(request, vault.organisation_id), vault


@page
def tools(request: HttpRequest, vault_id: str) -> HttpResponse:
    desk, vault = _desk(request, vault_id)
    keys = (
        RpcKey.objects.filter(vault=vault).select_related("owner__user").order_by("revoked_at", "-created_at")
    )
    title = f"Tools that may ask {vault.name} to pay"
    return desk.show("tools", title=title, vault=vault, keys=keys, chains=settings.QUORATE["ETHEREUM_NODES"])


# Among chains' ids, where it has none.
_SOLANA = 0


class NewTool(forms.Form):
    name = forms.CharField(label="Name", max_length=30, help_text="What will use it.")
    chain = forms.TypedChoiceField(label="Chain", coerce=int)
    expires_at = forms.DateField(
        label="Valid until",
        required=False,
        widget=forms.DateInput({"type": "date"}),
        help_text="Leave it empty for no expiry. The key also stops working if your account is disabled.",
    )

    def __init__(self, posted: object) -> None:
        super().__init__(posted)  # type: ignore[arg-type]
        chains = sorted(settings.QUORATE["ETHEREUM_NODES"])
        choices = [*((each, spoken(f"chain {each}")) for each in chains), (_SOLANA, "Solana")]
        self.fields["chain"].choices = choices  # type: ignore[attr-defined]


def _for_solana(made: MadeKey) -> dict[str, Any]:
    shown = {"token": made.token, "server": settings.QUORATE["SITE_URL"]}
    with suppress(WireError):  # the vault has no key yet
        found = addresses(made.key.vault, Wanted(chain="sol", count=1))
        shown["account"] = found["addresses"][0]["address"]
    return shown


@page
def new_tool(request: HttpRequest, vault_id: str) -> HttpResponse:
    desk, vault = _desk(request, vault_id)
    form = NewTool(desk.posted)
    if form.is_valid() and check_recent(request, form):
        try:
            last_day = form.cleaned_data["expires_at"]
            made = make_key(
                actor=desk.actor,
                vault=vault,
                name=form.cleaned_data["name"],
                expires_at=last_day and datetime.combine(last_day, time.max, UTC),
            )
            chain = form.cleaned_data["chain"]
            shown = _for_solana(made) if chain == _SOLANA else {"url": made.url(chain)}
            return desk.show("tool", title=f"The key of {made.key.name}", vault=vault, **shown)
        except ServiceError as error:
            refuse(form, error)
    return desk.ask(
        form,
        title="New key for a tool",
        lead="Whoever has it may ask for payments and read the chain. Holders or their rules decide.",
        button="Make the key",
        back=reverse("desk:tools", args=[vault.id]),
        needs_recent=True,
    )


@page
def revoke_tool(request: HttpRequest, tool_id: str) -> HttpResponse:
    key = found(RpcKey.objects.select_related("vault"), tool_id)
    desk = at_desk(request, key.vault.organisation_id)
    form, back = forms.Form(desk.posted), reverse("desk:tools", args=[key.vault_id])
    if form.is_valid():
        try:
            revoke_key(actor=desk.actor, key=key)
            return done(back)
        except ServiceError as error:
            refuse(form, error)
    lead = "Whatever uses it is shut out from now on. What waits for approval goes on."
    return desk.ask(form, title=f"Revoke the key of {key.name}", lead=lead, button="Revoke it", back=back)
