"""Events that are pushed to nodes through their streams, which saves them a sync request after each change.

An event has the format of a sync response and contains only what is new. Delivery is best effort: an event is
lost if the node is not listening, and a sync request returns the same data from the database.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from quorate.db import BoundQuery
from tss import proofs
from tss.approval_cache import voters_of
from tss.models import Ceremony, CeremonyState, TssRequest
from tss.proofs import Proved, to_base64
from tss.sync import proof_cache
from wire.envelope import Envelope


def queries(request: TssRequest) -> list[BoundQuery]:
    """Return the queries that `shown` runs, for `preload`."""
    return [proofs.query(request, verified) for verified, _ in _alike(request)]


def _alike(request: TssRequest) -> list[tuple[Proved, list[str]]]:
    return proof_cache.alike(voters_of(request), request.vault_id) if request.source_group_id else []


def shown(request: TssRequest) -> dict[str, str]:
    """Return the event for a new request by node id, for the voters that have verified all history."""
    events: dict[str, str] = {}
    for verified, node_ids in _alike(request):
        documents = proofs.documents(request, verified)
        if not documents["certificates"] and not documents["decrees"]:
            events |= dict.fromkeys(node_ids, _written(requests=[{"documents": documents}]))
    return events


def start(ceremony: Ceremony, documents: Mapping[str, Any]) -> dict[str, Any]:
    """Return the data that a participant needs to start a ceremony. `documents` are those of its request."""
    return {
        "session_id": ceremony.session_id,
        "attempt": ceremony.session_attempt,
        "dealers": ceremony.dealers,
        "documents": documents,
    }


def begun(ceremony: Ceremony, documents: Mapping[str, Any], nodes: Iterable[str]) -> dict[str, str]:
    """Return the event that starts the ceremony, for each node id in `nodes`."""
    return dict.fromkeys(nodes, _written(starts=[start(ceremony, documents)]))


def messages(
    session_id: str, round: int, envelopes: Iterable[Envelope], members: Mapping[str, int]
) -> dict[str, str]:
    """Return an event with the round's messages for each participant. `members` maps node ids to indices."""
    texts = [(envelope.sender, envelope.recipient, to_base64(envelope.encode())) for envelope in envelopes]
    return {
        node_id: _written(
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


def succeeded(session_id: str, request: TssRequest, nodes: Iterable[str]) -> dict[str, str]:
    """Return the event that closes a successful signing request and its ceremony, for each id in `nodes`."""
    ended = {"session_id": session_id, "state": CeremonyState.SUCCEEDED, "reason": "", "certificate": None}
    closed = {"digest": request.digest, "state": request.state}
    return dict.fromkeys(nodes, _written(closed=[closed], ended=[ended]))


def can_wait(event: str) -> bool:
    """Return whether the event only closes a request, so that it may wait for the next event."""
    return event.startswith('{"closed":')


def _written(**fields: Any) -> str:
    return json.dumps(fields, separators=(",", ":"))
