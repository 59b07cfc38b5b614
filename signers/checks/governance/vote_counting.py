"""Verification of approval signatures against certified or pinned keys, and vote counting (R9, R13)."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from signers.errors import RefusalError
from wire.codec.canonical_json import Json
from wire.codec.fields import WireError
from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.required_approvals import required_votes
from wire.policy.vault_policy import VaultPolicy
from wire.votes.approval import APPROVE, REJECT, NodeApproval
from wire.votes.passkey_approval import PasskeyApproval, is_passkey_approval
from wire.votes.vote_checks import complete_voters, verify_passkey_for_intent
from wire.votes.webauthn_assertion import PasskeyError


@dataclass(frozen=True)
class PresentedDecisions:
    """The decisions that the coordinator presents, parsed but not verified: those of nodes, and passkey
    votes.
    """

    by_node: tuple[NodeApproval, ...] = ()
    by_passkey: tuple[PasskeyApproval, ...] = ()

    def of(self, voters: Collection[str]) -> PresentedDecisions:
        """Return the decisions of these voters."""
        return PresentedDecisions(
            tuple(each for each in self.by_node if each.node_id in voters),
            tuple(each for each in self.by_passkey if each.node_id in voters),
        )


@dataclass(frozen=True)
class Exclusions:
    """The holders whose approvals of one request do not count on this node.

    `vetoes` holds the stored rejections and withdrawals (R13), and `revoked` the ids of replaced nodes (R6).
    """

    vetoes: tuple[NodeApproval | PasskeyApproval, ...] = ()
    revoked: frozenset[str] = frozenset()


def parse_decisions(presented: Iterable[Json]) -> PresentedDecisions:
    """Parse the decisions that the coordinator presents. Raises RefusalError bad_approval if one is
    malformed.
    """
    try:
        return _parse(list(presented))
    except WireError as error:
        raise RefusalError("bad_approval", str(error)) from None


def parse_decisions_leniently(presented: Iterable[Json]) -> PresentedDecisions:
    """Parse the decisions that the coordinator presents, and skip the malformed ones."""
    well_formed = []
    for item in presented:
        try:
            _parse([item])
        except WireError:
            continue
        well_formed.append(item)
    return _parse(well_formed)


def list_approvals(own: NodeApproval | None, presented: Iterable[Json]) -> tuple[Json, ...]:
    """Return one approval of each kind for each holder, from this node's own and from verified decisions."""
    decisions = parse_decisions(presented)
    by_node = {each.node_id: each for each in (*decisions.by_node, own) if each and each.decision == APPROVE}
    by_passkey = {each.node_id: each for each in decisions.by_passkey if each.decision == APPROVE}
    return tuple(each.to_json() for each in (*by_node.values(), *by_passkey.values()))


def check_approval(
    decision: NodeApproval, intent: Intent, digest: bytes, cards: Mapping[str, HolderCard]
) -> None:
    """Check that a node's decision is for this request and validly signed, and that an approval was given in
    time.

    `cards` holds the cards of all holders who may vote (`wire/votes/vote_checks.py`). The keys of target
    holders equal the pinned keys (R5), and those of source holders equal the certified keys. A key from a
    database row is never used.

    Raises RefusalError: approval_of_other_request, unknown_approver, forged_approval, approval_out_of_time.
    """
    if decision.digest != digest:
        raise RefusalError(
            "approval_of_other_request", f"the approval of node {decision.node_id} is for another request"
        )
    if decision.node_id not in cards:
        raise RefusalError(
            "unknown_approver",
            f"node {decision.node_id} is not a holder in the source group or the target group",
        )
    if not decision.verify(cards[decision.node_id].signing_key):
        raise RefusalError(
            "forged_approval",
            f"the approval of node {decision.node_id} is not signed with that node's pinned or certified key",
        )
    if decision.decision == APPROVE and not intent.not_before <= decision.time <= intent.expires:
        raise RefusalError(
            "approval_out_of_time",
            f"the approval of node {decision.node_id} is dated outside the request's lifetime",
        )


