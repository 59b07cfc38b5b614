"""The stored entries of a vault's proved history, and the state that follows from them (R38, R39).

The coordinator decides nothing here. It keeps the entries for the nodes, and computes the state with the
nodes' own function so that it builds only requests that they will accept.
"""

import json
import uuid
from collections.abc import Iterable
from datetime import datetime
from functools import lru_cache
from typing import Any

from django.db.models import Exists, OuterRef, Q

from tss.documents import parse_intent, parse_policy
from tss.history_sides import map_dealings, walk_back
from tss.models import HistoryEntry
from vaults.models import Vault
from wire.history.entry import CompletedRequest
from wire.history.state import Entry, VaultState, compute_state
from wire.intents.intent import HistoryLink, NamedSet

# Databases limit the number of parameters in a query.
_MAX_PARAMETERS = 10_000


def store_entry(vault_id: uuid.UUID, completed: CompletedRequest, *, may_conflict: bool = True) -> None:
    """Store a verified proved request, unless it is stored already. The caller must lock the vault.

    This does not move the tip, and does not tell the nodes (`tss.sync.policy_updates`). Without
    `may_conflict`, the caller knows that the entry neither starts nor ends a conflict.
    """
    fields = {
        "vault_id": vault_id,
        "digest": completed.digest,
        "set_hash": completed.entry.set_hash.hex(),
        "extends_chain": completed.intent.extends_chain,
        "content": json.dumps(completed.to_json(), separators=(",", ":")),
    }
    _, is_new = HistoryEntry.objects.get_or_create(entry_id=completed.entry_id, defaults=fields)
    if is_new and may_conflict:
        state = load_state(vault_id)
        Vault.objects.filter(pk=vault_id).update(history_conflict=bool(state and state.conflict))


def load_state(vault_id: uuid.UUID) -> VaultState | None:
    """Return the state that the stored entries prove, or None if no root is among them.

    No signature is checked, because each entry was verified before it was stored.
    """
    rows, parsed = HistoryEntry.objects.filter(vault=vault_id), _get_parsed_entries(vault_id)
    keys = list(rows.values_list("digest", "set_hash"))
    unknown = [key[0] for key in keys if key not in parsed]
    new = rows.filter(digest__in=unknown) if len(unknown) <= _MAX_PARAMETERS else rows
    for digest, set_hash, text in new.values_list("digest", "set_hash", "content"):
        content = json.loads(text)
        policy = parse_policy(content["new_policy"] or content["policy"])
        parsed[digest, set_hash] = Entry(parse_intent(content["intent"]), bytes.fromhex(set_hash), policy)
    return compute_state(parsed[key] for key in keys)


@lru_cache(maxsize=16)
def _get_parsed_entries(vault_id: uuid.UUID) -> dict[tuple[str, str], Entry]:
    """Return a vault's cache of entries. The key, a digest and a set hash, fixes an entry's content."""
    return {}


def load_tip(vault_id: uuid.UUID) -> bytes:
    """Return the digest of the latest governance entry that the rows reflect, or b"" if there is none."""
    return bytes.fromhex(Vault.objects.values_list("history_tip", flat=True).get(pk=vault_id))


def set_tip(vault_id: uuid.UUID, digest: bytes) -> None:
    """Record that the rows now reflect this governance entry. The caller must lock the vault."""
    Vault.objects.filter(pk=vault_id).update(history_tip=digest.hex())


def load_chain(vault_id: uuid.UUID, tip: bytes, since: datetime) -> list[dict[str, Any]]:
    """Return the governance entries that lead to `tip` in their wire form, oldest first.

    The chain starts at the root, or after the last entry that was stored before `since`.
    """
    rows = HistoryEntry.objects.filter(vault=vault_id, extends_chain=True, created_at__gte=since)
    stored = dict(rows.values_list("digest", "content")) if tip else {}
    chain = []
    while tip.hex() in stored:
        chain.append(json.loads(stored[tip.hex()]))
        tip = (parse_intent(chain[-1]["intent"]).history or HistoryLink()).after
    return chain[::-1]


def load_disputed(vault_id: uuid.UUID, kept: Iterable[NamedSet]) -> list[dict[str, Any]]:
    """Return the wire form of the entries that show the vault's conflict, or lead to a `kept` set."""
    state = load_state(vault_id)
    if state is None or not state.conflict:
        return []
    digests = {each.digest.hex() for side in state.sides for each in side.chain}
    digests |= {by.digest.hex() for side in state.sides for _, by in side.overtaken}
    dealt = map_dealings(state)
    lines = (each.certificate_hash for last in kept for each in walk_back(dealt, last.certificate_hash))
    sets = [each.hex() for each in (*state.conflict, *lines)]
    rows = HistoryEntry.objects.filter(Q(digest__in=digests) | Q(set_hash__in=sets), vault=vault_id)
    return list(map(json.loads, rows.order_by("pk").values_list("content", flat=True)))


def load_dealings(vault_id: uuid.UUID, set_hashes: Iterable[str]) -> list[dict[str, Any]]:
    """Return the wire form of the entries that created these share sets."""
    rows = HistoryEntry.objects.filter(vault=vault_id, set_hash__in=set(set_hashes) - {""})
    return list(map(json.loads, rows.order_by("pk").values_list("content", flat=True)))


def select_unproved(digest_path: str) -> Q:
    """Select the condition that the successful request whose digest is in this column has no entry."""
    return ~Q(Exists(HistoryEntry.objects.filter(digest=OuterRef(digest_path))))
