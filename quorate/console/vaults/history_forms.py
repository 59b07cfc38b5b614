"""The forms that ask a vault's holders to switch to a proved history, or to settle a conflict."""

from typing import Any

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from quorate.console.forms.base import form_view
from quorate.console.requests.request_actions import RequestForm, preview_or_submit
from quorate.console.vaults.history_panel import find_open_request
from quorate.console.vaults.vault_forms import require_vault_member
from tss.models import RequestType, TssRequest
from vaults import selectors
from vaults.models import GroupStatus, GroupType, Vault

_FINAL = "This cannot be undone."


class SwitchForm(RequestForm):
    """The form for the switch, with the group that approves it."""

    group = forms.ChoiceField(
        label="Approved by",
        help_text="Choose a Recovery group only if too few holders of the Main group are left. Its nodes "
        "then wait as long as for a recovery, usually one day. Start the recovery afterwards.",
        required=False,
        widget=forms.RadioSelect,
    )
    field_order = ("group", "description")

    def __init__(self, data: Any, vault: Vault) -> None:
        super().__init__(data)
        groups = selectors.groups(vault=vault, types=[GroupType.RECOVERY]).filter(status=GroupStatus.VALID)
        choices = [
            (str(each.pk), f"The Recovery group of {', '.join(sorted(x.name for x in each.holders.all()))}")
            for each in groups.prefetch_related("holders")
        ]
        if choices:
            self.fields["group"].choices = [("", "The Main group"), *choices]  # type: ignore[attr-defined]
        else:
            del self.fields["group"]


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
            vault,
            RequestType.POLICY_CHANGE,
            prove_history=True,
            source_group_id=values.get("group", ""),
            description=values["description"],
        )

    return preview_or_submit(
        ctx,
        SwitchForm(ctx.post_data, vault),
        create,
        title="Switch to a proved history",
        lead=f"Afterwards, {vault.name} can be changed again, and every change needs proofs of key shares. "
        "The vault policy and any freeze stay as they are. Other open requests, including payments that are "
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
    return preview_or_submit(
        ctx,
        RequestForm(ctx.post_data),
        ctx.request_creator(vault, RequestType.POLICY_CHANGE, policy={}),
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
