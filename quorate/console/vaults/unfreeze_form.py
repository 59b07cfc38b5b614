"""The form that asks a vault's Main group to lift a freeze."""

from typing import Any

from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from quorate.console.forms.base import form_view
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.vault_forms import require_vault_member
from tss import freezes
from tss.models import RequestType, TssRequest
from vaults.errors import wrong_state


@form_view
def unfreeze(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a PolicyChange that changes no rule, whose only effect is to lift the vault's freezes."""
    ctx, vault = require_vault_member(request, vault_id)

    def create(values: dict[str, Any]) -> TssRequest:
        if freezes.find_active_freeze(vault.pk) is None:
            raise wrong_state("This vault is not frozen.")
        if vault.history_conflict:
            # The request would be a settlement, which lifts no freeze.
            raise wrong_state("Settle the conflict in the vault's history first. Then lift the freeze.")
        return ctx.create_request(
            vault, RequestType.POLICY_CHANGE, policy={}, description=values["description"]
        )

    return preview_or_submit(
        ctx,
        RequestForm(ctx.post_data),
        create,
        title=f"Lift the freeze of {vault.name}",
        lead="The holders of the Main group must approve this on their own nodes' pages. A confirmation code "
        "is not enough. The vault policy stays the same.",
        back=reverse("admin:vault", args=[vault.id]),
    )
