"""The holder's remedies that the command line and the node's page share. All raise NodeError."""

import re

from signers.checks.governance.freeze_checks import describe_freeze
from signers.checks.history.proved_history import DISPUTED_SOURCE
from signers.errors import NodeError, sanitize
from signers.store.store import NodeStore
from signers.workflow.requests import request_status
from wire.intents.intent import GOVERNANCE_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent

_CHANGE_TYPES = (*GOVERNANCE_TYPES, RECOVERY, KEY_GEN_FROM_KEY_GROUP, RESHARE)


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


def describe_acceptance(store: NodeStore, request: str) -> tuple[str, str]:
    """Return the digest of the change with this id or digest, and what to read before accepting it."""
    text = "".join(request.split()).lower()
    digests = {text} if re.fullmatch("[0-9a-f]{64}", text) else store.request_ids.matching(text)
    if len(digests) != 1:
        raise NodeError("unknown_request", f"{request} does not identify a request: give the whole digest")
    (digest,) = digests
    if store.history.has(digest):
        raise NodeError("already_applied", f"this node has already applied request {request}")
    if (record := store.requests.get(digest)) is None:
        return digest, "This node has not stored a request with this digest, and cannot show what it changes."
    is_change = record.intent and Intent.parse(record.intent.encode()).type in _CHANGE_TYPES
    if not is_change and record.code != DISPUTED_SOURCE:
        raise NodeError("not_a_change", f"request {record.request_id} changes no policy and no holders")
    warning = sanitize(f"WARNING: accepting can override this refusal: {record.message}", 1000)
    lines = [request_status.full_description(store, record), *[warning] * bool(record.code)]
    # A refusal names at most one freeze, but the acceptance of a new group overrides all of them.
    lines += [sanitize(describe_freeze(each, store), 1000) for each in store.freezes.active(record.vault_id)]
    return digest, "\n".join(lines)
