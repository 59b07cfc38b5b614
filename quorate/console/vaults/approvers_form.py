"""The form that chooses a vault's approvers: the members who approve payments with a passkey (R42)."""

from collections.abc import Mapping
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse

from quorate.console.forms.base import form_view
from quorate.console.requests.request_actions import RequestForm
from quorate.console.vaults.policy_form import save_or_request
from quorate.console.vaults.vault_forms import require_vault_member
from vaults import policies
from vaults.approvers import select_voting_members
from vaults.models import Vault
from vaults.untrusted_text import reveal
from wire.holders.passkey_credential import MAX_CREDENTIALS
from wire.policy.vault_policy import VaultPolicy


class ApproversForm(RequestForm):
    """A box for each member who has a passkey, and for each approver whom the policy already lists."""

    approvers = forms.MultipleChoiceField(
        label="Approvers",
        help_text="They approve the payments above a spending tier that needs outside approvals. They need no"
        " node, and vote on nothing else. A member appears here after creating a passkey.",
        widget=forms.CheckboxSelectMultiple,
        required=False,
    )
    renew = forms.MultipleChoiceField(
        label="List the present passkeys of",
        help_text="These approvers have added or removed a passkey since they were listed.",
        widget=forms.CheckboxSelectMultiple,
        required=False,
    )
    field_order = ("approvers", "renew")

    def __init__(self, data: Any, vault: Vault, policy: VaultPolicy) -> None:
        self._listed = {each.id: each for each in policy.approvers}
        super().__init__(data, initial={"approvers": list(self._listed)})
        members = select_voting_members().filter(organisation=vault.organisation_id)
        rows = members.exclude(user__passkeys=None).order_by("name", "-user__passkeys__created_at")
        names: dict[str, str] = {}
        passkeys: dict[str, list[str]] = {}
        for pk, name, passkey in rows.values_list("pk", "name", "user__passkeys__credential_id"):
            names[str(pk)] = reveal(name)
            passkeys.setdefault(str(pk), []).append(passkey)
        gone = {x.id: f"{x.name} (can no longer approve)" for x in policy.approvers if x.id not in names}
        changed = [
            (each.id, names[each.id])
            for each in policy.approvers
            if each.id in names
            and {key.id.hex() for key in each.credentials} != {*passkeys[each.id][:MAX_CREDENTIALS]}
        ]
        fields: Any = self.fields
        fields["approvers"].choices, fields["renew"].choices = [*(names | gone).items()], changed
        if not changed:
            del self.fields["renew"]

    def clean(self) -> dict[str, Any]:
        values = self.cleaned_data
        if {*values.get("renew", ())} - {*values.get("approvers", ())}:
            self.add_error("renew", "Tick only people who stay approvers.")
        return values

    def policy_changes(self, values: Mapping[str, Any]) -> dict[str, Any]:
        """Return the new list in the API's format. An approver who stays keeps the same entry."""
        chosen, renewed = values["approvers"], values.get("renew", ())
        staying = [
            {"id": each.id, "name": each.name} if each.id in renewed else each.to_json()
            for each in self._listed.values()
            if each.id in chosen
        ]
        return {"approvers": [*staying, *({"id": each} for each in chosen if each not in self._listed)]}


@form_view
def edit_approvers(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a PolicyChange request for the new list. A vault without a key is changed directly."""
    ctx, vault = require_vault_member(request, vault_id)
    form = ApproversForm(ctx.post_data, vault, policies.current_policy(vault))
    return save_or_request(ctx, vault, form, form.policy_changes, f"Approvers of {vault.name}")
