"""Verification of the votes that members sign with passkeys. Every node verifies them again (R7, R9)."""

from collections.abc import Callable
from dataclasses import replace

from django.utils import timezone

from foundation.audit import throttle
from tss.documents import get_holder_cards, get_outside_voters, parse_intent
from tss.errors import ItemRefused
from tss.models import SignedBy, TssRequest, Voter
from tss.requests import expiry
from tss.voting.apply_decision import VerifiedDecision, count_decision
from tss.voting.node_decisions import record_voter_audit_event, require_voter
from vaults.actors import Actor
from vaults.models import Node
from wire.codec.canonical_json import Json
from wire.holders.holder_card import HolderCard
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError

# This many of a holder's newest requests are searched for the request to which a wrong signature belongs.
_MAX_CANDIDATES = 20


def accept_passkey_vote(*, actor: Actor, node: Node, value: Json, on_counted: Callable[[int], None]) -> None:
    """Verify and count a passkey vote for the holder `node`.

    An approval counts once the holder's node has approved too; a rejection or withdrawal counts immediately
    (R13). `on_counted` runs in the vote's transaction and receives the authenticator's signature counter. The
    caller must have checked that the actor may vote for the holder. Raises ItemRefused, or WireError for a
    malformed value.
    """
    approval = PasskeyApproval.from_json(value, "vote")
    if approval.node_id != node.tss_node_id:
        raise ItemRefused("foreign_node", "the vote belongs to another holder")
    voter = require_voter(node, approval.digest)
    request = voter.request
    try:
        counter = verify_passkey_for_intent(
            approval, parse_intent(request.intent), approval.digest, get_holder_cards(request)
        )
    except PasskeyError as error:
        raise _report_invalid_vote(voter, approval, error) from None
    # The roster dates from the request's creation. A passkey that was removed from the card since then does
    # not count.
    if HolderCard.from_json(node.holder_card).find_credential(approval.credential_id) is None:
        raise _report_invalid_vote(
            voter,
            approval,
            PasskeyError("former_credential", "the passkey has been removed from the holder's card"),
        )
    _count(actor, voter, approval, lambda: on_counted(counter))


def accept_approver_vote(
    *, actor: Actor, request: TssRequest, approval: PasskeyApproval, on_counted: Callable[[int], None]
) -> None:
    """Verify and count the vote of a listed approver (R42), as `accept_passkey_vote` does for a holder."""
    approvers = get_outside_voters(request).approvers
    try:
        intent = parse_intent(request.intent)
        counter = verify_passkey_for_intent(approval, intent, intent.digest(), approvers)
    except PasskeyError as error:
        raise ItemRefused(error.code, error.message) from None
    # An approver has no node, so this row is never stored.
    name = approvers[approval.node_id].name
    voter = Voter(request=request, node_id=approval.node_id, name=name, outside=True)
    _count(actor, voter, approval, lambda: on_counted(counter))


def _count(actor: Actor, voter: Voter, approval: PasskeyApproval, on_counted: Callable[[], None]) -> None:
    request = voter.request
    if timezone.now() >= request.expires_at:
        expiry.expire_request(request.id)
    ballot = VerifiedDecision(
        actor=actor,
        kind=SignedBy.PASSKEY,
        decision=approval.decision,
        time=approval.time,
        reason=approval.reason,
        signed=approval.to_json(),
    )
    count_decision(voter, ballot, on_counted)


def _report_invalid_vote(voter: Voter, approval: PasskeyApproval, error: PasskeyError) -> ItemRefused:
    """Audit an invalid passkey vote, and return the error for it.

    A valid vote for another request raises an alarm, because somebody has replayed it.
    """
    other = _find_signed_request(voter, approval) if error.code == "wrong_challenge" else None
    if throttle.should_record((voter.node_id, "passkey", other or error.code)):
        if other:
            record_voter_audit_event(
                voter,
                "alarm",
                f"a passkey vote that was signed for request {other} was submitted for this request",
            )
        else:
            record_voter_audit_event(voter, "denied", f"the passkey vote was refused: {error.code}")
    if other:
        return ItemRefused(
            "digest_mismatch", f"the passkey vote was signed for request {other}, not for this request"
        )
    return ItemRefused(error.code, error.message)


def _find_signed_request(voter: Voter, approval: PasskeyApproval) -> str | None:
    """Return the id of another recent request of this holder for which the passkey vote is valid, or None."""
    others = TssRequest.objects.filter(voters__node=voter.node).exclude(pk=voter.request_id)
    for other in others.order_by("-created_at")[:_MAX_CANDIDATES]:
        moved = replace(approval, digest=bytes.fromhex(other.digest))
        try:
            verify_passkey_for_intent(
                moved, parse_intent(other.intent), moved.digest, get_holder_cards(other)
            )
        except PasskeyError:
            continue
        return other.id
    return None
