"""Events that are pushed to nodes through their streams, which saves them a sync request after each change.

An event has the format of a sync response and contains only what is new. Delivery is best effort: an event is
lost if the node is not listening, and a sync request returns the same data from the database.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from foundation.db import BoundQuery
from tss import proofs
from tss.approval_cache import get_voters
from tss.models import Ceremony, CeremonyState, Proofs, TssRequest
from tss.proofs import VerifiedHistory, to_base64
from tss.sync import proof_cache
from vaults.models import Node
from vaults.representation import is_online
from wire.ceremonies.envelope import Envelope

# A node fetches a request with a longer certificate chain, in Base64 characters, with a sync request.
_MAX_PUSHED_CERTIFICATES = 1 << 17


def new_request_queries(request: TssRequest) -> list[BoundQuery]:
    """Return the queries that `prepare_request_events` runs, for `preload`."""
    return [proofs.governance_changes_query(request, verified) for verified, _ in _group_voters(request)]


def _group_voters(request: TssRequest) -> list[tuple[VerifiedHistory, list[str]]]:
    """Group the request's voters by their verified history. A request without a source has no groups."""
    return (
        proof_cache.group_by_history(get_voters(request), request.vault_id) if request.source_group_id else []
    )


def prepare_request_events(request: TssRequest, nodes: Mapping[str, Node]) -> dict[str, str]:
    """Return the event for a new request by node id, and note on the unsaved voters which proofs they get.

    `nodes` has the voters' nodes by id. A node that lacks a governance change gets no event: it must first
    verify any Erase that preceded the change, and only a sync response has those.
    """
    voters = get_voters(request)
    events: dict[str, str] = {}
    for verified, node_ids in _group_recipients(request, nodes):
        documents = proofs.build_documents(request, verified)
        if documents["decrees"] or sum(map(len, documents["certificates"])) > _MAX_PUSHED_CERTIFICATES:
            continue
        events |= dict.fromkeys(node_ids, _encode_event(requests=[{"documents": documents}]))
        for node_id in node_ids if documents["certificates"] else ():
            voters[node_id].proofs = Proofs.SOME if verified else Proofs.ALL
    return events


def _group_recipients(
    request: TssRequest, nodes: Mapping[str, Node]
) -> list[tuple[VerifiedHistory, list[str]]]:
    """Group the voters that may get an event by their verified history.

    An offline node without any history is left out, or every request would load the whole history for it.
    """
    groups = _group_voters(request)
    grouped = {node_id for _, node_ids in groups for node_id in node_ids}
    newcomers = [each for each in get_voters(request) if each not in grouped and is_online(nodes[each])]
    return [*groups, (proofs.NOTHING_VERIFIED, newcomers)] if newcomers else groups


def build_passkey_events(node_id: str, vote: Mapping[str, Any]) -> dict[str, str]:
    """Return the event with a passkey vote for its holder's node. Nodes before 0.3.0 obey only `look`."""
    return {node_id: _encode_event(passkeys=[vote], look=True)}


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
