"""The holder's remedies that the command line and the node's page share. All raise NodeError."""

import re

from signers.checks.governance import acceptances
from signers.checks.request_warnings import is_restored
from signers.errors import NodeError, sanitize
from signers.input_files import read_file
from signers.store.store import NodeStore, clock
from signers.store.tables.pins import RUN_BY
from signers.workflow.node import SignerNode
from signers.workflow.requests import request_status
from wire.intents.intent import GOVERNANCE_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent

_CHANGE_TYPES = (*GOVERNANCE_TYPES, RECOVERY, KEY_GEN_FROM_KEY_GROUP, RESHARE)
RESUMING_RISK = (
    "A restore brings back the rules, API keys and pins that you have removed since the backup, and forgets"
    " later rules, freezes and spending. Correct these first."
)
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


def describe_suspended_rules(node: SignerNode) -> str:
    """Return the rules and the pins that a restored node's holder must read before resuming the rules."""
    if not is_restored(node.store, clock()):
        raise NodeError("not_restored", "this node's rules are not suspended by a restore")
    text = read_file(node.policy_path).decode("utf-8-sig", "replace") if node.policy_path.exists() else ""
    rules = [line.rstrip().expandtabs() for line in text.split("\n") if line.strip()[:1] not in ("", "#")]
    pins = [f"{pin.label}, {RUN_BY[pin.kind]}: {pin.node_id}" for pin in node.store.pins.all()]
    lines = []
    for heading, items in (("Rules (policy.toml, without comments):", rules), ("Pinned nodes:", pins)):
        lines += [heading, *(f"  {sanitize(each, None)}" for each in items or ["none"])]
    return "\n".join(lines)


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
