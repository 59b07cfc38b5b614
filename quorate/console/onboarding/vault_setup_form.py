"""The form that creates a vault and invites its holders, and the forms that change or cancel this."""

import re
import uuid
from typing import Any

from django import forms
from django.contrib import messages
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse

from chains.evm_networks import NETWORKS, labelled_name
from foundation.runtime import task_queue
from quorate.accounts.models import Invitation
from quorate.accounts.services import holder_list, invitations, recovery
from quorate.accounts.services.holder_list import HolderEntry
from quorate.console.address_book.presets import PRESETS
from quorate.console.forms.base import (
    MemberContext,
    as_form_errors,
    check_recent_login,
    form_view,
    require_member,
)
from quorate.console.forms.edit_form import merge_edit
from quorate.console.forms.holder_fields import RequesterVotesField
from quorate.console.onboarding.role_field import HolderRolesField
from quorate.console.organisation.member_fields import require_exclusive_user
from quorate.console.vaults.vault_forms import check_name_unused, require_vault_member
from quorate.dashboard.models import KeyPlan
from quorate.emails import invitation_emails
from quorate.networks.reader import list_connected_chains, list_readers
from quorate.vault_setup import key_plans
from tss.services.proposed_tokens import check_proposed_tokens
from vaults import policies, services
from vaults.errors import ServiceError, invalid
from vaults.models import Member, Organisation, Role, Vault, VaultType
from wire.holders.manifest import MAX_PARTICIPANTS

_SIGN_ONLY_NETWORKS = ("Solana", "Tron", "Cosmos")
# A comma or a semicolon separates entries, except in a quoted name such as "Lee, Ann".
_ENTRY = re.compile(r'(?:"[^"\n]*"|[^\n,;])+')


def _list_networks() -> list[tuple[str, list[tuple[str, str]]]]:
    connected, others = (
        list_connected_chains(),
        [each.name for each in list_readers() if each.driver.networks],
    )
    groups = {
        "Connected": connected,
        "No RPC provider yet": [chain for chain in (*NETWORKS, *others) if chain not in connected],
        "Signing only": list(_SIGN_ONLY_NETWORKS),
    }
    return [
        (title, [(chain, labelled_name(chain)) for chain in chains])
        for title, chains in groups.items()
        if chains
    ]


class InvitedHoldersForm(forms.Form):
    """The people who will hold a vault's key, and its threshold."""

    holders = forms.CharField(
        label="Holders' e-mail addresses",
        help_text="One on each line, as ann@example.com or Ann Lee &lt;ann@example.com&gt;. For a member, "
        "such as yourself, you can enter the username.",
        max_length=500 * MAX_PARTICIPANTS,
        widget=forms.Textarea({"rows": 4}),
    )
    roles = HolderRolesField()
    threshold = forms.IntegerField(
        label="Threshold",
        help_text="The number of holders who must approve a payment. With 2 of 3, one holder can be away or "
        "lose their computer.",
        min_value=2,
        initial=2,
    )

    def clean_holders(self) -> list[str]:
        entries = [each.strip() for each in _ENTRY.findall(self.cleaned_data["holders"]) if each.strip()]
        if not 2 <= len(entries) <= MAX_PARTICIPANTS:
            raise forms.ValidationError(f"Enter between 2 and {MAX_PARTICIPANTS} holders, one on each line.")
        return entries

    def clean_roles(self) -> list[str]:
        roles: list[str] = self.cleaned_data["roles"]
        count = len(self.cleaned_data.get("holders", roles))
        if any(roles[count:]):
            raise forms.ValidationError(f"You have chosen more roles than there are holders, {count}.")
        return (roles + [""] * count)[:count]

    def clean_threshold(self) -> int:
        threshold: int = self.cleaned_data["threshold"]
        if 0 < (count := len(self.cleaned_data.get("holders", ()))) < threshold:
            raise forms.ValidationError(f"The threshold cannot exceed the number of holders, {count}.")
        return threshold


