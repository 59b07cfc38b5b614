"""Retirement of an unused node, which can then join no group.

The node can still connect, because it may have old shares to erase, or requests that a restore needs.
"""

from django.db import transaction
from django.db.models import Q
from django.utils import timezone

from tss.models import OPEN_STATES, TssRequest
from vaults.actors import Actor
from vaults.errors import ErrorCode, ServiceError, wrong_state
from vaults.models import Holder, Node, Role
from vaults.revocations import changes
from vaults.selectors import wallet_signers


def retire_node(*, actor: Actor, node: Node) -> None:
    """Retire a node for good. Repeating the call changes nothing.

    Raises ServiceError 2025 for a member who is not an administrator, or 2029 if the node is in use.
    """
    if actor.member is not None and actor.member.role != Role.ADMIN:
        raise ServiceError(ErrorCode.FORBIDDEN, "Only an administrator can retire a node.")
    with transaction.atomic():
        if use := explain_use(node):
            raise wrong_state(use)
        if Node.objects.filter(pk=node.pk, retired_at=None).update(retired_at=timezone.now()):
            changes.note("node.retired", node.pk)
            actor.record_change("node.retired", node, {"name": node.name})


def explain_use(node: Node) -> str:
    """Return why the node cannot be retired, or "" if it is unused."""
    holders = Holder.objects.filter(Q(node=node) | Q(replacement=node), group__retired_at=None)
    if vault := holders.values_list("group__vault__name", flat=True).first():
        return (
            f"The node is a holder, or is to replace a holder, in the vault {vault}. Remove it from its "
            "group, or delete that group, on the vault's tab “Key holders”. Then you can retire it."
        )
    requests = TssRequest.objects.filter(organisation__nodes=node, state__in=OPEN_STATES)
    if request := requests.filter(voters__node=node, voters__target=True).first():
        return f"The open request {request.pk} would give the node a key share. Cancel that request first."
    if wallet_signers().contains(node):
        return "The node cannot be retired, because it holds the server shares of embedded wallets."
    return ""