def check_passkey_vote(
    vote: PasskeyApproval,
    intent: Intent,
    digest: bytes,
    cards: Mapping[str, HolderCard],
    newest: HolderCard | None,
) -> None:
    """Verify a passkey vote, and refuse it if the holder has removed that passkey from its card since.

    `newest` is the holder's latest card that this node knows, which may be newer than the card in the roster.
    Raises RefusalError: former_credential, and the codes of
    `wire.votes.vote_checks.verify_passkey_for_intent`.
    """
    try:
        verify_passkey_for_intent(vote, intent, digest, cards)
    except PasskeyError as error:
        raise RefusalError(error.code, error.message) from None
    later = newest is not None and newest.version > cards[vote.node_id].version
    if later and newest is not None and newest.find_credential(vote.credential_id) is None:
        raise RefusalError(
            "former_credential",
            f"the passkey that voted has been removed from the card of node {vote.node_id}",
        )


def find_valid_approvers(
    presented: PresentedDecisions, intent: Intent, digest: bytes, cards: Mapping[str, HolderCard]
) -> frozenset[str]:
    """Return the ids of the holders who have approved with every signature that their card requires.

    Invalid signatures are ignored and raise nothing.
    """
    by_node, by_passkey = set(), set()
    for decision in presented.by_node:
        try:
            check_approval(decision, intent, digest, cards)
        except RefusalError:
            continue
        if decision.decision == APPROVE:
            by_node.add(decision.node_id)
    for vote in presented.by_passkey:
        try:
            verify_passkey_for_intent(vote, intent, digest, cards)
        except PasskeyError:
            continue
        if vote.decision == APPROVE:
            by_passkey.add(vote.node_id)
    return complete_voters(cards, by_node, by_passkey)


def _parse(items: list[Json]) -> PresentedDecisions:
    named = [(f"decisions[{position}]", item) for position, item in enumerate(items)]
    return PresentedDecisions(
        by_node=tuple(
            NodeApproval.from_json(item, name) for name, item in named if not is_passkey_approval(item)
        ),
        by_passkey=tuple(
            PasskeyApproval.from_json(item, name) for name, item in named if is_passkey_approval(item)
        ),
    )


def check_no_veto(exclusions: Exclusions, own_id: str) -> None:
    """Refuse a request that any holder has rejected, or whose approval this node's holder has withdrawn."""
    for veto in exclusions.vetoes:
        if veto.decision == REJECT:
            who = "the holder of this node" if veto.node_id == own_id else veto.node_id
            raise RefusalError("rejected", f"{who} has rejected this request: {veto.reason}")
        if veto.node_id == own_id:
            raise RefusalError("withdrawn", "the holder of this node has withdrawn the approval")


def count_votes(
    intent: Intent, manifest: Manifest, policy: VaultPolicy, approvers: Iterable[str], exclusions: Exclusions
) -> frozenset[str]:
    """Check that a request of any type wins every vote that it needs, and return the approvers who count.

    `approvers` is a result of `find_valid_approvers`. Raises RefusalError missing_approval.
    """
    approved = frozenset(approvers) - {veto.node_id for veto in exclusions.vetoes} - exclusions.revoked
    for vote in required_votes(intent, manifest, policy):
        if not vote.is_won(approved):
            missing = [node_id for node_id in vote.node_ids if node_id not in approved]
            detail = (
                f"the coordinator presented no valid approval from {', '.join(missing)}"
                if missing
                else "there are no other eligible holders"
            )
            causes = [f"{each.node_id} has signed `{each.decision}`" for each in exclusions.vetoes]
            causes += (f"{each} was replaced" for each in exclusions.revoked.intersection(missing))
            detail = "; ".join([*sorted(causes), detail])
            raise RefusalError(
                "missing_approval",
                f"{vote.needed} holders of the {vote.side} group must approve, but only"
                f" {len(vote.approvers(approved))} did; {detail}",
            )
    return approved


def check_dealers(intent: Intent, dealers: tuple[str, ...], approved: Collection[str]) -> None:
    """Check that the dealers or signers are exactly t eligible source holders who have all approved (R21).

    `approved` is the result of `count_votes`. Raises RefusalError bad_dealers.
    """
    if intent.source is None:
        if dealers:
            raise RefusalError(
                "bad_dealers",
                "the coordinator must not choose dealers for a request that has no source group",
            )
        return
    if len(dealers) != intent.source.threshold or len(set(dealers)) != len(dealers):
        raise RefusalError(
            "bad_dealers",
            f"the ceremony needs exactly {intent.source.threshold} different holders of the source group as"
            " dealers or signers",
        )
    for node_id in dealers:
        if node_id not in intent.eligible or node_id not in approved:
            raise RefusalError(
                "bad_dealers",
                f"node {node_id} was chosen for the ceremony, but is not eligible or has not approved",
            )
