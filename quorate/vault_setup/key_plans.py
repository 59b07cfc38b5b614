"""The way from a list of invited holders to the request for a vault's first key.

A periodic task creates the Main group when every holder has a node, so that the nodes can pair. It requests
the key when they report that they have pinned each other. An earlier request would become invalid as soon as
a holder links a passkey. The reports decide only the moment: every node verifies the request itself.
"""

import logging
from collections.abc import Iterable, Sequence
from uuid import UUID

from django.db import transaction

from quorate.dashboard.models import KeyPlan
from quorate.status.node_setup import current_report
from tss.builders import RequestParams
from tss.models import OPEN_STATES, RequestType, State, TssRequest
from tss.selectors import list_replaced_nodes
from tss.services import create_request
from vaults import policies
from vaults import services as vaults
from vaults.actors import Actor
from vaults.errors import ServiceError, invalid, wrong_state
from vaults.models import Group, GroupType, Member, Node, Role, Vault
from vaults.revocations import changes
from vaults.scopes import VOTING_ROLES
from vaults.selectors import retired_nodes
from vaults.services.group_changes import retire_group
from vaults.services.vaults import check_threshold

logger = logging.getLogger(__name__)


def plan_key(
    *, requester: Member, vault: Vault, holders: Sequence[Member], threshold: int, network: str | None
) -> KeyPlan:
    """Create or replace the vault's plan. The `network` None keeps the earlier one. Raises ServiceError."""
    check_threshold(len(holders), threshold)
    with transaction.atomic():
        vaults.lock_vault(vault)
        if _is_key_requested(vault):
            raise wrong_state("This vault already has a key, or an open request for its key.")
        if len(holders) < (needed := policies.current_policy(vault).required_approvals):
            raise invalid("holders", f"must name at least {needed} people, as the vault policy requires")
        values = {"requester": requester, "threshold": threshold, "problem": ""}
        plan, _ = KeyPlan.objects.update_or_create(
            vault=vault, defaults=values if network is None else values | {"network": network}
        )
        plan.holders.set(holders)
        detail = {"threshold": threshold, "holders": [str(member.pk) for member in holders]}
        Actor.of_member(requester).record_change("vault.key_planned", vault, detail)
    return plan


def cancel_plan(*, actor: Actor, vault: Vault) -> None:
    """Delete the vault's plan and retire its group. Raises ServiceError 2029 if the vault has no plan."""
    with transaction.atomic():
        vaults.lock_vault(vault)
        plan = KeyPlan.objects.filter(vault=vault).first()
        if plan is None:
            raise wrong_state("This set-up has ended. If the key has been requested, cancel that request.")
        _drop_group(plan, actor)
        plan.delete()
        changes.note("key_plan", vault.pk)
        actor.record_change("vault.key_plan_cancelled", vault, {})


def is_planned(vault: Vault) -> bool:
    """Return whether a set-up of the vault is running."""
    return KeyPlan.objects.filter(vault=vault).exists()


def cancel_again(vault_id: str, _: str) -> Vault | None:
    """Cancel a plan that a restore of the database has brought back (`vaults.revocations`)."""
    if vault := Vault.objects.filter(pk=vault_id).first():
        cancel_plan(actor=Actor.system("restore"), vault=vault)
    return vault


def find_holder_nodes(*plans: KeyPlan) -> dict[Member, Node | None]:
    """Return each holder's newest node. A replaced node does not count, because a thief may have it."""
    holders = Member.objects.filter(
        pk__in=KeyPlan.objects.filter(pk__in=[x.pk for x in plans]).values("holders")
    )
    holders = holders.select_related("user", "invitation__code").prefetch_related("user__memberships")
    members = list(holders.order_by("name", "pk"))
    replaced = set[str]().union(*map(list_replaced_nodes, {each.vault.organisation_id for each in plans}))
    nodes = (
        Node.objects.exclude(pk__in=retired_nodes())
        .filter(owner__in=members)
        .exclude(pk__in=replaced)
        .select_related("setup")
    )
    by_owner = {node.owner_id: node for node in nodes.order_by("enrolled_at")}
    return {member: by_owner.get(member.pk) for member in members}


