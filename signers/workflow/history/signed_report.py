"""The report of the transactions that this node has signed, for a coordinator that may have lost them.

It contains only what the coordinator has sent, and changes nothing on the node.
"""

from collections.abc import Sequence

from signers.coordinator.transport import CoordinatorTransport
from signers.store.store import RECORDS_LOST_AT, NodeStore
from wire.codec.canonical_json import Json
from wire.node_api.node_api_limits import MAX_DIGESTS

# An old dump lacks the newest requests, so a few of them are enough for the coordinator to notice it.
_NEWEST = 20
_UPLOADED_FIELDS = ("intent", "manifest", "source_manifest", "policy", "note")


def report_newest(store: NodeStore, transport: CoordinatorTransport) -> None:
    """Upload those of the newest signed requests that the coordinator lacks. Raises TransportError."""
    _upload_missing(store, transport, store.signed_nonces.list_digests()[-_NEWEST:])


def answer_question(
    store: NodeStore, transport: CoordinatorTransport, question: int, running_ms: int
) -> None:
    """Report all signed requests, and the time since which none is missing. Raises TransportError.

    The newest checkpoint and the node's time without a break let a coordinator tell a reboot from a restore.
    """
    refused_at = _upload_missing(store, transport, store.signed_nonces.list_digests())
    witness: dict[str, Json] = {"question": question, "running_ms": running_ms}
    if newest := store.audit_statements.newest():
        witness["checkpoint"] = newest.checkpoint.to_json()
    transport.report_signed({"digests": [], "witness": witness})
    since = max(refused_at, store.requests.compacted_until(), int(store.setting(RECORDS_LOST_AT) or 0))
    transport.report_signed({"digests": [], "question": question, "complete_since": since})


def _upload_missing(store: NodeStore, transport: CoordinatorTransport, digests: Sequence[str]) -> int:
    """Upload what the coordinator lacks, and return the time of the newest request that it refused, or 0."""
    refused_at = 0
    for start in range(0, len(digests), MAX_DIGESTS):
        page = digests[start : start + MAX_DIGESTS]
        lacking = set(transport.report_signed({"digests": list(page)}))
        for record in filter(None, (store.requests.get(each) for each in page if each in lacking)):
            texts: dict[str, Json] = {name: getattr(record, name) for name in _UPLOADED_FIELDS}
            if transport.report_signed({"digests": [record.digest], "request": texts}):
                refused_at = record.received_at
    return refused_at
