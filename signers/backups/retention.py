"""The rule for which shares must stay in a folder of automatic backups (R28, R30).

The backups of an erased share stay during a conflict, and afterwards if the settlement has made the share
valid again. If the node lacks a share without having erased it, as after a restore, its backups stay until
the node has a later share of that group and no reason to keep old shares.
"""

import json
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from mpc.keyshare import KeyShare
from signers.backups.contents import BackupPart
from signers.backups.file_format import BackupSet
from signers.backups.tables import ACTIVATED_SHARES
from signers.checks.share_sets.retired_shares import examine
from signers.store.store import NodeStore
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.share_set_rules import is_superseded, of_session
from signers.store.tables.shares import ERASED, FINAL

# This setting has the time of the backup from which the node was restored, and the time of the restore.
LOST_PERIOD = "lost_period"


def find_needed_shares(
    store: NodeStore, folder: Path, shares: Iterable[BackupSet], now: int, cutoff: int
) -> set[BackupSet]:
    """Return the `shares` that the node had not ended by `cutoff`, and remember when the others ended."""
    setting = f"backups_ended {folder.absolute().as_uri()}"
    before, ended, needed = json.loads(store.setting(setting) or "{}"), {}, set()
    for share in shares:
        if time := _find_end(store, share, now):
            time = ended[share.certificate_hash] = min(time, before.get(share.certificate_hash, now))
        if not time or time > cutoff:
            needed.add(share)
    if ended != before:
        store.set_setting(setting, json.dumps(ended))
    return needed


def has_conflict(store: NodeStore, vault_id: str) -> bool:
    status = store.history.status(vault_id)
    return bool(status and status.conflict)


def may_be_live(store: NodeStore, vault_id: str, certificate_hash: str) -> bool:
    """Return whether the history disputes a set's end, or a settlement has overruled it."""
    status = store.history.status(vault_id)
    return bool(status and (status.conflict or f":{certificate_hash}" in status.usable))


def _find_end(store: NodeStore, share: BackupSet, now: int) -> int:
    """Return a time by which the node had erased the share, or 0 if it may still be needed."""
    if may_be_live(store, share.vault_id, share.certificate_hash):
        return 0
    held = [each for each in store.shares.of_group(share.group_id) if each.certificate]
    for record in (each for each in held if each.epoch == share.epoch):
        if parse_certificate(record.certificate).hash().hex() == share.certificate_hash:
            return now if record.state == ERASED else 0
    # The node was restored from a backup without this share, so only a later share shows that it has ended.
    later = [replace(x, erase_at=now) for x in held if x.epoch > share.epoch and x.state in (FINAL, ERASED)]
    return now if any(not each.reasons for each in examine(store, later[-1:], now)) else 0


def is_from_lost_period(store: NodeStore, made_at: int) -> bool:
    """Return whether a backup of this time can have shares that the restored node has never seen."""
    start, end = map(int, (store.setting(LOST_PERIOD) or "0 0").split())
    return start < made_at <= end


def has_lost_activated_share(store: NodeStore, parts: Iterable[BackupPart]) -> bool:
    """Return whether a backup has an activated share that the node lacks, and that no later set has ended."""
    for _, group_id, text in (row for part in parts for row in part.tables.get(ACTIVATED_SHARES, ())):
        context, held = KeyShare.parse(bytes.fromhex(text)).statement.context, store.shares.of_group(group_id)
        if not of_session(held, context.session_id().hex()) and not is_superseded(
            held, group_id, context.epoch
        ):
            return True
    return False
