"""The only entrance to `signers/checks/unproved/`. A vault that is proved from its first key never passes."""

from signers.checks.unproved.unproved_past import UnprovedPast
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.vault_kinds import SWITCHED, UNPROVED


def open_unproved_past(store: NodeStore, data_key: DataKey, vault_id: str) -> UnprovedPast | None:
    """Return the additional rules for a vault whose first key is known to be unproved, or else None (R40)."""
    if (kind := store.vault_kinds.get(vault_id)) not in (SWITCHED, UNPROVED):
        return None
    return UnprovedPast(store, data_key, vault_id, has_switched=kind == SWITCHED)
