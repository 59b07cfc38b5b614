"""Verification of the nodes' signed approvals, rejections and withdrawals, and of their refusals."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from django.utils import timezone

from foundation.audit import throttle
from foundation.db import CompiledQuery, execute_batch
from tss.approval_cache import cache_voters, get_voters
from tss.ceremonies import supervisor
from tss.ceremonies.failure_reasons import CANNOT_DEAL, REFUSED, quote_node
from tss.documents import get_holder_cards, load_certificate, parse_intent, parse_manifest
from tss.errors import ITEM_ERRORS, ItemRefused
from tss.models import (
    OPEN_STATES,
    Ceremony,
    CeremonyState,
    Refusal,
    RequestEvent,
    RequestType,
    SignedBy,
    TssRequest,
    Voter,
)
from tss.outside_voters import parse_asked
from tss.requests import expiry
from tss.requests.lifecycle import record_event
from tss.requests.locking import retry_on_conflict
from tss.requests.replaced_nodes import REFRESH_NEEDED
from tss.share_proofs import needs_proved_approvals
from tss.sync import proof_cache
from tss.voting.apply_decision import VerifiedDecision, count_decisions, has_lost_veto
from tss.voting.objections import record_objection
from vaults.actors import Actor
from vaults.models import Holder, Node
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader
from wire.history.proofs import (
    STATEMENT_PROOFS_SINCE,
    has_further_voters,
    has_proofs,
    is_vote_proved,
    needs_target_proof,
    needs_vote_proof,
)
from wire.holders.holder_card import HolderCard
from wire.node_api.node_api_limits import MAX_CODE, MAX_REASON, NO_CODE, WRONG_CODE
from wire.votes import approval as wire_approval

# A node may change its refusal while its operator fixes the problem, but it must not fill the log.
_MAX_REFUSALS = 20
# This many of a node's newest requests are searched for the request to which a wrong signature belongs.
_MAX_CANDIDATES = 20
# The subquery finds the request first. Otherwise Postgres might scan all requests that the node ever voted
# on.
_VOTER = CompiledQuery(
    lambda node, digest: Voter.objects.select_related("request").filter(
        node=node, request=TssRequest.objects.filter(digest=digest).values("pk")[:1]
    )
)
_REQUEST = CompiledQuery(lambda digest: TssRequest.objects.filter(digest=digest))
_VOTERS = CompiledQuery(lambda digest: Voter.objects.filter(request__digest=digest))


def accept_decisions(
    submitted: Sequence[tuple[Node, Json]], early: Sequence[str] = ()
) -> dict[int, Exception]:
    """Verify and count the decisions that nodes submit, and return the errors by position in `submitted`.

    The approval that wins the last vote approves the request, a rejection ends it, and a withdrawal revokes
    an approval. The rejection of a holder without a vote is an objection. Repeating a decision changes
    nothing. `early` has each decision's early messages (`Approval.early`).
    """
    refused: dict[int, Exception] = {}
    approvals: dict[int, wire_approval.NodeApproval] = {}
    for position, (node, value) in enumerate(submitted):
        try:
            approvals[position] = wire_approval.NodeApproval.from_json(value, "decision")
            if approvals[position].node_id != node.tss_node_id:
                raise ItemRefused("foreign_node", "the decision belongs to another node")
        except ITEM_ERRORS as error:
            refused[position] = error
            approvals.pop(position, None)
    votes: dict[int, tuple[Voter, VerifiedDecision]] = {}
    requests = _load_requests(dict.fromkeys(each.digest.hex() for each in approvals.values()))
    for position, approval in approvals.items():
        node, request = submitted[position][0], requests.get(approval.digest.hex())
        try:
            voter = _require_recipient(get_voters(request).get(node.pk) if request else None, node)
            if approval.decision == wire_approval.REJECT and not _has_veto(voter):
                _verify_decision(voter, approval, "")
                record_objection(voter, approval)
                if voter.has_vote:
                    # The node takes itself for a voter, so its holder must learn that the request goes on.
                    raise ItemRefused(
                        "no_vote", "this node is being replaced, so its rejection is only an objection"
                    )
            else:
                _check_can_vote(voter)
                votes[position] = _verify_decision(voter, approval, early[position] if early else "")
        except ITEM_ERRORS as error:
            refused[position] = error
    for voter, ballot in votes.values():
        if ballot.decision == wire_approval.APPROVE:
            proof_cache.confirm_by_approval(voter)
    outcomes = count_decisions(list(votes.values())) if votes else []
    counted = zip(votes, outcomes, strict=True)
    return refused | {position: refusal for position, refusal in counted if refusal is not None}


def _load_requests(digests: Iterable[str]) -> dict[str, TssRequest]:
    """Return the requests that exist, by digest, each with its voters."""
    results = execute_batch(
        *(query.bind(digest=digest) for digest in digests for query in (_REQUEST, _VOTERS))
    )
    requests = {}
    for matches, voters in zip(results[::2], results[1::2], strict=True):
        for request in matches:
            cache_voters(request, voters)
            requests[request.digest] = request
    return requests


def _verify_decision(
    voter: Voter, approval: wire_approval.NodeApproval, early: str
) -> tuple[Voter, VerifiedDecision]:
    """Verify a decision's signature, and expire the request if it is overdue. Raises ItemRefused."""
    # R9: the key comes from the request's roster, not from the node's current card.
    if not approval.verify(require_voter_card(voter).signing_key):
        raise _report_bad_signature(voter, approval)
    if approval.proof or approval.target_proof:
        _check_needs_proofs(voter, approval)
    if timezone.now() >= voter.request.expires_at:
        expiry.expire_request(voter.request_id)
    elif approval.decision == wire_approval.APPROVE:
        _check_counts_for_dealers(voter, approval)
        if voter.request.type != RequestType.SIGN:
            _check_counts_in_entry(voter, approval)
    return voter, VerifiedDecision(
        actor=Actor.of_node(voter.node),
        kind=SignedBy.NODE,
        decision=approval.decision,
        time=approval.time,
        reason=approval.reason,
        signed=approval.to_json(),
        early=early,
    )


