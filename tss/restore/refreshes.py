"""The restore of a run of Refreshes, at a cost for each that does not depend on the length of the history.

A Refresh that only follows another Refresh takes that entry's place in the state, and changes nothing else.
Every other entry needs the vault's whole state (`tss.restore.proved`).
"""

import json
import uuid
from dataclasses import dataclass, field
from datetime import datetime
from functools import lru_cache

from tss import history
from tss.documents import parse_intent
from tss.models import HistoryEntry, ShareSet
from tss.restore import current_rows, records
from tss.upload import Upload
from vaults.models import Vault
from wire.history.state import Entry
from wire.intents.intent import REFRESH


@dataclass
class _NamedEpochs:
    """The group id and epoch of each set that a vault's entries use, replace or keep, up to row `last`."""

    epochs: set[tuple[str, int]] = field(default_factory=set)
    last: tuple[int, datetime] | None = None


def append_refresh(vault: Vault, upload: Upload) -> bool:
    """Restore an entry if it only continues a run of Refreshes, and return whether it does.

    The caller must lock the vault.
    """
    completed, old = upload.completed, upload.completed.entry.replaced_set
    if completed.certificate is None or vault.history_conflict or not _continues_run(vault, completed.entry):
        return False
    rows = ShareSet.objects.select_related("group__vault")
    # Without a row, the run waits for a missing entry or has lost against a rival.
    before = rows.filter(certificate_hash=old.certificate_hash.hex()).first()
    if before and (before.group.reinstated or before.group.share_sets.filter(epoch__gt=old.epoch).exists()):
        return False
    history.store_entry(vault.pk, completed, may_conflict=False)
    if before:
        request = records.record_request(upload.actor, vault, completed)
        records.record_set(request, completed.certificate, completed.texts["manifest"])
        current_rows.update_group(before.group, before.group.type, in_use=before.active)
    return True


def _continues_run(vault: Vault, entry: Entry) -> bool:
    """Return whether a Refresh follows a Refresh with the same link, and no entry names either's epoch."""
    old = entry.replaced_set
    if entry.intent.type != REFRESH or entry.link.starts_line:
        return False
    rows = HistoryEntry.objects.filter(entry_id=old.certificate_hash.hex()).values_list("vault", "content")
    for vault_id, content in rows:
        before = Entry(parse_intent(json.loads(content)["intent"]), old.certificate_hash)
        if (vault_id, before.intent.type, before.link, before.created_set) == (
            vault.pk,
            REFRESH,
            entry.link,
            old,
        ):
            return not _load_named_epochs(vault) & {(old.group_id, old.epoch), (old.group_id, old.epoch + 1)}
    return False


def _load_named_epochs(vault: Vault) -> set[tuple[str, int]]:
    """Return `_NamedEpochs.epochs`, after reading the entries that are new to this process."""
    rows, named = HistoryEntry.objects.filter(vault=vault), _get_named_epochs(vault.pk)
    # A rollback or an older dump may have taken rows away, and their ids can be used again.
    if named.last and rows.filter(pk=named.last[0], created_at=named.last[1]).exists():
        rows = rows.filter(pk__gt=named.last[0])
    else:
        named.epochs.clear()
    for key, created_at, content in rows.order_by("pk").values_list("pk", "created_at", "content"):
        entry = Entry(intent := parse_intent(json.loads(content)["intent"]))
        target = entry.replaced_set if intent.makes_shares else intent.target.named_set
        for each in (
            intent.source.named_set if intent.source else target,
            target,
            *entry.link.sets,
            *entry.link.keeps,
        ):
            named.epochs.add((each.group_id, each.epoch))
        named.last = key, created_at
    return named.epochs


@lru_cache(maxsize=16)
def _get_named_epochs(vault_id: uuid.UUID) -> _NamedEpochs:
    return _NamedEpochs()
