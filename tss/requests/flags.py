"""What people should look at again: words of those who could not give them any more (A15).

Nothing is undone by it. A holder's approval is a signature of a node that stands in the signed roster, and no
change of accounts at this site takes it back; who doubts it cancels the request, or has the holder withdraw.
"""

from tss.documents import intent_of
from tss.models import OPEN_STATES, Decision, TssRequest
from tss.requests.approvals import approvals_of
from tss.responses import Notice
from vaults.models import ApiKey, Member, Node
from vaults.scopes import VOTING_ROLES
from wire.canonical import CanonicalError
from wire.fields import WireError


def flags(request: TssRequest) -> list[Notice]:
    """[{code, message, node_ids}] of an open request, as its people are now; reads `approvals`."""
    if request.state not in OPEN_STATES:
        return []
    return [*_of_approvers(request), *_of_the_requester(request)]


def _of_approvers(request: TssRequest) -> list[Notice]:
    approved = {row.node_id for row in approvals_of(request) if row.decision == Decision.APPROVE}
    owned = Node.objects.filter(pk__in=approved, owner__isnull=False)
    found = []
    for node in owned.select_related("owner__user").order_by("pk"):
        if node.owner is not None and (left := _left(node.owner)):
            code, why = left
            words = f"{node.name} has approved, but {node.owner.name}, who owns it, {why}"
            found.append(_flag(f"approver_{code}", words, [node.pk]))
    return found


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
    """Why the member could not approve today, as a code and in words."""
    if not member.user.is_active:
        return "disabled", "is disabled"
    if member.role not in VOTING_ROLES:
        return "demoted", f"has the role {member.role} now, which does not vote"
    return None


def _flag(code: str, message: str, node_ids: list[str] | None = None) -> Notice:
    return {"code": code, "message": message, "node_ids": node_ids or []}