def _check_needs_proofs(voter: Voter, decision: wire_approval.NodeApproval) -> None:
    """Raise ItemRefused for a needless share proof, which would make the request's export fail to verify."""
    intent, target = parse_intent(voter.request.intent), parse_manifest(voter.request.manifest)
    # Only the node knows whether a pending change makes the proof necessary.
    is_optional = has_further_voters(intent) and (voter.outside or decision.node_id in intent.eligible)
    if (
        decision.decision != wire_approval.APPROVE
        or (decision.proof and not (is_optional or needs_vote_proof(intent, decision.node_id)))
        or (decision.target_proof and not needs_target_proof(intent, target, decision.node_id))
    ):
        raise ItemRefused("bad_share_proof", "the decision has a share proof that it does not need")


def _check_counts_for_dealers(voter: Voter, approval: wire_approval.NodeApproval) -> None:
    """Raise ItemRefused if the dealers or signers would not count an approval (R42, R43).

    An approval by a holder of the source group may count without a proof (`tss.vote_tally.list_unproved`).
    """
    request, paying = voter.request, parse_manifest(voter.request.manifest)
    intent = parse_intent(request.intent)
    if approval.proof and intent.source and has_further_voters(intent):
        own_set = intent.source.certificate_hash.hex()
        share_set = load_certificate(
            parse_asked(request.outside_voters).main_set if voter.outside else own_set
        )
        if not is_vote_proved(share_set.statement, approval):
            raise _report_bad_proof(voter)
    elif voter.outside and needs_proved_approvals(
        Node.objects.filter(pk__in=paying.node_ids), paying.threshold
    ):
        raise ItemRefused(
            "bad_share_proof",
            "the nodes that sign count an approval only with a proof of the holder's key share: upgrade this"
            f" node to {STATEMENT_PROOFS_SINCE} or newer",
        )


def _report_bad_proof(voter: Voter) -> ItemRefused:
    if throttle.should_record((voter.node_id, "share proof")):
        record_voter_audit_event(voter, "denied", "the approval has no valid proof of the key share")
    return ItemRefused("bad_share_proof", "the approval needs a valid proof of the holder's key share")


def _check_counts_in_entry(voter: Voter, approval: wire_approval.NodeApproval) -> None:
    """Raise ItemRefused if an approval of a proved request would not count in its entry (R38)."""
    if (intent := parse_intent(voter.request.intent)).history is None:
        return
    if not intent.not_before <= approval.time <= intent.expires:
        raise ItemRefused("bad_time", "the approval is dated outside the request's lifetime; check the clock")
    target = parse_manifest(voter.request.manifest)
    if not has_proofs(approval, intent, target, lambda set_hash: load_certificate(set_hash.hex())):
        raise _report_bad_proof(voter)


