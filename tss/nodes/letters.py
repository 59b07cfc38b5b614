"""What nodes are sent while it happens, so that none of them has to ask for what a call has just written.

A letter is an answer to `sync` that has what is new alone. Nothing rests on it: it is lost where nobody
listens, and the rows say the same to whoever asks.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from quorate.db import BoundQuery
from tss import proofs
from tss.models import Ceremony, CeremonyState, TssRequest
from tss.nodes import proved
from tss.proofs import Proved, to_base64
from tss.requests.approvals import voters_of
from wire.envelope import Envelope


def queries(request: TssRequest) -> list[BoundQuery]:
    """Return the queries that `shown` runs, for `preload`."""
    return [proofs.query(request, known) for known, _ in _alike(request)]


def _alike(request: TssRequest) -> list[tuple[Proved, list[str]]]:
    return proved.alike(voters_of(request), request.vault_id) if request.source_group_id else []


def shown(request: TssRequest) -> dict[str, str]:
    """The new request, for those of its voters that have proved all that came before it."""
    letters: dict[str, str] = {}
    for known, node_ids in _alike(request):
        documents = proofs.documents(request, known)
        if not documents["certificates"] and not documents["decrees"]:
            letters |= dict.fromkeys(node_ids, _written(requests=[{"documents": documents}]))
    return letters


def start(ceremony: Ceremony, documents: Mapping[str, Any]) -> dict[str, Any]:
    """What a participant begins with. documents: of its request."""
    return {
        "session_id": ceremony.session_id,
        "attempt": ceremony.session_attempt,
        "dealers": ceremony.dealers,
        "documents": documents,
    }


def begun(ceremony: Ceremony, documents: Mapping[str, Any], nodes: Iterable[str]) -> dict[str, str]:
    """The start, for the participants."""
    return dict.fromkeys(nodes, _written(starts=[start(ceremony, documents)]))


def messages(
    session_id: str, round: int, envelopes: Iterable[Envelope], members: Mapping[str, int]
) -> dict[str, str]:
    """The round's messages for each participant. members: node id -> index."""
    texts = [(each.sender, each.recipient, to_base64(each.encode())) for each in envelopes]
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
    """The end of a request that signs, for all that it was shown to."""
    ended = {"session_id": session_id, "state": CeremonyState.SUCCEEDED, "reason": "", "certificate": None}
    closed = {"digest": request.digest, "state": request.state}
    return dict.fromkeys(nodes, _written(closed=[closed], ended=[ended]))


def can_wait(letter: str) -> bool:
    """Whether nobody waits for what the node does about it: those of `succeeded`."""
    return letter.startswith('{"closed":')


def _written(**news: Any) -> str:
    return json.dumps(news, separators=(",", ":"))
