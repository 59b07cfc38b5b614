"""The checklists that lead to a vault's first key, and show which invited holders are still missing."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from django.db.models import Prefetch, Q
from django.urls import reverse

from chains.evm_networks import evm_chain_id, labelled_name
from quorate.accounts.services.invitations import select_without_first_node
from quorate.console.actions import ActionLink, new_vault_actions
from quorate.console.onboarding.checklists import Checklist, OnboardingStep, StepState
from quorate.console.organisation.invitation_status import describe_invitation
from quorate.console.permissions import Viewer
from quorate.dashboard.models import KeyPlan
from quorate.networks.reader import list_connected_chains
from quorate.vault_setup import key_plans
from quorate.vault_setup.archiving import in_archive
from tss.models import RequestType, TssRequest
from vaults.models import Member, Node

_NETWORK = "Network connected"


def list_vault_checklists(viewer: Viewer, *, has_key: bool) -> list[Checklist]:
    """Return a checklist for each planned key that concerns the viewer, or for the organisation's first."""
    if not viewer.organisations:
        return []
    plans = KeyPlan.objects.filter(Q(vault__organisation__in=viewer.works_in) | Q(holders__user=viewer.user))
    holders = Prefetch("holders", Member.objects.order_by("name", "pk"))
    plans = plans.select_related("vault").prefetch_related(holders).distinct().order_by("vault__name")
    if plans:
        nodes = key_plans.find_holder_nodes(*plans)
        new = set(select_without_first_node().filter(pk__in=[each.pk for each in nodes]))
        joined = {each: _joined_step(each, node, is_new=each in new) for each, node in nodes.items()}
        return [_plan_checklist(viewer, plan, nodes, joined) for plan in plans]
    if has_key or not viewer.works_in:
        return []
    return [Checklist("Your organisation", (_first_vault_step(viewer), _network_step()))]


def _first_vault_step(viewer: Viewer) -> OnboardingStep:
    requests = TssRequest.objects.filter(organisation__in=viewer.works_in, type=RequestType.KEY_GEN)
    if (
        request_id := requests.exclude(in_archive("vault"))
        .order_by("-id")
        .values_list("id", flat=True)
        .first()
    ):
        link = ActionLink("Open the request", reverse("admin:request", args=[request_id]))
        detail = "The key has been requested. The request shows what is still missing."
        return OnboardingStep("Key generated", StepState.OPEN, detail, (link,))
    first, *others = new_vault_actions(viewer)
    detail = "Name the vault, and choose the people who will hold its key."
    acts = (first, *(replace(act, quiet=True) for act in others))
    return OnboardingStep("Vault created", StepState.OPEN, detail, acts)


def _network_step(network: str = "") -> OnboardingStep:
    """Return the step for the RPC provider of an EVM network, or of any if `network` is ""."""
    connected = list_connected_chains()
    if network in connected or (connected and not network):
        return OnboardingStep(_NETWORK, StepState.DONE)
    detail = (
        f"Balances and broadcasting on {labelled_name(network) or 'EVM networks'} need an RPC provider. The "
        f"operator sets ETHEREUM_NODES={evm_chain_id(network) or 1}=https://... and restarts the "
        "coordinator: see “Connect a network” in the installation guide. The key does not wait for this."
    )
    return OnboardingStep(_NETWORK, StepState.OPEN, detail)


def _plan_checklist(
    viewer: Viewer,
    plan: KeyPlan,
    all_nodes: Mapping[Member, Node | None],
    joined: Mapping[Member, OnboardingStep],
) -> Checklist:
    is_administrator = viewer.may_administer(plan.vault)
    # The holders may have changed between the queries.
    holders = [each for each in plan.holders.all() if each in joined]
    nodes = [node for each in holders if (node := all_nodes[each])]
    steps = [joined[each] for each in holders]
    steps += _paired_step(nodes, is_complete=len(nodes) == len(holders)), _request_step(plan)
    if not is_administrator:
        steps = [replace(step, acts=()) for step in steps]
    elif evm_chain_id(plan.network):
        steps.append(_network_step(plan.network))
    return Checklist(f"Vault {plan.vault.name} (threshold {plan.threshold})", tuple(steps))


def _joined_step(member: Member, node: Node | None, *, is_new: bool) -> OnboardingStep:
    title = f"Node of {member.name} joined"
    url = f"{reverse('desk:new_node', args=[member.organisation_id])}?owner={member.pk}"
    if node is not None:
        detail = "" if node.name == member.name else f"The node is called {node.name}."
        link = ActionLink("Use another computer", url, quiet=True)
        return OnboardingStep(title, StepState.DONE, detail, (link,))
    title = f"Waiting for the node of {member.name}"
    if (invitation := describe_invitation(member)) and is_new:
        link = ActionLink("Manage invitation", reverse("desk:invitation", args=[member.pk]), quiet=True)
        detail = f"{invitation.label}. {invitation.meaning} Tell them yourself where your team gets the app."
        return OnboardingStep(title, StepState.OPEN, detail, (link,))
    link = ActionLink("Create a new link", url, quiet=True)
    detail = f"{member.name} has an account, and must still paste their link into the Quorate Signer app."
    return OnboardingStep(title, StepState.OPEN, detail, (link,))


def _paired_step(nodes: Sequence[Node], *, is_complete: bool) -> OnboardingStep:
    title = "Holders paired"
    if not is_complete:
        return OnboardingStep(
            title, StepState.LATER, "When all nodes have joined, the holders meet in a call."
        )
    missing = [node.name for node in nodes if not key_plans.has_pinned_all(node, nodes)]
    if not missing:
        return OnboardingStep(title, StepState.DONE)
    how = "All holders meet in one call, and compare the code that their nodes show."
    return OnboardingStep(title, StepState.OPEN, f"{how} Still missing: {', '.join(missing)}.")


def _request_step(plan: KeyPlan) -> OnboardingStep:
    title = "Key requested"
    changes = (
        ActionLink("Change the holders", reverse("desk:invited_holders", args=[plan.pk]), quiet=True),
        ActionLink("Cancel the set-up", reverse("desk:cancel_setup", args=[plan.pk]), quiet=True),
    )
    if plan.problem:
        return OnboardingStep(title, StepState.OPEN, f"The set-up cannot continue. {plan.problem}", changes)
    detail = "This happens by itself after the pairing. Each holder then approves on their node's page."
    return OnboardingStep(title, StepState.LATER, detail, changes)