def accept_refusal(*, node: Node, value: Json) -> None:
    """Record a node's refusal to take part in a request, and fail an open ceremony that needs the node.

    Raises ItemRefused or WireError.
    """
    fields = FieldReader(value, "refusal")
    digest = fields.hex("digest", 32)
    code = fields.text("code", max_length=MAX_CODE)
    message = fields.text("message", max_length=MAX_REASON)
    fields.end()
    voter = _load_recipient(node, digest)

    def step(fresh: TssRequest) -> None:
        if fresh.state not in OPEN_STATES:
            return
        if code == REFRESH_NEEDED and fresh.type == RequestType.SIGN:
            _record_cannot_sign(fresh, node)
        previous = Refusal.objects.filter(request=fresh, node=node).first()
        if previous is not None and (previous.code, previous.message) == (code, message):
            return
        refusal_events = RequestEvent.objects.filter(
            request=fresh, kind="refused", actor=Actor.of_node(node).label
        )
        if refusal_events.count() < _MAX_REFUSALS:
            Refusal.objects.update_or_create(
                request=fresh,
                node=node,
                defaults={"code": code, "message": message, "received_at": timezone.now()},
            )
            # The node has refused nothing, so this belongs neither in the audit log nor in a webhook.
            if code == WRONG_CODE and message.startswith(NO_CODE):
                return
            record_event(
                request=fresh,
                kind="refused",
                actor=Actor.of_node(node),
                detail={"node": node.tss_node_id, "code": code, "message": message},
            )

    # A holder who is only notified needs the proofs too, but nobody waits for that holder.
    if proof_cache.retry_with_more_proofs(voter, code) or not voter.has_vote:
        return
    retry_on_conflict(voter.request_id, step)
    if code == WRONG_CODE:  # This is only feedback, which the holder's approval may have overtaken.
        return
    ceremony = (
        Ceremony.objects.select_related("request")
        .filter(request=voter.request_id, state=CeremonyState.OPEN, members__node=node)
        .first()
    )
    # Once all messages are present, the participants have their certificate (R25), and a refusal is too late.
    if ceremony is not None and ceremony.round < ceremony.rounds:
        supervisor.fail_ceremony(
            ceremony,
            actor=Actor.of_node(node),
            reason=voter.name + REFUSED + quote_node(message, code, voter.request),
            blamed=[ceremony.members.get(node=node).index],
            only_dealing=code in CANNOT_DEAL,
        )


def _record_cannot_sign(request: TssRequest, node: Node) -> None:
    """Stop counting the approval of a node that cannot sign, so that the request waits for another holder."""
    excluded = request.excluded_nodes.split()
    if node.pk not in excluded and request.approvals.filter(node=node, kind=SignedBy.NODE).exists():
        epoch = parse_manifest(request.manifest).epoch
        Holder.objects.filter(group=request.target_group_id, group__epoch=epoch, node=node).update(
            needs_refresh=True
        )
        TssRequest.objects.filter(pk=request.pk).update(excluded_nodes=" ".join((*excluded, node.pk)))


def require_voter(node: Node, digest: bytes) -> Voter:
    """Return the node's `Voter` row for the request with this digest. Raises ItemRefused if it has no vote.

    A node that is not part of the request cannot tell whether the request exists.
    """
    return _check_can_vote(_load_recipient(node, digest))


def _load_recipient(node: Node, digest: bytes) -> Voter:
    return _require_recipient(next(iter(_VOTER(node=node.pk, digest=digest.hex())), None), node)


def _require_recipient(voter: Voter | None, node: Node) -> Voter:
    if voter is None:
        raise ItemRefused("unknown_digest", "this node is not a voter in any request with this digest")
    voter.node = node
    return voter


def _check_can_vote(voter: Voter) -> Voter:
    if not voter.has_vote:
        raise ItemRefused("no_vote", "this node is only notified of the request and cannot vote on it")
    return voter


def _has_veto(voter: Voter) -> bool:
    return voter.has_vote and not has_lost_veto(voter.request, voter)


def require_voter_card(voter: Voter) -> HolderCard:
    """Return the voter's card from the request's rosters. Raises ItemRefused if it is not listed."""
    card = get_holder_cards(voter.request).get(voter.node_id)
    if card is None and not voter.has_vote:
        return HolderCard.from_json(voter.node.holder_card)  # No roster lists a former Main group.
    if card is None:
        raise ItemRefused("unknown_digest", "this node is not a voter in any request with this digest")
    return card


def _report_bad_signature(voter: Voter, approval: wire_approval.NodeApproval) -> ItemRefused:
    """Audit a decision whose signature is invalid, and return the error for it.

    A valid signature over another request's digest raises an alarm, because somebody has replayed it.
    """
    other = _find_signed_request(voter, approval)
    if other is None:
        if throttle.should_record((voter.node_id, "decision")):
            record_voter_audit_event(voter, "denied", "the decision's signature is not valid")
        return ItemRefused("bad_signature", "the decision does not have a valid signature from the holder")
    if throttle.should_record((voter.node_id, "decision", other)):
        record_voter_audit_event(
            voter, "alarm", f"a decision that was signed for request {other} was submitted for this request"
        )
    return ItemRefused(
        "digest_mismatch", f"the decision was signed for request {other}, not for this request"
    )


def _find_signed_request(voter: Voter, approval: wire_approval.NodeApproval) -> str | None:
    """Return the id of another recent request of this node for which the signature is valid, or None."""
    others = Voter.objects.filter(node=voter.node).exclude(request=voter.request_id)
    newest = others.order_by("-request__created_at").values_list("request_id", "request__digest")
    for request_id, digest in newest[:_MAX_CANDIDATES]:
        moved = replace(approval, digest=bytes.fromhex(digest))
        if moved.verify(require_voter_card(voter).signing_key):
            return str(request_id)
    return None


def record_voter_audit_event(voter: Voter, act: str, reason: str) -> None:
    """Write an audit event for a denied or suspicious decision that was submitted in a holder's name."""
    Actor.of_node(voter.node).record_audit_event(
        act, f"tss_request:{voter.request_id}", {"reason": reason}, voter.request.organisation_id
    )
