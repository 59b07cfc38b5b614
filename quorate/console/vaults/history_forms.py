"""The forms that ask a vault's Main group to switch to a proved history, or to settle a conflict."""

from typing import Any

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import form_view
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.history_panel import find_open_request
from quorate.console.vaults.vault_forms import require_vault_member
from tss.models import RequestType, TssRequest
from vaults.models import Vault

_FINAL = "This cannot be undone."


@form_view
def prove_history(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create the PolicyChange that changes no rule, and switches the vault to a proved history."""
    ctx, vault = require_vault_member(request, vault_id)
    if vault.history_tip:
        return _redirect_to_vault(request, vault, "The history of this vault is already proved.")
    if not vault.root_keys.exists():
        return _redirect_to_vault(request, vault, "This vault has no key yet, so it has no history.")
    if request_id := find_open_request(vault):
        return _redirect_to_request(request, request_id)

    def create(values: dict[str, Any]) -> TssRequest:
        return ctx.create_request(
            vault, RequestType.POLICY_CHANGE, prove_history=True, description=values["description"]
        )

    return preview_or_submit(
        ctx,
        RequestForm(ctx.post_data),
        create,
        title="Switch to a proved history",
        lead=f"The holders of the Main group of {vault.name} must approve this. Afterwards, every change of "
        "the vault needs proofs of key shares, and nodes of older releases can no longer take part. The "
        "vault policy and any freeze stay as they are. Other open requests, including payments that are "
        "not signed yet, must be created again.",
        caution=_FINAL,
        back=reverse("admin:vault", args=[vault.id]),
    )


@form_view
def settle_conflict(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create the PolicyChange that changes no rule, and settles a conflict for the database's side."""
    ctx, vault = require_vault_member(request, vault_id)
    if not vault.history_conflict:
        return _redirect_to_vault(request, vault, "The history of this vault has no conflict.")
    if request_id := find_open_request(vault):
        return _redirect_to_request(request, request_id)

    def create(values: dict[str, Any]) -> TssRequest:
        return ctx.create_request(
            vault, RequestType.POLICY_CHANGE, policy={}, description=values["description"]
        )

    return preview_or_submit(
        ctx,
        RequestForm(ctx.post_data),
        create,
        title=f"Settle the conflict in {vault.name}",
        lead="This keeps the policy and the key holders that the console shows, and overrules the changes "
        "that contradict them. The holders of the Main group must approve it on their own nodes' pages. A "
        "confirmation code is not enough. A frozen vault stays frozen.",
        caution=_FINAL,
        back=reverse("admin:vault", args=[vault.id]),
    )


def _redirect_to_vault(request: HttpRequest, vault: Vault, message: str) -> HttpResponse:
    messages.warning(request, message)
    return HttpResponseRedirect(reverse("admin:vault", args=[vault.id]))


def _redirect_to_request(request: HttpRequest, request_id: str) -> HttpResponse:
    messages.warning(request, "This request is already open, so no second request was created.")
    return HttpResponseRedirect(reverse("admin:request", args=[request_id]))