def select_planned_nodes(organisation_ids: Iterable[UUID]) -> Iterable[tuple[UUID, str]]:
    """Select the vault's id and the node's id for each node of a holder in a running set-up."""
    plans = KeyPlan.objects.filter(vault__organisation__in=organisation_ids, holders__nodes__isnull=False)
    return plans.values_list("pk", "holders__nodes")


def has_pinned_all(node: Node, nodes: Sequence[Node]) -> bool:
    """Return whether the node reports a pin of each of the other nodes."""
    report = current_report(node)
    return report is not None and all(report.trusts(other.pk) for other in nodes if other != node)


def advance_plans() -> None:
    """Take the next step of every plan that is ready for it. One failure does not stop the others."""
    for vault in Vault.objects.filter(pk__in=KeyPlan.objects.values("pk")).select_related("organisation"):
        try:
            with transaction.atomic():
                _advance(vault)
                _set_problem(vault.pk, "")
        except ServiceError as error:
            _set_problem(vault.pk, error.message)
        except Exception:
            logger.exception("the planned key of vault %s could not be advanced", vault.pk)


def _advance(vault: Vault) -> None:
    # The lock lets only one of several workers create the group and the request.
    vaults.lock_vault(vault)
    plan = KeyPlan.objects.select_related("requester__user", "group").filter(vault=vault).first()
    if plan is None:
        return
    actor = Actor.of_member(plan.requester)
    if vault.root_keys.exists():
        cancel_plan(actor=Actor.system("setup"), vault=vault)
        return
    if _is_key_requested(vault):
        raise wrong_state("Another request for this vault's key is open. Cancel it to resume the set-up.")
    holders = find_holder_nodes(plan)
    for member in (plan.requester, *holders):
        if not member.user.is_active:
            raise wrong_state(f"The account of {member.name} is disabled.")
        if member in holders and member.role not in VOTING_ROLES:
            raise wrong_state(f"{member.name} has become an auditor, and so cannot approve.")
    if plan.requester.role != Role.ADMIN:
        raise wrong_state(f"{plan.requester.name} chose these holders, but is no longer an administrator.")
    nodes = [node for node in holders.values() if node]
    if len(nodes) < len(holders):
        _drop_group(plan, actor)
        return
    group = _ensure_group(plan, actor, nodes)
    if all(has_pinned_all(node, nodes) for node in nodes):
        create_request(
            RequestParams(
                actor=actor,
                vault=vault,
                type=RequestType.KEY_GEN,
                target_group_id=str(group.pk),
            )
        )
        plan.delete()


def _ensure_group(plan: KeyPlan, actor: Actor, nodes: Sequence[Node]) -> Group:
    """Return the New Main group of these nodes, which replaces a group with other nodes."""
    group, wanted = plan.group, (plan.threshold, {node.pk for node in nodes})
    if group and group.retired_at is None and (group.threshold, _node_ids(group)) == wanted:
        return group
    _drop_group(plan, actor)
    plan.group = vaults.create_group(
        actor=actor,
        vault=plan.vault,
        type=GroupType.MAIN,
        participants=len(nodes),
        threshold=plan.threshold,
        holders=[vaults.HolderChoice(node.pk) for node in nodes],
    )
    plan.save(update_fields=["group"])
    return plan.group


def _drop_group(plan: KeyPlan, actor: Actor) -> None:
    """Retire the plan's group unless a request names it, so that no node is asked to pair for it."""
    group = plan.group
    if group and group.retired_at is None and not TssRequest.objects.filter(target_group=group).exists():
        retire_group(actor=actor, group=group)


def _node_ids(group: Group) -> set[str]:
    return set(group.holders.values_list("node", flat=True))


def _is_key_requested(vault: Vault) -> bool:
    return TssRequest.objects.filter(vault=vault, state__in=(*OPEN_STATES, State.SUCCEEDED)).exists()


def _set_problem(vault_id: UUID, problem: str) -> None:
    KeyPlan.objects.filter(pk=vault_id).exclude(problem=problem).update(problem=problem)
