"""Checks that a holder's vote has every signature that the holder's card requires (R7, R9).

The coordinator and the nodes count votes with the same functions. Every vote needs the node's signature. A
card with the method `passkey` or `both` also requires a passkey signature.
"""

from collections.abc import Collection, Mapping

from wire.holders.holder_card import HolderCard
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent
from wire.policy.approvers import Approver
from wire.votes.approval import APPROVE
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.webauthn_assertion import PasskeyError


def holder_cards(manifest: Manifest, source_manifest: Manifest | None) -> dict[str, HolderCard]:
    """Return the cards of all holders of the source and target groups, by node id.

    For a holder that is in both rosters, the card with the higher version is used.
    """
    cards: dict[str, HolderCard] = {}
    for roster in (source_manifest, manifest):
        for card in roster.holders if roster is not None else ():
            previous = cards.get(card.node_id)
            if previous is None or card.version >= previous.version:
                cards[card.node_id] = card
    return cards


def verify_passkey(vote: PasskeyApproval, digest: bytes, cards: Mapping[str, HolderCard | Approver]) -> int:
    """Verify that a passkey vote is for `digest` and signed by a passkey on its holder's card.

    Return the signature counter. Raises `PasskeyError` with the code passkey_of_other_request,
    unknown_approver or unknown_credential, or with a code of `PasskeyApproval.verify`.
    """
    if vote.digest != digest:
        raise PasskeyError(
            "passkey_of_other_request", f"the passkey vote of {vote.node_id} is for a different digest"
        )
    if vote.node_id not in cards:
        raise PasskeyError(
            "unknown_approver", f"{vote.node_id} is not a holder of the source or target group"
        )
    credential = cards[vote.node_id].find_credential(vote.credential_id)
    if credential is None:
        raise PasskeyError("unknown_credential", f"the passkey is not on the card of {vote.node_id}")
    return vote.verify(credential)


def verify_passkey_for_intent(
    vote: PasskeyApproval, intent: Intent, digest: bytes, cards: Mapping[str, HolderCard | Approver]
) -> int:
    """Verify a passkey vote as `verify_passkey` does, and check the time of an approval.

    Raises `PasskeyError` with the code passkey_out_of_time if an approval lies outside the request's
    lifetime.
    """
    counter = verify_passkey(vote, digest, cards)
    if vote.decision == APPROVE and not intent.not_before <= vote.time <= intent.expires:
        raise PasskeyError(
            "passkey_out_of_time",
            f"the passkey vote of {vote.node_id} was cast outside the request's validity period",
        )
    return counter


def complete_voters(
    cards: Mapping[str, HolderCard], by_node: Collection[str], by_passkey: Collection[str]
) -> frozenset[str]:
    """Return the node ids of the holders whose approval has every signature that their card requires.

    `by_node` and `by_passkey` are the node ids of the holders with a valid approval of that kind.
    """
    return frozenset(
        node_id
        for node_id in by_node
        if node_id in cards and (not cards[node_id].needs_passkey or node_id in by_passkey)
    )