class VaultSetupForm(InvitedHoldersForm):
    """A new vault with its holders and its first network."""

    name = forms.CharField(label="Vault name", max_length=30)
    requester_votes = RequesterVotesField(initial=True)
    network = forms.ChoiceField(
        label="Network",
        help_text="The network's well-known stablecoins are added to the address book. The key works on the "
        "other networks too. Balances and broadcasting need an RPC provider, which the operator sets.",
        choices=_list_networks,
    )
    field_order: tuple[str, ...] = ("name", "holders", "roles", "threshold", "requester_votes", "network")

    def __init__(self, data: Any, organisation: Organisation) -> None:
        super().__init__(data)
        self._organisation = organisation

    def clean_name(self) -> str:
        return check_name_unused(self._organisation, self.cleaned_data["name"])


@form_view
def set_up_vault(request: HttpRequest, organisation_id: str) -> HttpResponse:
    """Create a vault, the missing members and their invitations, all or nothing."""
    ctx = require_member(request, organisation_id)
    form = VaultSetupForm(ctx.post_data, ctx.organisation)
    if form.is_valid() and check_recent_login(request, form):
        values = form.cleaned_data
        changes, warning = _check_preset_tokens(values["network"])
        if values["requester_votes"]:
            changes["requester_votes"] = True
        with as_form_errors(form):
            with transaction.atomic():
                vault = services.create_vault(
                    actor=ctx.actor,
                    organisation=ctx.organisation,
                    name=values["name"],
                    type=VaultType.ORG_CONTROLLED,
                )
                if changes:
                    services.set_first_policy(actor=ctx.actor, vault=vault, changes=changes)
                response = _invite_holders(ctx, vault, values)
            if warning:
                messages.warning(request, warning)
            return response
    return _render(ctx, form, "Set up a vault")


