"""Events that are pushed to nodes through their streams, which saves them a sync request after each change.

An event has the format of a sync response and contains only what is new. Delivery is best effort: an event is
lost if the node is not listening, and a sync request returns the same data from the database.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from quorate.db import BoundQuery
from tss import proofs
from tss.approval_cache import get_voters
from tss.models import Ceremony, CeremonyState, TssRequest
from tss.proofs import VerifiedHistory, to_base64
from tss.sync import proof_cache
from wire.envelope import Envelope


def new_request_queries(request: TssRequest) -> list[BoundQuery]:
    """Return the queries that `build_request_events` runs, for `preload`."""
    return [proofs.governance_changes_query(request, verified) for verified, _ in _group_voters(request)]


def _group_voters(request: TssRequest) -> list[tuple[VerifiedHistory, list[str]]]:
    """Group the request's voters by their verified history. A request without a source has no groups."""
    return (
        proof_cache.group_by_history(get_voters(request), request.vault_id) if request.source_group_id else []
    )


def build_request_events(request: TssRequest) -> dict[str, str]:
    """Return the event for a new request by node id, for the voters that have verified all history."""
    events: dict[str, str] = {}
    for verified, node_ids in _group_voters(request):
        documents = proofs.build_documents(request, verified)
        if not documents["certificates"] and not documents["decrees"]:
            events |= dict.fromkeys(node_ids, _encode_event(requests=[{"documents": documents}]))
    return events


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
