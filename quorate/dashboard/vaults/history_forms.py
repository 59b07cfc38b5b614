"""The forms that ask a vault's Main group to prove the vault's history, or to settle a conflict in it."""

from typing import Any

from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from quorate.dashboard.forms.base import form_view
from quorate.dashboard.requests.request_actions import RequestForm, preview_or_submit
from quorate.dashboard.vaults.vault_forms import require_vault_member
from tss.models import RequestType, TssRequest
from vaults.errors import wrong_state


@form_view
def prove_history(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create the PolicyChange that changes no rule, and switches the vault to a proved history."""
    ctx, vault = require_vault_member(request, vault_id)

    def create(values: dict[str, Any]) -> TssRequest:
        return ctx.create_request(
            vault, RequestType.POLICY_CHANGE, prove_history=True, description=values["description"]
        )

    return preview_or_submit(
        ctx,
        RequestForm(ctx.post_data),
        create,
        title=f"Prove the history of {vault.name}",
        lead="The holders of the Main group must approve this. Afterwards, every change of the vault needs "
        "proofs of key shares, and nodes of older releases can no longer take part. This cannot be undone. "
        "The vault policy stays the same, and other open requests must be created again.",
        back=reverse("admin:vault", args=[vault.id]),
    )


@form_view
def settle_conflict(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create the PolicyChange that changes no rule, and settles a conflict for the database's side."""
    ctx, vault = require_vault_member(request, vault_id)

    def create(values: dict[str, Any]) -> TssRequest:
        if not vault.history_conflict:
            raise wrong_state("The history of this vault has no conflict.")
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
        "confirmation code is not enough.",
        back=reverse("admin:vault", args=[vault.id]),
    )
