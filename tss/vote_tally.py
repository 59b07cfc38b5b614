"""Vote tallies of a request. They are computed from its documents and decisions, never from a counter."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from tss.approval_cache import get_approvals, get_voters
from tss.documents import (
    get_holder_cards,
    get_outside_voters,
    get_required_votes,
    parse_intent,
    parse_manifest,
)
from tss.models import Decision, SignedBy, TssRequest
from tss.outside_voters import parse_asked
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import WireError
from wire.history.proofs import list_further_voters
from wire.policy.required_approvals import OUTSIDE, SOURCE, RequiredVote
from wire.votes.approval import REJECT, WITHDRAW


@dataclass(frozen=True)
class Tally:
    """The status of one vote.

    `counting` has the nodes that can still be counted, which excludes the requester's own source nodes (R14)
    and holders that rejected, withdrew or were replaced. `received` has those among them that approved.
    """

    vote: RequiredVote
    counting: tuple[str, ...]
    received: tuple[str, ...]

    @property
    def won(self) -> bool:
        return len(self.received) >= self.vote.needed

    @property
    def voters_title(self) -> str:
        side = self.vote.side
        return "people outside the group that signs" if side == OUTSIDE else f"holders of the {side} group"


def get_holder_decisions(request: TssRequest) -> dict[str, str]:
    """Return each holder's effective decision, by node id. Reads the request's approvals.

    An approval is effective once it has every signature that the holder's card requires. A rejection or
    withdrawal needs only one signature (R13). A listed approver decides by passkey alone, under their own id.
    """
    by_node: dict[str, dict[str, str]] = {}
    decisions: dict[str, str] = {}
    for row in get_approvals(request):
        if row.node_id is None:
            decisions[row.approver] = row.decision
        else:
            by_node.setdefault(row.node_id, {})[row.kind] = row.decision
    by_passkey = _get_passkey_holders(request)
    for node_id, by_kind in by_node.items():
        vetoes = [each for each in (REJECT, WITHDRAW) if each in by_kind.values()]
        kinds = {SignedBy.NODE, SignedBy.PASSKEY} if node_id in by_passkey else {SignedBy.NODE}
        if vetoes:
            decisions[node_id] = vetoes[0]
        elif kinds <= set(by_kind):
            decisions[node_id] = str(Decision.APPROVE)
    return decisions


def find_missing_signatures(request: TssRequest) -> dict[str, str]:
    """Return the missing kind of signature (`SignedBy`) of each half-signed approval, by node id."""
    approved_kinds: dict[str, set[str]] = {}
    for row in get_approvals(request):
        if row.decision == Decision.APPROVE and row.node_id:
            approved_kinds.setdefault(row.node_id, set()).add(row.kind)
    by_passkey = _get_passkey_holders(request)
    return {
        node_id: str(SignedBy.NODE if kinds == {SignedBy.PASSKEY} else SignedBy.PASSKEY)
        for node_id, kinds in approved_kinds.items()
        if len(kinds) == 1 and (node_id in by_passkey or kinds == {SignedBy.PASSKEY})
    }


def list_unproved(request: TssRequest) -> set[str]:
    """Return the nodes whose approvals lack a share proof, if the request needs more than t of them (R43).

    Nodes of the previous release give none, and neither does a node that has lost its share.
    """
    intent = parse_intent(request.intent)
    if intent.source is None or get_required_votes(request)[0].needed <= intent.source.threshold:
        return set()
    rows = (x for x in get_approvals(request) if (x.kind, x.decision) == (SignedBy.NODE, Decision.APPROVE))
    further = list_further_voters(intent, parse_manifest(request.manifest))
    return {row.voter_id for row in rows if "proof" not in row.signed} & further


def has_approved_otherwise(request: TssRequest, voter_id: str) -> bool:
    """Return whether the person behind an outside voter has approved with another node or passkey (R42).

    Nodes cannot tell that two voters are one person, so they must never see both approvals.
    """
    people = parse_asked(request.outside_voters).people
    others = {each for each, person in people.items() if person == people.get(voter_id)} - {voter_id}
    rows = [row for row in get_approvals(request) if row.voter_id in others]
    vetoed = {row.voter_id for row in rows if row.decision != Decision.APPROVE}
    return any(row.voter_id not in vetoed for row in rows)


def tally_votes(request: TssRequest, decisions: Mapping[str, str] | None = None) -> tuple[Tally, ...]:
    """Return the tally of each vote that the request must win. Reads the voters if a member made the request.

    `decisions` is the result of `get_holder_decisions`, if the caller already has it. Raises CanonicalError
    or WireError if the stored documents are corrupt.
    """
    if decisions is None:
        decisions = get_holder_decisions(request)
    refused = {node_id for node_id, decision in decisions.items() if decision != Decision.APPROVE}
    refused.update(request.excluded_nodes.split())
    return tuple(
        _tally_outside_vote(request, vote, refused, decisions)
        if vote.side == OUTSIDE
        else _tally_vote(vote, refused | _find_requester_nodes(request, vote), decisions)
        for vote in get_required_votes(request)
    )


def list_awaited(tallies: Collection[Tally]) -> list[str]:
    """Return the ids of the voters for whom a request waits.

    The signers of a payment may be servers that wait for the outside approvals, so those people come first.
    """
    open_votes = [each for each in tallies if not each.won]
    first = [each for each in open_votes if each.vote.side == OUTSIDE] or open_votes
    return list(dict.fromkeys(x for each in first for x in each.counting if x not in each.received))


def count_minimum_voters(votes: Collection[RequiredVote]) -> int:
    """Return the fewest distinct holders that can win all votes, where a holder may count in two votes."""
    total = sum(vote.needed for vote in votes)
    if len(votes) < 2:
        return total
    first, second = votes
    both = len(set(first.node_ids) & set(second.node_ids))
    return total - min(both, first.needed, second.needed)


def _tally_vote(vote: RequiredVote, excluded: Collection[str], decisions: Collection[str]) -> Tally:
    counting = tuple(node_id for node_id in vote.node_ids if node_id not in excluded)
    return Tally(vote, counting, tuple(node_id for node_id in counting if node_id in decisions))


def _tally_outside_vote(
    request: TssRequest, vote: RequiredVote, refused: Collection[str], decisions: Collection[str]
) -> Tally:
    """Count each person once, and no more than the nodes do (R42)."""
    asked, tally = parse_asked(request.outside_voters), _tally_vote(vote, refused, decisions)
    received = asked.keep_one_each(get_outside_voters(request).count(tally.received))
    done = {asked.people[each] for each in tally.received}
    counting = (each for each in tally.counting if each in received or asked.people[each] not in done)
    return Tally(vote, tuple(counting), received)


def _get_passkey_holders(request: TssRequest) -> Collection[str]:
    try:
        return {node_id for node_id, card in get_holder_cards(request).items() if card.needs_passkey}
    except CanonicalError, WireError:
        return set()  # The documents are corrupt, so no vote on this request counts anyway.


def _find_requester_nodes(request: TssRequest, vote: RequiredVote) -> set[str]:
    """Return the requester's own nodes among the source holders (R14). A service account owns no nodes."""
    if vote.side != SOURCE or request.requester_member_id is None:
        return set()
    return {
        node_id
        for node_id, voter in get_voters(request).items()
        if voter.source and not voter.counts_as_source
    }
