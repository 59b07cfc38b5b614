"""The holder's remedies that the command line and the node's page share. All raise NodeError."""

import re

from signers.checks.governance import acceptances
from signers.errors import NodeError, sanitize
from signers.store.store import NodeStore
from signers.workflow.requests import request_status
from wire.intents.intent import GOVERNANCE_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent

_CHANGE_TYPES = (*GOVERNANCE_TYPES, RECOVERY, KEY_GEN_FROM_KEY_GROUP, RESHARE)
_NOTHING_TO_ACCEPT = (
    "Nothing to accept: so far, this node has no refusal of the request that you can override."
)


def unpin(store: NodeStore, node_id: str) -> None:
    # An introduced node has no pin, but its card is stored from a roster that this node accepted.
    is_known = node_id in {pin.node_id for pin in store.pins.all()} or store.cards.newest(node_id)
    if not is_known or node_id in store.pins.removed():
        raise NodeError("not_pinned", f"{node_id} is not pinned on this node")
    store.pins.remove(node_id)
    store.log("unpinned", node_id)


def lift_quarantine(store: NodeStore, vault_id: str) -> None:
    if not store.shares.lift_quarantine(vault_id):
        raise NodeError("not_quarantined", f"vault {vault_id} is not in quarantine")
    store.log("quarantine_lifted", f"the operator lifted the quarantine of vault {vault_id}")


def describe_acceptance(store: NodeStore, request: str) -> tuple[str, str, list[str]]:
    """Return the digest of the change with this id or digest, what to read, and the refusals in that text."""
    text = "".join(request.split()).lower()
    digests = {text} if re.fullmatch("[0-9a-f]{64}", text) else store.request_ids.matching(text)
    if len(digests) != 1:
        raise NodeError("unknown_request", f"{request} does not identify a request: give the whole digest")
    (digest,) = digests
    if store.history.has(digest):
        raise NodeError("already_applied", f"this node has already applied request {request}")
    refusals = acceptances.list_open_refusals(store, digest)
    description = "This node has not stored a request with this digest, and cannot show what it changes."
    if record := store.requests.get(digest):
        if not refusals and not (
            record.intent and Intent.parse(record.intent.encode()).type in _CHANGE_TYPES
        ):
            raise NodeError("not_a_change", f"request {record.request_id} changes no policy and no holders")
        description = request_status.full_description(store, record)
    lines = [sanitize(f"WARNING: accepting overrides this refusal: {each}", None) for each in refusals]
    return digest, "\n".join([description, *(lines or [_NOTHING_TO_ACCEPT])]), refusals
