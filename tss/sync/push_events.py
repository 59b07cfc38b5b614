"""Events that are pushed to nodes through their streams, which saves them a sync request after each change.

An event has the format of a sync response and contains only what is new. Delivery is best effort: an event is
lost if the node is not listening, and a sync request returns the same data from the database.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

import msgspec

from tss import proofs
from tss.abilities import Ability, find_holder_ability
from tss.approval_cache import get_voters
from tss.models import Ceremony, CeremonyState, Proofs, TssRequest, Voter
from tss.proofs import VerifiedHistory, to_base64
from vaults.models import Node
from vaults.representation import is_online
from wire.ceremonies.envelope import Envelope

# A node fetches a request with a longer certificate chain, in Base64 characters, with a sync request.
_MAX_PUSHED_CERTIFICATES = 1 << 17


def prepare_request_events(
    request: TssRequest,
    voters: Iterable[Voter],
    histories: Mapping[str, VerifiedHistory],
    last_change: datetime | None,
) -> dict[str, str]:
    """Return the event for a new request by node id, and note on the unsaved voters which proofs they get.

    `histories` has what each node has verified. A node that lacks a governance change gets no event: it must
    first verify any Erase that preceded the change, and only a sync response has those.
    """
    groups: dict[frozenset[str], list[tuple[Voter, datetime]]] = {}
    for voter in voters:
        history = histories.get(voter.node_id, proofs.NOTHING_VERIFIED)
        # An offline node without any history is left out, or every request would load the whole history.
        if history or is_online(voter.node):
            groups.setdefault(history.sets, []).append((voter, history.changes_until))
    events: dict[str, str] = {}
    for sets, recipients in groups.items():
        verified = VerifiedHistory(sets, min(until for _, until in recipients))
        documents = proofs.build_documents(request, verified, last_change)
        if documents["decrees"] or sum(map(len, documents["certificates"])) > _MAX_PUSHED_CERTIFICATES:
            continue
        event = _encode_event(requests=[{"documents": documents}])
        for voter, _ in recipients:
            shown = serialize_request(request, voter.node, documents)
            events[voter.node_id] = _encode_event(requests=[shown]) if "own_request" in shown else event
            if documents["certificates"]:
                voter.proofs = Proofs.SOME if verified else Proofs.ALL
    return events


def serialize_request(request: TssRequest, node: Node, documents: Mapping[str, Any]) -> dict[str, Any]:
    """Return a new request for a node, and say if the node's approval does not count in it (R14)."""
    if node.owner_id is not None and node.owner_id == request.requester_member_id:
        voter = get_voters(request)[node.pk]
        if voter.source and find_holder_ability(voter) != Ability.VOTE:
            return {"documents": documents, "own_request": True}
    return {"documents": documents}


def build_passkey_events(node_id: str, vote: Mapping[str, Any]) -> dict[str, str]:
    """Return the event with a passkey vote for its holder's node."""
    return {node_id: _encode_event(passkeys=[vote])}


def serialize_start(ceremony: Ceremony, documents: Mapping[str, Any]) -> dict[str, Any]:
    """Return the data that a participant needs to start a ceremony. `documents` are those of its request."""
    return {
        "session_id": ceremony.session_id,
        "attempt": ceremony.session_attempt,
        "dealers": ceremony.dealers,
        "documents": documents,
    }


def build_start_events(
    ceremony: Ceremony, documents: Mapping[str, Any], nodes: Iterable[str]
) -> dict[str, str]:
    """Return the event that starts the ceremony, for each node id in `nodes`."""
    return dict.fromkeys(nodes, _encode_event(starts=[serialize_start(ceremony, documents)]))


def build_round_events(
    session_id: str, round: int, envelopes: Iterable[Envelope], members: Mapping[str, int]
) -> dict[str, str]:
    """Return an event with the round's messages for each participant. `members` maps node ids to indices."""
    texts = [(envelope.sender, envelope.recipient, to_base64(envelope.encode())) for envelope in envelopes]
    return {
        node_id: _encode_event(
            messages=[
                {
                    "session_id": session_id,
                    "round": round,
                    "envelopes": [
                        text
                        for sender, recipient, text in texts
                        if sender != index and recipient in (0, index)
                    ],
                }
            ]
        )
        for node_id, index in members.items()
    }


def build_success_events(session_id: str, request: TssRequest, nodes: Iterable[str]) -> dict[str, str]:
    """Return the event that closes a successful signing request and its ceremony, for each id in `nodes`."""
    ended = {"session_id": session_id, "state": CeremonyState.SUCCEEDED, "reason": "", "certificate": None}
    closed = {"digest": request.digest, "state": request.state}
    return dict.fromkeys(nodes, _encode_event(closed=[closed], ended=[ended]))


def can_be_delayed(event: str) -> bool:
    """Return whether the event only closes a request, so that it may wait for the next event."""
    return event.startswith('{"closed":')


def _encode_event(**fields: Any) -> str:
    return msgspec.json.encode(fields).decode()