@form_view
def change_invited_holders(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Replace the holders and the threshold of a vault whose key has not been requested."""
    ctx, vault = require_vault_member(request, vault_id, "")
    initial: dict[str, object] = {}
    if plan := KeyPlan.objects.filter(vault=vault).first():
        usernames = plan.holders.order_by("name").values_list("user__username", flat=True)
        initial = {
            "holders": "\n".join(usernames),
            "roles": [""] * len(usernames),
            "threshold": plan.threshold,
        }
    form = InvitedHoldersForm(ctx.post_data, initial=initial)
    merge_edit(request, form, together=("holders", "roles"))
    if form.is_valid() and check_recent_login(request, form):
        with as_form_errors(form), transaction.atomic():
            return _invite_holders(ctx, vault, form.cleaned_data)
    caution = "A person whom you remove here stays a member. Disable their account under “Members” if needed."
    return _render(ctx, form, f"Holders of {vault.name}", caution)


@form_view
def cancel_setup(request: HttpRequest, vault_id: str) -> HttpResponse:
    """Stop a vault's set-up, so that the coordinator does not request its key."""
    ctx, vault = require_vault_member(request, vault_id, "")
    return ctx.save_or_render(
        forms.Form(ctx.post_data),
        lambda: key_plans.cancel_plan(actor=ctx.actor, vault=vault),
        title=f"Cancel the set-up of {vault.name}",
        lead="The vault stays without a key, and nobody is asked to pair for it. The holders stay members, "
        "and their invitations keep working until you revoke them under “Members”.",
        button="Cancel the set-up",
        back=reverse("admin:setup"),
    )


def _render(ctx: MemberContext, form: forms.Form, title: str, caution: str = "") -> HttpResponse:
    delivery = (
        "Each new holder gets a link by e-mail."
        if invitation_emails.is_smtp_configured()
        else "This coordinator has no mail server (SMTP), so you get a link to pass on to each new holder."
    )
    return ctx.render_form(
        form,
        title=title,
        lead=f"{delivery} The holders set up the Quorate Signer app on their own computers, compare one code "
        "in a call, and approve the new key.",
        caution=caution,
        button="Invite the holders",
        back=reverse("admin:setup"),
        needs_recent=True,
    )


def _check_preset_tokens(network: str) -> tuple[dict[str, Any], str]:
    """Return the policy changes that add the network's stablecoins, or no changes and the reason."""
    tokens = [
        {"symbol": each.symbol, "chain": each.chain, "contract": each.contract, "decimals": each.decimals}
        for each in PRESETS
        if each.chain == network and each.contract
    ]
    changes = {"book": {"tokens": tokens}} if tokens else {}
    blank = Vault(policy=policies.initial_policy(str(uuid.uuid4())).encode().decode())
    try:
        # The returned warnings ask for a comparison with the issuer's documentation, the presets' source.
        check_proposed_tokens(blank, changes)
    except ServiceError as error:
        return {}, f"No stablecoins were added. You can add them to the address book later. {error.message}"
    return changes, ""


def _invite_holders(ctx: MemberContext, vault: Vault, values: dict[str, Any]) -> HttpResponse:
    """Plan the key and invite its holders, in the caller's transaction. Raises ServiceError."""
    members: list[Member] = []
    for text, role in zip(values["holders"], values["roles"], strict=True):
        member = _find_or_create_member(ctx, holder_list.parse_entry(text), role)
        if member in members:
            raise invalid("holders", f"“{text}” is listed twice")
        if any(other.name.casefold() == member.name.casefold() for other in members):
            raise invalid("holders", f"two holders are called “{member.name}”; enter their full names")
        members.append(member)
    plan = key_plans.plan_key(
        requester=ctx.member,
        vault=vault,
        holders=members,
        threshold=values["threshold"],
        network=values.get("network"),
    )
    nodes = key_plans.find_holder_nodes(plan)
    if links := [(each, link) for each in members if not nodes[each] and (link := _invite(ctx, each))]:
        return ctx.render_secret(
            "holder_links",
            reverse("desk:people", args=[ctx.organisation.pk]),
            "open each holder's invitation here and create a new link",
            title=f"Links for the holders of {vault.name}",
            links=links,
        )
    return HttpResponseRedirect(reverse("admin:setup"))


def _find_or_create_member(ctx: MemberContext, entry: HolderEntry, role: str) -> Member:
    if member := holder_list.find_member(ctx.organisation, entry):
        if role not in ("", member.role):
            raise invalid(
                "roles",
                f"“{member.name}” is already a member, with the role {member.get_role_display()}; change "
                "that role under “Members”",
            )
        return member
    if not entry.email:
        raise invalid("holders", f"“{entry.name}” is neither an e-mail address nor a member's username")
    try:
        return invitations.create_member(
            actor=ctx.actor,
            organisation=ctx.organisation,
            username=entry.username,
            name=entry.name,
            email=entry.email,
            role=role or Role.APPROVER,
        )
    except ServiceError as error:
        # Otherwise an error about the member's name would appear at the vault's name.
        raise invalid("holders", f"“{entry.email}” cannot be invited ({error.message})") from None


def _invite(ctx: MemberContext, member: Member) -> str:
    """Give a holder a way to add a node. Return a link to pass on, or ""."""
    # An invitation enrols only a member's first node.
    if member.user.last_login is not None or not invitations.lacks_first_node(member):
        if invitations.may_add_own_node(member):
            return ""
        return invitations.node_link(ctx.base_url, invitations.replace_enrolment_code(ctx.actor, member))
    earlier: Invitation | None = getattr(member, "invitation", None)
    if earlier and earlier.is_usable and earlier.may_add_node:
        return ""
    require_exclusive_user(ctx, member.user)
    by_email = invitation_emails.is_smtp_configured() and bool(member.user.email)
    invitation, code = invitations.invite(
        actor=ctx.actor, member=member, by_email=by_email, may_add_node=True
    )
    if by_email:
        task_queue.enqueue_on_commit(invitation_emails.SEND_TASK, invitation.pk)
        return ""
    return recovery.recovery_link(ctx.base_url, code)
