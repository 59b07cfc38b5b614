"""Warnings for open requests: about their consequences, and about people who have lost their rights.

A flag revokes nothing. An approval is the signature of a node in the signed roster, and no account change at
the coordinator can undo it. A user who doubts it must cancel the request or have the holder withdraw.
"""

from tss.approval_cache import get_approvals
from tss.documents import parse_intent
from tss.models import OPEN_STATES, Decision, TssRequest
from tss.reports.lockouts import find_new_lockouts
from tss.responses import Notice
from tss.selectors import NEW_GROUP_TYPES, list_replaced_nodes
from vaults.models import ApiKey, Member, Node
from vaults.scopes import VOTING_ROLES
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.summaries.warnings import warn_of_large_group
from wire.votes.passkey_approval import PasskeyApproval


def list_review_flags(request: TssRequest) -> list[Notice]:
    """Return warnings about an open request. Reads its approvals."""
    if request.state not in OPEN_STATES:
        return []
    return [*_flag_approvers(request), *_flag_requester(request), *list_consequences(request)]


def list_consequences(request: TssRequest) -> list[Notice]:
    """Return the warnings about what the request would leave behind."""
    try:
        found = find_new_lockouts(request)
        found.update(("no_ecdsa", text) for text in warn_of_large_group(parse_intent(request.intent)))
    except CanonicalError, WireError:
        return []
    flags = [_build_flag(code, text.removesuffix(".")) for code, text in found.items() if text]
    return flags + _flag_replaced_nodes(request)


def describe_consequences(request: TssRequest) -> list[str]:
    """Return the same warnings as sentences, for the requester."""
    return [f"{each['message'][:1].upper()}{each['message'][1:]}." for each in list_consequences(request)]


def _flag_replaced_nodes(request: TssRequest) -> list[Notice]:
    """Flag the replaced nodes that would get a share of a new group. The API can still name such nodes."""
    if request.type not in NEW_GROUP_TYPES:
        return []
    replaced = list_replaced_nodes(request.organisation_id)
    text = "the node {} gets a share, but a vault has replaced it, so a thief may have it"
    return [
        _build_flag("replaced_node", text.format(each.name), [each.node_id])
        for each in request.voters.all()
        if each.target and each.node_id in replaced
    ]


def _flag_approvers(request: TssRequest) -> list[Notice]:
    approved = {row.voter_id for row in get_approvals(request) if row.decision == Decision.APPROVE}
    owned = Node.objects.filter(pk__in=approved, owner__isnull=False)
    notices = []
    for node in owned.select_related("owner__user").order_by("pk"):
        if node.owner is not None and (lost_rights := _explain_lost_rights(node.owner)):
            code, reason = lost_rights
            message = f"the node {node.name} has approved, but its owner, {node.owner.name}, {reason}"
            notices.append(_build_flag(f"approver_{code}", message, [node.pk]))
    votes = {x.approver: x.signed for x in get_approvals(request) if x.approver in approved}
    for member in Member.objects.filter(pk__in=votes).select_related("user").order_by("pk"):
        passkey = PasskeyApproval.from_json(votes[str(member.pk)]).credential_id.hex()
        has_passkey = Member.objects.filter(pk=member.pk, user__passkeys__credential_id=passkey).exists()
        removed = None if has_passkey else ("passkey_removed", "that passkey has been removed")
        if lost_rights := _explain_lost_rights(member) or removed:
            message = f"{member.name} has approved, but {lost_rights[1]}"
            notices.append(_build_flag(f"approver_{lost_rights[0]}", message, [str(member.pk)]))
    return notices


def _flag_requester(request: TssRequest) -> list[Notice]:
    member = request.requester_member
    if member is not None and not member.user.is_active:
        return [
            _build_flag(
                "requester_disabled", f"the account of the requester, {member.name}, has been disabled"
            )
        ]
    try:
        public_key = parse_intent(request.intent).requester.api_key
    except CanonicalError, WireError:
        return []
    if ApiKey.objects.filter(public_key=public_key, revoked_at__isnull=False).exists():
        return [_build_flag("requester_key_revoked", "the API key that created the request has been revoked")]
    return []


def _explain_lost_rights(member: Member) -> tuple[str, str] | None:
    """Return a code and a text that say why the member can no longer approve, or None if the member can."""
    if not member.user.is_active:
        return "disabled", "has been disabled"
    if member.role not in VOTING_ROLES:
        return "demoted", f"now has the role {member.role}, which cannot approve requests"
    return None


def _build_flag(code: str, message: str, node_ids: list[str] | None = None) -> Notice:
    return {"code": code, "message": message, "node_ids": node_ids or []}
