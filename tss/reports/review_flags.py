"""Warnings for open requests whose requester or approvers have since lost their rights (A15).

A flag revokes nothing. An approval is the signature of a node in the signed roster, and no account change at
the coordinator can undo it. A user who doubts it must cancel the request or have the holder withdraw.
"""

from tss.approval_cache import approvals_of
from tss.documents import intent_of
from tss.models import OPEN_STATES, Decision, TssRequest
from tss.responses import Notice
from vaults.models import ApiKey, Member, Node
from vaults.scopes import VOTING_ROLES
from wire.canonical_json import CanonicalError
from wire.fields import WireError


def flags(request: TssRequest) -> list[Notice]:
    """Return warnings about the approvers and the requester of an open request. Reads the request's
    approvals.
    """
    if request.state not in OPEN_STATES:
        return []
    return [*_of_approvers(request), *_of_the_requester(request)]


def _of_approvers(request: TssRequest) -> list[Notice]:
    approved = {row.node_id for row in approvals_of(request) if row.decision == Decision.APPROVE}
    owned = Node.objects.filter(pk__in=approved, owner__isnull=False)
    notices = []
    for node in owned.select_related("owner__user").order_by("pk"):
        if node.owner is not None and (lost_rights := _left(node.owner)):
            code, reason = lost_rights
            message = f"{node.name} has approved, but {node.owner.name}, who owns it, {reason}"
            notices.append(_flag(f"approver_{code}", message, [node.pk]))
    return notices


def _of_the_requester(request: TssRequest) -> list[Notice]:
    member = request.requester_member
    if member is not None and not member.user.is_active:
        return [_flag("requester_disabled", f"{member.name}, who asked for it, is disabled")]
    try:
        public_key = intent_of(request.intent).requester.api_key
    except (CanonicalError, WireError):
        return []
    if ApiKey.objects.filter(public_key=public_key, revoked_at__isnull=False).exists():
        return [_flag("requester_key_revoked", "the API key that asked for it is revoked")]
    return []


def _left(member: Member) -> tuple[str, str] | None:
    """Return a code and a text that say why the member can no longer approve, or None if the member can."""
    if not member.user.is_active:
        return "disabled", "is disabled"
    if member.role not in VOTING_ROLES:
        return "demoted", f"has the role {member.role} now, which does not vote"
    return None


def _flag(code: str, message: str, node_ids: list[str] | None = None) -> Notice:
    return {"code": code, "message": message, "node_ids": node_ids or []}
