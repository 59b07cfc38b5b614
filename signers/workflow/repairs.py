"""The holder's remedies that the command line and the node's page share. All raise NodeError."""

import re

from signers.checks.governance import acceptances, seen_policies
from signers.checks.request_warnings import is_restored
from signers.errors import NodeError, sanitize
from signers.input_files import read_file
from signers.store.store import NodeStore, clock
from signers.store.tables.pins import RUN_BY
from signers.workflow.node import SignerNode
from signers.workflow.requests import request_status
from wire.intents.intent import GOVERNANCE_TYPES, KEY_GEN_FROM_KEY_GROUP, RECOVERY, RESHARE, Intent
from wire.typed_input import normalize_text

_CHANGE_TYPES = (*GOVERNANCE_TYPES, RECOVERY, KEY_GEN_FROM_KEY_GROUP, RESHARE)
RESUMING_RISK = (
    "A restore brings back the rules, API keys and pins that you have removed since the backup, and forgets"
    " later rules, freezes, unpinned approvers and spending. Correct these first."
)
_NOTHING_TO_ACCEPT = (
    "Nothing to accept: so far, this node has no refusal of the request that you can override."
)


def unpin(store: NodeStore, typed: str) -> str:
    """Stop trusting the node and the listed approver with this id or name, in all vaults, and say so.

    A Main holder who is also an approver may have one name for both.
    """
    found = {"node": _find_node(store, typed), "approver": _find_approver(store, typed)}
    if not any(found.values()):
        raise NodeError("not_pinned", f"{typed} is not pinned on this node, and no vault lists that approver")
    if not (new := {kind: each for kind, each in found.items() if each and each not in store.pins.removed()}):
        raise NodeError("not_pinned", f"{typed} is not pinned on this node, because you have unpinned it")
    for each in new.values():
        store.pins.remove(each)
        store.log("unpinned", each)
    text = f"Unpinned {' and '.join(f'{kind} {each}' for kind, each in new.items())}."
    return text if found["node"] else f"{text} If this person also has a Main node, that node still counts."


def _find_node(store: NodeStore, typed: str) -> str:
    """Return the id of the known node with this id or label, or "" if there is none."""
    labels, name = store.pins.labels(), normalize_text(typed).casefold()
    # An introduced node has only a stored card, and a signer knows some Main holders only from certificates.
    sets = (each.certificate_hash for each in store.anchors.newest_of_all().values())
    if (
        typed in labels
        or store.cards.newest(typed)
        or any(typed in store.anchors.list_set_holders(x) for x in sets)
    ):
        return typed
    return next((node_id for node_id, label in labels.items() if label.casefold() == name), "")


def count_approver_again(store: NodeStore, typed: str) -> str:
    """Undo `unpin` for the listed approver with this id or name, and say so."""
    if (voter_id := _find_approver(store, typed)) not in store.pins.removed():
        raise NodeError(
            "not_unpinned", f"{typed} is not an approver whom you have unpinned; to trust a node, use `pin`"
        )
    store.pins.forget_removal(voter_id)
    store.log("approver_counted", voter_id)
    return f"This node counts the approvals of {voter_id} again."


def _find_approver(store: NodeStore, typed: str) -> str:
    """Return the id of the approver whom a vault lists with this id or name, or "" if there is none."""
    policies = (seen_policies.find_policy(store, each.anchor) for each in store.anchors.all())
    listed = (each for policy in policies if policy for each in policy.approvers)
    name = normalize_text(typed).casefold()
    ids = sorted({each.id for each in listed if name in (each.id, each.name.casefold())})
    if len(ids) > 1:
        raise NodeError("ambiguous_name", f"several approvers have this name: give one of {', '.join(ids)}")
    return next(iter(ids), "")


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
    refusals = acceptances.list_open_refusals(store, digest)
    description = "This node has not stored a request with this digest, and cannot show what it changes."
    if store.history.has(digest):
        if not (refusals and Intent.parse(store.history.get([digest])[0].intent.encode()).is_switch):
            raise NodeError("already_applied", f"this node has already applied request {request}")
        description = "This node follows this switch to a proved history, but not all of its share sets."
    elif record := store.requests.get(digest):
        if not refusals and not (
            record.intent and Intent.parse(record.intent.encode()).type in _CHANGE_TYPES
        ):
            raise NodeError("not_a_change", f"request {record.request_id} changes no policy and no holders")
        description = request_status.full_description(store, record)
    lines = [sanitize(f"WARNING: accepting overrides this refusal: {each}", None) for each in refusals]
    return digest, "\n".join([description, *(lines or [_NOTHING_TO_ACCEPT])]), refusals
