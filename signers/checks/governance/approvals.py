"""The decisions that the coordinator presents with a start order, and the vetoes in the node's store (R13).

`signers/checks/governance/vote_counting.py` verifies single signatures and counts quorums without the store.
"""

from collections.abc import Collection, Iterable, Mapping
from types import MappingProxyType

from signers.checks import decision_facts
from signers.checks.checked_request import CheckedRequest
from signers.checks.governance import vote_counting
from signers.checks.governance.acceptances import is_waived
from signers.checks.governance.vote_counting import Exclusions, PresentedDecisions
from signers.store.store import NodeStore
from signers.store.tables.requests import PEER
from wire.history.proofs import is_vote_proved, list_further_voters
from wire.holders.holder_card import HolderCard
from wire.intents.intent import GOVERNANCE_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent
from wire.policy.approvers import Approver
from wire.votes.approval import APPROVE, WITHDRAW, NodeApproval
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import complete_voters, holder_cards, verify_passkey
from wire.votes.webauthn_assertion import PasskeyError

# A repair can need any of these: a conflict needs a settlement first, and an undecided set a new group.
_REPAIR_TYPES = (*GOVERNANCE_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE)


def verify_approvers(
    store: NodeStore, request: CheckedRequest, presented: PresentedDecisions
) -> frozenset[str]:
    """Verify the presented decisions, store the vetoes among them, and return the ids of the approvers.

    Raises RefusalError if a decision is invalid.
    """
    intent, digest, own_card = request.intent, request.digest, store.card()
    own_decision = store.requests.own_decision(digest.hex(), own_card.node_id)
    if own_decision is None or not request.voter:
        return frozenset()  # The verdict refuses the request, whoever else has approved it.
    cards = holder_cards(request.manifest, request.source_manifest)
    if intent.sign and request.policy.outside_approvals:
        presented = presented.of(cards)  # `outside_approvals` verifies the others.
    record_vetoes(store, cards, digest, presented.by_node, presented.by_passkey)
    # This node's own approval is verified too, because a service signer's database may be a shared server.
    by_node = dict.fromkeys((own_decision, *presented.by_node))
    for decision in by_node:
        vote_counting.check_approval(decision, intent, digest, cards)
    for vote in presented.by_passkey:
        newest_card = own_card if vote.node_id == own_card.node_id else store.cards.newest(vote.node_id)
        vote_counting.check_passkey_vote(vote, intent, digest, cards, newest_card)
    return complete_voters(
        cards,
        {decision.node_id for decision in by_node if decision.decision == APPROVE},
        {vote.node_id for vote in presented.by_passkey if vote.decision == APPROVE},
    )


def list_unproved(
    request: CheckedRequest, presented: PresentedDecisions, exempt: Collection[str]
) -> frozenset[str]:
    """Return the holders whose approvals prove no share, other than the `exempt` ones (R43).

    They may be former holders, if the coordinator has withheld a Reshare from the dealers or signers.
    """
    further, source = list_further_voters(request.intent, request.manifest) - {*exempt}, request.source
    given = (each for each in presented.by_node if each.proof and each.node_id in further)
    return frozenset(further - {x.node_id for x in given if source and is_vote_proved(source.statement, x)})


def record_vetoes(
    store: NodeStore,
    cards: Mapping[str, HolderCard],
    digest: bytes,
    decisions: Iterable[NodeApproval],
    passkeys: Iterable[PasskeyApproval],
    approvers: Mapping[str, Approver] = MappingProxyType({}),
) -> bool:
    """Store the validly signed rejections and withdrawals for ever, and return whether a withdrawal was new.

    `cards` holds the cards of all holders who may vote, and `approvers` the listed ones (R42).
    """
    is_new = False
    for decision in decisions:
        if decision.decision == APPROVE or decision.digest != digest:
            continue
        if decision.node_id in cards and decision.verify(cards[decision.node_id].signing_key):
            added = store.requests.add_decision(decision, PEER)
            is_new = is_new or (added and decision.decision == WITHDRAW)
    for vote in passkeys:
        if vote.decision != APPROVE and _is_valid(vote, digest, {**cards, **approvers}):
            is_new = (store.passkeys.save(vote) and vote.decision == WITHDRAW) or is_new
    decision_facts.record_veto(store, digest.hex())
    return is_new


def load_exclusions(store: NodeStore, intent: Intent) -> Exclusions:
    """Return the holders whose approvals of the request do not count on this node."""
    revoked = store.anchors.revoked(intent.vault_id)
    for node_id in list_replaced_voters(store, intent):
        if is_waived(
            store, intent, f"node {node_id} was replaced in another group, so its vote does not count"
        ):
            revoked -= {node_id}
    return Exclusions(store.vetoes(intent.digest().hex()), revoked)


def list_replaced_voters(store: NodeStore, intent: Intent) -> list[str]:
    """Return the replaced nodes that may vote and deal in this request if the holder accepts that (R6).

    A node that was replaced in another group may have the last share with which this group can be repaired.
    """
    if intent.history is None or intent.type not in _REPAIR_TYPES:
        return []
    voters = {*intent.eligible} - {each.old for each in intent.replaces}
    return sorted(voters & store.anchors.revoked(intent.vault_id))


def _is_valid(vote: PasskeyApproval, digest: bytes, cards: Mapping[str, HolderCard | Approver]) -> bool:
    """Return whether a passkey vote is validly signed for `digest` by a holder in `cards`."""
    try:
        verify_passkey(vote, digest, cards)
    except PasskeyError:
        return False
    return True
