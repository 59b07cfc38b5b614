"""The form for editing a vault's policy, with a preview of the changes before the request is submitted."""

from collections.abc import Callable, Mapping
from typing import Any

from django import forms
from django.http import HttpRequest, HttpResponse
from django.urls import reverse

from quorate.console.forms.base import MemberContext, form_view
from quorate.console.forms.edit_form import merge_edit
from quorate.console.forms.holder_fields import RequesterVotesField
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.vault_forms import require_vault_member
from tss.models import RequestType, TssRequest
from tss.reports.labels import label_for
from tss.services.guarded_group_changes import set_first_policy
from vaults import policies
from vaults.models import Vault
from wire.intents.intent import EXPORT, REQUEST_TYPES
from wire.policy.vault_policy import CREATORS, VaultPolicy
from wire.summaries.policy_changes import CREATOR_LABELS

_HOUR_MS = 3600 * 1000
_CREATORS_FIELD_PREFIX = "may_"


class VaultPolicyForm(RequestForm):
    """The policy form. Durations are in hours, and each request type has a field for its creators."""

    required_approvals = forms.IntegerField(
        label="Approvals required for every request",
        help_text="The number of holders who must approve. If a group's threshold is higher, the threshold "
        "applies.",
        min_value=2,
    )
    requester_votes = RequesterVotesField()
    export_approvals = forms.IntegerField(
        label="Approvals required to export the private key",
        help_text="This applies only if a role may request an export.",
        min_value=2,
        required=False,
    )
    request_lifetime = forms.IntegerField(label="Request lifetime (hours to collect approvals)", min_value=1)
    erase_grace = forms.IntegerField(
        label="Grace period (minimum hours to keep old shares after new shares are activated)", min_value=0
    )
    shared_nodes = forms.BooleanField(label="Allow a node to hold shares in several groups", required=False)

    def __init__(self, data: Any, policy: VaultPolicy) -> None:
        current = policy.to_json()
        super().__init__(
            data,
            initial={
                **{
                    name: current.get(name)
                    for name in ("required_approvals", "export_approvals", "shared_nodes")
                },
                "request_lifetime": policy.request_lifetime // _HOUR_MS,
                "erase_grace": policy.erase_grace // _HOUR_MS,
                "requester_votes": policy.requester_votes,
            },
        )
        self._policy = policy
        for type in REQUEST_TYPES:
            self.fields[f"{_CREATORS_FIELD_PREFIX}{type}"] = forms.MultipleChoiceField(
                label=f"Who may request “{label_for(type)}”",
                choices=[(creator, CREATOR_LABELS[creator]) for creator in CREATORS],
                initial=list(policy.creators.get(type, ())),
                widget=forms.CheckboxSelectMultiple,
                required=False,
            )

    def policy_changes(self, values: Mapping[str, Any]) -> dict[str, Any]:
        """Return the values that differ from the current policy, in the API's format."""
        creators = {
            type: values[f"{_CREATORS_FIELD_PREFIX}{type}"]
            for type in REQUEST_TYPES
            if values[f"{_CREATORS_FIELD_PREFIX}{type}"]
        }
        submitted = {
            "creators": creators,
            "required_approvals": values["required_approvals"],
            "export_approvals": values["export_approvals"] if EXPORT in creators else None,
            "request_lifetime": values["request_lifetime"] * _HOUR_MS,
            "erase_grace": values["erase_grace"] * _HOUR_MS,
            "requester_votes": values["requester_votes"],
            "shared_nodes": values["shared_nodes"],
        }
        # The form rounds durations to whole hours. Skip unedited fields, so that they keep their exact
        # values.
        unedited = {name for name in self.fields if name in submitted and name not in self.changed_data}
        current = self._policy.to_json()
        return {
            name: value
            for name, value in submitted.items()
            if name not in unedited and value != current.get(name)
        }


@form_view
def edit_policy(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Create a PolicyChange request for the edited settings. A vault without a key is changed directly."""
    ctx, vault = require_vault_member(request, vault_id)
    form = VaultPolicyForm(ctx.post_data, policies.current_policy(vault))
    return save_or_request(ctx, vault, form, form.policy_changes, f"Vault policy of {vault.name}")


def save_or_request(
    ctx: MemberContext,
    vault: Vault,
    form: RequestForm,
    to_changes: Callable[[Mapping[str, Any]], dict[str, Any]],
    title: str,
) -> HttpResponse:
    """Serve a form that edits the policy. `to_changes` turns its values into the API's format."""
    back = reverse("admin:vault_policy", args=[vault.id])
    if not (has_key := vault.root_keys.exists()):
        del form.fields["description"]
    merge_edit(ctx.request, form)
    if has_key:

        def create(values: dict[str, Any]) -> TssRequest:
            return ctx.create_request(
                vault,
                RequestType.POLICY_CHANGE,
                policy=to_changes(values),
                description=values["description"],
            )

        lead = "The Main group must approve this change under the current vault policy."
        return preview_or_submit(ctx, form, create, title=title, lead=lead, back=back, spares_signed=True)
    return ctx.save_or_render(
        form,
        lambda: set_first_policy(actor=ctx.actor, vault=vault, changes=to_changes(form.cleaned_data)),
        title=title,
        lead="These settings take effect when the vault gets its key.",
        button="Save",
        back=back,
    )
