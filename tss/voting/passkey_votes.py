"""Verification of the votes that members sign with passkeys. Every node verifies them again (R7, R9)."""

from collections.abc import Callable
from dataclasses import replace

from django.utils import timezone

from quorate.audit import throttle
from tss.documents import cards_of, intent_of
from tss.errors import ItemRefused
from tss.models import SignedBy, TssRequest, Voter
from tss.requests import expiry
from tss.voting.counting import Ballot, cast
from tss.voting.node_decisions import record, voter_of
from vaults.actors import Actor
from vaults.models import Node
from wire.canonical_json import Json
from wire.holder_card import HolderCard
from wire.passkey_approval import PasskeyApproval
from wire.vote_checks import check_passkey
from wire.webauthn_assertion import PasskeyError

# This many of a holder's newest requests are searched for the request to which a wrong signature belongs.
_MAX_CANDIDATES = 20


def vote(*, actor: Actor, node: Node, value: Json, then: Callable[[int], None]) -> None:
    """Verify and count a passkey vote for the holder `node`.

    An approval counts once the holder's node has approved too; a rejection or withdrawal counts immediately
    (R13). `on_counted` runs in the vote's transaction and receives the authenticator's signature counter. The
    caller must have checked that the actor may vote for the holder. Raises ItemRefused, or WireError for a
    malformed value.
    """
    approval = PasskeyApproval.from_json(value, "vote")
    if approval.node_id != node.tss_node_id:
        raise ItemRefused("foreign_node", "the vote is another holder's")
    voter = voter_of(node, approval.digest)
    request = voter.request
    try:
        counter = check_passkey(approval, intent_of(request.intent), approval.digest, cards_of(request))
    except PasskeyError as error:
        raise _refused(voter, approval, error) from None
    # The roster dates from the request's creation. A passkey that was removed from the card since then does
    # not count.
    if HolderCard.from_json(node.holder_card).credential(approval.credential_id) is None:
        raise _refused(
            voter, approval, PasskeyError("former_credential", "the passkey is on the holder's card no more")
        )
    if timezone.now() >= request.expires_at:
        expiry.expire(request.id)
    ballot = Ballot(
        actor=actor,
        kind=SignedBy.PASSKEY,
        decision=approval.decision,
        time=approval.time,
        reason=approval.reason,
        signed=approval.to_json(),
    )
    cast(voter, ballot, lambda: then(counter))


def _refused(voter: Voter, approval: PasskeyApproval, error: PasskeyError) -> ItemRefused:
    """Audit an invalid passkey vote, and return the error for it.

    A valid vote for another request raises an alarm, because somebody has replayed it (P02).
    """
    other = _meant(voter, approval) if error.code == "wrong_challenge" else None
    if throttle.due((voter.node_id, "passkey", other or error.code)):
        if other:
            record(voter, "alarm", f"a passkey vote about request {other} was handed in for this one")
        else:
            record(voter, "denied", f"the passkey vote does not count: {error.code}")
    if other:
        return ItemRefused("digest_mismatch", f"the passkey signed for request {other}, not for this one")
    return ItemRefused(error.code, error.message)


def _meant(voter: Voter, approval: PasskeyApproval) -> str | None:
    """Return the id of another recent request of this holder for which the passkey vote is valid, or None."""
    others = TssRequest.objects.filter(voters__node=voter.node).exclude(pk=voter.request_id)
    for other in others.order_by("-created_at")[:_MAX_CANDIDATES]:
        moved = replace(approval, digest=bytes.fromhex(other.digest))
        try:
            check_passkey(moved, intent_of(other.intent), moved.digest, cards_of(other))
        except PasskeyError:
            continue
        return other.id
    return None
