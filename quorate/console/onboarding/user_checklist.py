"""The onboarding checklist, which shows a user what to set up and links to the page of each step."""

from typing import Any

from django.urls import reverse

from quorate.accounts.services import invitations
from quorate.console import account_urls
from quorate.console.actions import PAIRING, PINNING, ActionLink, new_node_actions
from quorate.console.onboarding.checklists import Checklist, OnboardingStep, StepState
from quorate.console.onboarding.vault_checklists import list_vault_checklists
from quorate.console.permissions import Viewer
from quorate.status.node_setup import NodeProgress, load_progress, node_page_url
from quorate.vault_setup.key_plans import select_planned_nodes
from vaults.models import Member, Node, Role, Vault
from vaults.scopes import VOTING_ROLES
from vaults.selectors import groups_in_use, retired_nodes

_JOINED, _PINNED, _PASSKEY = "Node joined", "Other holders pinned", "Passkey linked"
_NOTIFICATIONS, _BACKUP = "Notifications tested", "Backup made"
_NOT_REPORTED = "Your node does not report this, because it runs an older release or has not been started."


def checklist_context(viewer: Viewer) -> dict[str, Any]:
    """Return the context of parts/checklists.html, and of the live updates of parts/onboarding.html."""
    own = Node.objects.exclude(pk__in=retired_nodes()).filter(owner__user=viewer.user)
    nodes = load_progress(own, select_planned_nodes(viewer.organisations))
    has_key = any(each.backed_up is not None for each in nodes) or (
        groups_in_use().filter(vault__organisation__in=viewer.works_in).exists()
    )
    checklists = [Checklist(f"Your node {each.node.name}", node_steps(each)) for each in nodes]
    if not nodes:
        checklists += _checklists_without_node(viewer)
    checklists[:0] = list_vault_checklists(viewer, has_key=has_key)
    return {
        "checklists": checklists,
        "open_steps": sum(step.is_open for each in checklists for step in each.steps),
        "live_url": reverse("admin:setup_live"),
        "is_live": True,
    }


def node_steps(progress: NodeProgress) -> tuple[OnboardingStep, ...]:
    """Return the five steps for a node that has joined."""
    return (
        OnboardingStep(_JOINED, StepState.DONE),
        _pin_step(progress),
        _passkey_step(progress),
        _notification_step(progress),
        _backup_step(progress),
    )


def _pin_step(progress: NodeProgress) -> OnboardingStep:
    acts = PAIRING, PINNING
    if not progress.peers:
        return OnboardingStep(_PINNED, StepState.LATER, "No other holder's node has joined yet.")
    if progress.unpinned is None:
        return OnboardingStep(_PINNED, StepState.UNKNOWN, _NOT_REPORTED, acts)
    if not progress.unpinned:
        return OnboardingStep(_PINNED, StepState.DONE)
    advice = []
    if holders := [each for each in progress.unpinned if each not in progress.candidates]:
        advice.append(
            "Pair with these holders in one call, so that your node shares a key only with their real "
            f"nodes: {', '.join(holders)}."
        )
    if progress.candidates:
        advice.append(
            f"Your node is in no group with these nodes: {', '.join(progress.candidates)}. Pair only with "
            "the people with whom you are going to hold a key."
        )
    return OnboardingStep(_PINNED, StepState.OPEN, " ".join(advice), acts)


def _passkey_step(progress: NodeProgress) -> OnboardingStep:
    if progress.has_passkey:
        return OnboardingStep(_PASSKEY, StepState.DONE)
    detail = (
        "With a passkey on your node, you can approve and freeze from your phone. Link it while no request "
        "for a new key or new holders is waiting, because such a request would have to be made again."
    )
    acts = (ActionLink("Link a passkey", account_urls.PASSKEYS),)
    return OnboardingStep(_PASSKEY, StepState.OPEN, detail, acts)


def _notification_step(progress: NodeProgress) -> OnboardingStep:
    acts = (ActionLink("Set up notifications", node_page_url("/messages")),)
    if progress.notifications is None:
        return OnboardingStep(_NOTIFICATIONS, StepState.UNKNOWN, _NOT_REPORTED, acts)
    if progress.notifications:
        return OnboardingStep(_NOTIFICATIONS, StepState.DONE)
    detail = (
        "Your node sends you each request with the confirmation code that you need to approve on a phone."
    )
    return OnboardingStep(_NOTIFICATIONS, StepState.OPEN, detail, acts)


def _backup_step(progress: NodeProgress) -> OnboardingStep:
    if progress.backed_up is None:
        return OnboardingStep(_BACKUP, StepState.LATER, "Your node has no key share to back up yet.")
    if progress.backed_up:
        return OnboardingStep(_BACKUP, StepState.DONE)
    detail = "Your node has a key share that is in no backup, so it would be lost with the machine."
    return OnboardingStep(
        _BACKUP, StepState.OPEN, detail, (ActionLink("Make a backup", node_page_url("/backup")),)
    )


def _checklists_without_node(viewer: Viewer) -> list[Checklist]:
    """Return the checklist of a viewer who may approve but owns no node, or nothing for other viewers."""
    members = list(Member.objects.filter(user=viewer.user, role__in=VOTING_ROLES).order_by("created_at"))
    # A listed approver needs no node (R42).
    vaults = (
        Vault.objects.filter(organisation=x.organisation_id, policy__contains=str(x.pk)) for x in members
    )
    if not members or any(each.exists() for each in vaults):
        return []
    purpose = "You approve with a signer node, a small program on your own computer."
    if invited := next(filter(invitations.may_add_own_node, members), None):
        url = reverse("desk:own_node", args=[invited.organisation_id])
        first = OnboardingStep(_JOINED, StepState.OPEN, purpose, (ActionLink("Add my node", url),))
    else:
        # Administrators and operators can work without a node, so nothing reminds them.
        is_needed = any(member.role == Role.APPROVER for member in members)
        detail = purpose if viewer.administers else f"{purpose} {_ask_administrators(viewer)}"
        state, acts = StepState.OPEN if is_needed else StepState.LATER, new_node_actions(viewer)
        if is_needed:
            detail += " If you will approve only payments, you need no node: create a passkey, and ask to be"
            detail += " added to the vault's approvers."
            acts = (*acts, ActionLink("Create a passkey", account_urls.PASSKEYS))
        first = OnboardingStep(_JOINED, state, detail, acts)
    later = (OnboardingStep(title, StepState.LATER) for title in (_PINNED, _PASSKEY, _NOTIFICATIONS, _BACKUP))
    return [Checklist("Your node", (first, *later))]


def _ask_administrators(viewer: Viewer) -> str:
    administrators = Member.objects.filter(
        organisation__in=viewer.organisations, role=Role.ADMIN, user__is_active=True
    )
    names = ", ".join(administrators.order_by("name").values_list("name", flat=True)[:3])
    whom = f"an administrator ({names})" if names else "an administrator"
    return f"Ask {whom} to add your node and send you its link."
