"""The copy of a backup that the holder keeps away from the node's computer.

A file on the node's disk is lost with that disk, and no program can tell which disks fail together. A share
therefore counts as saved only after somebody has said where the copy is: for a tested file each time, and for
the folder of the automatic backups once. That place never leaves the node.
"""

import json
from pathlib import Path

from mpc.encoding import tagged_hash
from signers.backups.file_format import BackupFile
from signers.backups.retention import may_be_live
from signers.backups.snapshot import vault_sets
from signers.checks.holders.holdings import list_missed_shares
from signers.errors import NodeError
from signers.store.backup_records import (
    BACKUP,
    DRILL,
    PLACE,
    load_event_sets,
    record_backup_event,
)
from signers.store.store import NodeStore, clock
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.shares import ERASED

# Release 0.4.0 wrote the first setting after a mere download, so it counts only together with `PLACE`.
_SHARES, _TESTED, _MIRROR = "downloaded_backup", "tested_backup", "mirrored_backups"
_DESTROYED = "destroyed"
_MAX_PLACE = 200


class SavedCopy:
    """What one node knows about its holder's copy."""

    def __init__(self, store: NodeStore) -> None:
        self._store = store

    def hash_shares(self) -> str:
        """Return a hash that names the share sets that a backup would have, or "" if there are none."""
        certificates = sorted(share.certificate for share in self._store.shares.to_back_up())
        stalled = (
            x for x in self._store.shares.undecided() if not self._store.sessions.running_in_vault(x.vault_id)
        )
        certificates += sorted(each.session_id.encode() for each in stalled)
        return tagged_hash("quorate/share-sets/v1", *certificates).hex() if certificates else ""

    @property
    def exists(self) -> bool:
        return bool(self._store.setting(_SHARES))

    @property
    def mirror(self) -> tuple[str, str]:
        """Return the folder whose automatic backups are copied and the place of the copies, or ("", "")."""
        folder, place = json.loads(self._store.setting(_MIRROR) or '["", ""]')
        return folder, place

    @property
    def place(self) -> str:
        """Return where the copy of the current shares is, or "" if the holder has confirmed none."""
        return self._store.setting(PLACE) if self._store.setting(_SHARES) == self.hash_shares() else ""

    @property
    def is_outdated(self) -> bool:
        return bool(self.hash_shares()) and not self.place

    @property
    def missed(self) -> str:
        """Return a warning if the node knows of shares that are later than its own, and so than its kits'."""
        missed = ", and ".join(list_missed_shares(self._store))
        return missed and (
            f"Your node may be OUTDATED: it has {missed}. Keep all your kits, because a later kit may have"
            " the newer share, and ask your administrator to press Rotate key shares."
        )

    @property
    def warning(self) -> str:
        """Return a warning if no confirmed copy has the newest shares that the node knows of, or else ""."""
        if (missed := self.missed) or not self.is_outdated:
            return missed
        held = {parse_certificate(x.certificate).hash().hex() for x in self._store.shares.to_back_up()}
        if self.mirror[0] and held.issubset(load_event_sets(self._store, BACKUP)):
            return ""
        return (
            "Your current key shares have no confirmed copy away from this computer. Keep your old backup"
            " until every holder has saved a new one."
        )

    @property
    def is_obsolete(self) -> bool:
        """Return whether the node has erased all its shares, while the holder still has a copy."""
        if self.hash_shares() or self._store.setting(_SHARES) in ("", _DESTROYED):
            return False
        held = [share for share in self._store.shares.all() if share.certificate]
        return bool(held) and all(
            x.state == ERASED
            and not may_be_live(self._store, x.vault_id, parse_certificate(x.certificate).hash().hex())
            for x in held
        )

    def record(self, shares_hash: str) -> None:
        """Record that the holder has a file with these share sets, and that no copy counts any more."""
        with self._store.database.transaction():
            for name, value in ((_SHARES, shares_hash), (PLACE, ""), (_TESTED, "")):
                self._store.set_setting(name, value)
            for event in (BACKUP, DRILL):
                record_backup_event(self._store, event, (), clock())

    def record_destroyed(self) -> None:
        if self.is_obsolete:
            self.record(_DESTROYED)

    def record_test(self, shares_hash: str, backup: BackupFile, *, is_new_kit: bool) -> None:
        """Remember a backup that has passed its restore test, until the holder confirms its copy.

        Unless the node has only just made the file, the test also counts for the shares that are saved.
        """
        hashes = _list_hashes(backup)
        with self._store.database.exclusive_transaction():
            self._store.set_setting(_TESTED, json.dumps([shares_hash, hashes, backup.label.made_at, clock()]))
            if not is_new_kit and (saved := {*hashes} & {*load_event_sets(self._store, BACKUP)}):
                record_backup_event(self._store, DRILL, saved, clock())

    def record_restore(self, certificate_hashes: list[str], made_at: int) -> None:
        """Count a restore as the test of its file, which may be on this computer and nowhere else."""
        self.record(shares_hash := self.hash_shares())
        self._store.set_setting(_TESTED, json.dumps([shares_hash, certificate_hashes, made_at, clock()]))

    def confirm(self, place: str) -> None:
        """Count the last tested backup, whose copy is at `place`. Raises NodeError."""
        place = _parse_place(place)
        with self._store.database.exclusive_transaction():
            tested = json.loads(self._store.setting(_TESTED) or "null")
            if not tested or tested[0] != self.hash_shares():
                raise NodeError(
                    "step_required",
                    "first make a recovery kit with your current key shares, or run `backup drill` on their"
                    " backup",
                )
            shares_hash, certificate_hashes, made_at, tested_at = tested
            record_backup_event(self._store, BACKUP, certificate_hashes, made_at)
            record_backup_event(self._store, DRILL, certificate_hashes, tested_at)
            self._store.set_setting(_SHARES, shares_hash)
            self._store.set_setting(PLACE, place)

    def confirm_mirror(self, folder: Path, place: str) -> None:
        """Record that every automatic backup in `folder` is copied to `place`. Raises NodeError."""
        self._store.set_setting(_MIRROR, json.dumps([str(folder.resolve()), _parse_place(place)]))

    def record_automatic(self, backup: BackupFile) -> bool:
        """Count the newest automatic backup if its folder is copied, and return whether that is so."""
        if str(backup.path.parent.resolve()) != self.mirror[0]:
            return False
        hashes = _list_hashes(backup)
        with self._store.database.exclusive_transaction():
            held = {parse_certificate(x.certificate).hash().hex() for x in self._store.shares.to_back_up()}
            # An outdated file must not take the place of a kit that has later shares.
            if hashes and held.intersection(load_event_sets(self._store, BACKUP)).issubset(hashes):
                record_backup_event(self._store, BACKUP, hashes, backup.label.made_at)
        return True

    def retract(self) -> None:
        """Stop counting any copy, because it is lost or no longer made."""
        with self._store.database.transaction():
            self._store.set_setting(_MIRROR, "")
            self.record(self._store.setting(_SHARES))


def _parse_place(text: str) -> str:
    if not 0 < len(place := text.strip()) <= _MAX_PLACE or not place.isprintable():
        raise NodeError("step_required", f"say in 1 to {_MAX_PLACE} characters where the copies are")
    return place


def _list_hashes(backup: BackupFile) -> list[str]:
    """Return the certificate hashes of vault shares. The coordinator must not learn of others (R2)."""
    return [each.certificate_hash for each in vault_sets(backup.sets())]
