"""Checks for a quarantined node: one whose share sets of a vault are older than those of its peers (R30).

Such a node may receive a new share if its operator approves that on the node. It may not deal or sign.
"""

from signers.errors import RefusalError
from signers.store.requests import OPERATOR
from signers.store.store import NodeStore
from wire.intent import Intent
from wire.manifest import Manifest


def check_quarantine(store: NodeStore, own_id: str, intent: Intent, manifest: Manifest) -> bool:
    """Return whether this node is quarantined.

    Raises RefusalError if it is, and is not in the target roster.
    """
    record = store.shares.quarantine(intent.vault_id)
    if record is not None and own_id not in manifest.node_ids:
        raise RefusalError("quarantined", record.message)
    return record is not None


def check_may_start(store: NodeStore, own_id: str, intent: Intent, dealers: tuple[str, ...]) -> None:
    """Refuse a ceremony on a quarantined node if the node would deal, or if its operator did not approve."""
    record = store.shares.quarantine(intent.vault_id)
    if record is None:
        return
    by_person = store.requests.decision_origin(intent.digest().hex(), own_id) == OPERATOR
    if own_id in dealers or not by_person:
        raise RefusalError("quarantined", record.message)
