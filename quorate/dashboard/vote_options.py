"""The ways in which the viewer can vote on a request from its page, on behalf of their own holders."""

from dataclasses import dataclass

from quorate.dashboard import account_urls, selectors
from quorate.dashboard.account_urls import PasskeyVoteUrls
from quorate.dashboard.permissions import Viewer
from tss.documents import get_holder_cards
from tss.models import SignedBy, State, TssRequest, Voter
from tss.vote_tally import find_missing_signatures
from vaults.models import Node


@dataclass(frozen=True)
class VoteOptions:
    """The data for the "Your decision" panel of a request's page.

    * `voters` are the viewer's holders that have not voted yet.
    * `passkey` has the URLs for voting on the page, or is None if no holder can use a passkey.
    * `awaiting_node` are the holders whose passkey has approved but whose node has not.
    * `unlisted` are the holders whose card has gained a passkey that the request's roster lacks. Such a
      passkey counts only on the holder's own node (R33).
    """

    voters: tuple[Voter, ...]
    passkey: PasskeyVoteUrls | None
    awaiting_node: tuple[Voter, ...]
    unlisted: tuple[Voter, ...]


def load_vote_options(viewer: Viewer, request: TssRequest) -> VoteOptions | None:
    """Return the viewer's voting options, or None if the request is not waiting for the viewer.

    Prefetch `voters` with their owners, and `approvals`. Raises CanonicalError or WireError if the stored
    documents are corrupt.
    """
    voters = selectors.own_open_votes(viewer, request)
    if request.state != State.AWAITING_APPROVAL or not voters:
        return None
    cards = get_holder_cards(request)
    # A passkey counts only if it is in the roster and is still on the holder's current card.
    listed = {
        voter.node_id
        for voter in voters
        if voter.node_id in cards
        and {credential.id.hex() for credential in cards[voter.node_id].credentials}
        & card_passkey_ids(voter.node)
    }
    lacking = find_missing_signatures(request)
    awaiting_node = tuple(voter for voter in voters if lacking.get(voter.node_id) == SignedBy.NODE)
    # Only the listed holders can vote by passkey, and each can do so once.
    can_use_passkey = listed - {voter.node_id for voter in awaiting_node}
    unlisted = tuple(
        voter for voter in voters if voter.node_id not in listed and card_passkey_ids(voter.node)
    )
    return VoteOptions(
        voters,
        account_urls.vote_urls(request) if can_use_passkey or awaiting_node or unlisted else None,
        () if can_use_passkey else awaiting_node,
        unlisted,
    )


def card_passkey_ids(node: Node) -> set[str]:
    """Return the credential ids (hex) of the passkeys on the node's current holder card."""
    return {credential["id"] for credential in node.holder_card["card"]["credentials"]}
