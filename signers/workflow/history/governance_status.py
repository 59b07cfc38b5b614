"""Status texts that tell the holder whether a policy change or role change is in force (R12, R16).

They never repeat what the coordinator reports about a request. Everything comes from what the node has
verified.
"""

from signers.checks.history.history_effects import describe_conflict
from signers.checks.history.proved_history import parse_entries
from signers.checks.request_warnings import is_restored
from signers.store.store import NodeStore, clock
from signers.store.tables.requests import RequestRecord
from signers.store.tables.vault_kinds import UNPROVED
from wire.history.state import Side, compute_state
from wire.intents.intent import GOVERNANCE_TYPES, POLICY_CHANGE, Intent
from wire.trust_anchor import TrustAnchor

PENDING = (
    "not yet verified by this node, which allows only requests that are allowed both before and after the"
    " change"
)


def restore_status(store: NodeStore) -> str:
    """Return a text that says that a restore has suspended the node's rules, or "" if it has not (R30)."""
    return is_restored(store, clock()) * (
        "This node was restored from a backup. It approves nothing by itself until you have read its rules"
        " and pins, and resumed them with `backup resume-rules`."
    )


def vault_status(store: NodeStore, anchor: TrustAnchor) -> str:
    """Return a text that says whether the policy and Main group in the trust anchor bind every signing
    quorum.
    """
    status = store.policy_status.get(anchor.vault_id)
    if status is None or status.statement.governance != (
        anchor.policy_hash,
        anchor.main_group_id,
        anchor.main_since,
    ):
        gaps = "no other node has confirmed it"
    elif status.gaps:
        gaps = "; ".join(status.gaps)
    else:
        return "in force: every signing quorum includes a node that enforces it"
    return f"enforced by this node, but other nodes may still sign without it: {gaps}"


def history_status(store: NodeStore, vault_id: str) -> str:
    """Return a text that says whether the vault's history is proved, and whether it has a conflict."""
    status = store.history.status(vault_id)
    if status is None and (kind := store.vault_kinds.get(vault_id)) != UNPROVED:
        return f"{kind}, and this node has not downloaded it yet"
    if status is None:
        return (
            "not proved, so the vault can only sign and freeze. Choose Switch to a proved history on its page"
            " in the console. If the vault has already switched, look for `changes accept` in this node's log"
        )
    if status.conflict:
        return f"in CONFLICT, because {describe_conflict(status)}"
    return f"proved, and its latest change is {status.tip[:16]}"


def list_sides(store: NodeStore, vault_id: str) -> list[str]:
    """Return a line for each side of the vault's conflict. This verifies nothing: it is for display."""
    status = store.history.status(vault_id)
    state = compute_state(parse_entries(store, vault_id) if status and status.conflict else [])
    applied = status.applied if status else ""
    return [_describe_side(side, applied) for side in state.sides] if state else []


def _describe_side(side: Side, applied: str) -> str:
    governance, last = side.governance, side.chain[-1].intent
    rivals = "".join(
        f", disputed set {key.hex()[:16]} of group {group}" for key, group in side.rivals.items()
    )
    own = ", which this node followed before the conflict" if side.tip.hex() == applied else ""
    return (
        f"side {side.tip.hex()[:16]} ({last.type} request {last.request_id}{own}): policy"
        f" {governance.policy_hash.hex()[:16]}, Main group {governance.main_group_id}{rivals}"
    )


def is_governance_change(record: RequestRecord) -> bool:
    return bool(record.intent) and Intent.parse(record.intent.encode()).type in GOVERNANCE_TYPES


def change_status(store: NodeStore, record: RequestRecord) -> str:
    """Return the status of the governance change that a request makes, or "" for other types and before any
    approval.
    """
    if not is_governance_change(record):
        return ""
    intent = Intent.parse(record.intent.encode())
    if store.pending_changes.get(record.digest) is not None:
        return PENDING
    anchor = store.anchors.unauthenticated(intent.vault_id)
    if anchor is not None and _is_current(intent, anchor):
        return vault_status(store, anchor)
    if store.history.get([record.digest]):
        return "verified by this node, and replaced by a later change"
    return (
        "not verified by this node"
        if store.requests.decision_origin(record.digest, store.card().node_id)
        else ""
    )


def _is_current(intent: Intent, anchor: TrustAnchor) -> bool:
    """Return whether the trust anchor has exactly the policy or Main group that this change sets."""
    if intent.type == POLICY_CHANGE:
        return intent.new_policy_hash == anchor.policy_hash
    return (intent.target.group_id, intent.not_before) == (anchor.main_group_id, anchor.main_since)
