"""The stored entries of a vault's proved history, and the state that follows from them (R38, R39).

The coordinator decides nothing here. It keeps the entries for the nodes, and computes the state with the
nodes' own function so that it builds only requests that they will accept.
"""

import json
import uuid

from tss.documents import parse_intent, parse_policy
from tss.models import HistoryEntry
from vaults.models import Vault
from wire.history.entry import CompletedRequest
from wire.history.state import Entry, VaultState, compute_state


def store_entry(vault_id: uuid.UUID, completed: CompletedRequest) -> bool:
    """Store a verified proved request, and return whether it is new. The caller must lock the vault.

    This does not move the tip, and does not tell the nodes (`tss.sync.policy_updates`).
    """
    fields = {
        "vault_id": vault_id,
        "set_hash": completed.entry.set_hash.hex(),
        "content": json.dumps(completed.to_json(), separators=(",", ":")),
    }
    _, is_new = HistoryEntry.objects.get_or_create(digest=completed.digest, defaults=fields)
    if is_new:
        state = load_state(vault_id)
        Vault.objects.filter(pk=vault_id).update(history_conflict=bool(state and state.conflict))
    return is_new


def load_state(vault_id: uuid.UUID) -> VaultState | None:
    """Return the state that the stored entries prove, or None if no root is among them.

    No signature is checked, because each entry was verified before it was stored.
    """
    entries = []
    for text, set_hash in HistoryEntry.objects.filter(vault=vault_id).values_list("content", "set_hash"):
        content = json.loads(text)
        policy = parse_policy(content["new_policy"] or content["policy"])
        entries.append(Entry(parse_intent(content["intent"]), bytes.fromhex(set_hash), policy))
    return compute_state(entries)


def load_tip(vault_id: uuid.UUID) -> bytes:
    """Return the digest of the latest governance entry that the rows reflect, or b"" if there is none."""
    return bytes.fromhex(Vault.objects.values_list("history_tip", flat=True).get(pk=vault_id))


def set_tip(vault_id: uuid.UUID, digest: bytes) -> None:
    """Record that the rows now reflect this governance entry. The caller must lock the vault."""
    Vault.objects.filter(pk=vault_id).update(history_tip=digest.hex())
