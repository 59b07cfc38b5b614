"""The copy of a backup that the holder keeps away from the node's computer.

A file on a laptop is lost with the laptop. The node reports a backup to the coordinator only after the file
has passed its restore test, and the holder has said where its copy is. That place never leaves the node.
"""

import json

from mpc.encoding import tagged_hash
from signers.backups.retention import may_be_live
from signers.errors import NodeError
from signers.store.backup_records import (
    BACKUP,
    DRILL,
    PASSWORD_STATE,
    load_event_sets,
    record_backup_event,
    retract_backup_event,
)
from signers.store.store import NodeStore, clock
from signers.store.tables.anchors import parse_certificate
from signers.store.tables.shares import ERASED

# Release 0.4.0 wrote the first setting after a mere download, so it counts only together with the second.
_SHARES, _PLACE, _TESTED = "downloaded_backup", "backup_place", "tested_backup"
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
    def needs_confirmation(self) -> bool:
        """Return whether the desktop app runs this node. A server's operator arranges its copies."""
        return bool(self._store.setting(PASSWORD_STATE))

    @property
    def exists(self) -> bool:
        return bool(self._store.setting(_SHARES))

    @property
    def place(self) -> str:
        """Return where the copy of the current shares is, or "" if the holder has confirmed none."""
        return self._store.setting(_PLACE) if self._store.setting(_SHARES) == self.hash_shares() else ""

    @property
    def is_outdated(self) -> bool:
        return bool(self.hash_shares()) and not self.place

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
        """Record that the holder has a file with these share sets, and forget any other tested file."""
        with self._store.database.transaction():
            for name, value in ((_SHARES, shares_hash), (_PLACE, ""), (_TESTED, "")):
                self._store.set_setting(name, value)
            self.retract_unconfirmed()

    def retract_unconfirmed(self) -> None:
        """Stop reporting a laptop's backup that has no confirmed copy, such as an automatic one of 0.4.0."""
        if self.needs_confirmation and not self._store.setting(_PLACE):
            for event in (BACKUP, DRILL):
                retract_backup_event(self._store, event)

    def record_destroyed(self) -> None:
        if self.is_obsolete:
            self.record(_DESTROYED)

    def record_test(self, shares_hash: str, certificate_hashes: list[str], made_at: int) -> None:
        """Remember a backup that has passed its restore test, until the holder confirms its copy."""
        self._store.set_setting(_TESTED, json.dumps([shares_hash, certificate_hashes, made_at, clock()]))

    def record_restore(self, made_at: int) -> None:
        """Count a restore as the test of its file, which may be on this computer and nowhere else."""
        shares_hash, certificate_hashes = self.hash_shares(), load_event_sets(self._store, BACKUP)
        self.record(shares_hash)
        self.record_test(shares_hash, certificate_hashes, made_at)

    def confirm(self, place: str) -> None:
        """Count the last tested backup, whose copy is at `place`. Raises NodeError."""
        if not 0 < len(place := place.strip()) <= _MAX_PLACE or not place.isprintable():
            raise NodeError("step_required", f"say in 1 to {_MAX_PLACE} characters where the copies are")
        with self._store.database.exclusive_transaction():
            tested = json.loads(self._store.setting(_TESTED) or "null")
            if not tested or tested[0] != self.hash_shares():
                raise NodeError("step_required", "first make a recovery kit with your current key shares")
            shares_hash, certificate_hashes, made_at, tested_at = tested
            record_backup_event(self._store, BACKUP, certificate_hashes, made_at)
            record_backup_event(self._store, DRILL, certificate_hashes, tested_at)
            self._store.set_setting(_SHARES, shares_hash)
            self._store.set_setting(_PLACE, place)
