"""The API's keys, each of which has a copy in the second store. The copy never has OT state (R30).

A key only moves forward through the stages below, so its stage is the revision of its file, and the later
stage wins. A change goes to the second store first, so no party learns of a share that one disk could lose.
"""

import json
import logging
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace

from mpc.errors import BannedParticipant
from mpc.signing import SigningContext, SigningMachine, SigningStep
from signers.backups.second_store import API_KEY, StoreDown
from signers.errors import NodeError
from signers.rooms.key_store import BOUND, READY, RUNNING, RoomKey, RoomKeyStore
from signers.store.engine.encryption import DataKey
from signers.store.engine.rows import insert
from signers.store.store import NodeStore
from signers.store.tables.bans import Bans
from signers.vertex_api.access_copy import DOMAIN, AccessCopy

log = logging.getLogger("quorate.api")

_NO_SHARE, _PREPARED, _BOUND, _READY, _EXPORTED, _DELETED = range(6)
_SEALED = ("party", "session", "share")
# Each store must know of a deletion in case the other is put back. The second store keeps a file with this
# text. The disk keeps a setting for each copied key, which also reveals a deletion by an earlier release.
_TOMBSTONE, _COPIED = b"deleted", "api_copied:"


class _CopiedBans(Bans):
    """Bans that reach the second store before the peer learns of them, or else with a later sweep (R31)."""

    def __init__(self, store: NodeStore, access: AccessCopy) -> None:
        super().__init__(store.database)
        self._access = access

    def receive(
        self, context: SigningContext, machine: SigningMachine, bodies: Mapping[int, bytes]
    ) -> SigningStep:
        try:
            return super().receive(context, machine, bodies)
        except BannedParticipant:
            with suppress(NodeError):
                self._access.sync()
            raise


class CopiedKeyStore(RoomKeyStore):
    """The keys of the API. A change that needs the second store raises StoreDown.

    `before_binding` is called with a key just before its share becomes permanent.
    """

    def __init__(
        self,
        store: NodeStore,
        data_key: DataKey,
        access: AccessCopy,
        before_binding: Callable[[RoomKey], None] = lambda _: None,
    ) -> None:
        super().__init__(store.database, data_key, domain=DOMAIN, holder=store.card().node_id)
        self._access, self._second, self._before_binding = access, access.second, before_binding
        self._lock = threading.RLock()
        self.bans = _CopiedBans(store, access)

    def update(self, key: RoomKey, **changes: object) -> RoomKey:
        with self._lock:
            old = self.get(key.key_id)
            new = replace(old, **changes)  # type: ignore[arg-type]
            if _stage_of(old) < _BOUND <= _stage_of(new):
                self._before_binding(new)
            if _stage_of(new) > _stage_of(old) and self._access.is_needed:
                try:
                    if _stage_of(old) == _NO_SHARE:
                        self._access.sync()
                    self._copy(new)
                except StoreDown as error:
                    log.error("event=second_store status=down detail=%s", error.cause)
                    # The store already has a bound share, and the next sweep adds its certificate.
                    if old.state != BOUND:
                        raise
            return super().update(key, **changes)

    def delete(self, key: RoomKey) -> None:
        with self._lock:
            if self._access.is_needed and _stage_of(self.get(key.key_id)) >= _BOUND:
                self._write(key.key_id, _DELETED, _TOMBSTONE)
            super().delete(key)
            # This deletes the copy of an abandoned share, which is useless, so it can wait for a sweep.
            with suppress(StoreDown):
                self._reconcile(key.key_id)

    def sweep(self, *, read_all: bool = False) -> int:
        """Bring both stores up to date, and return the number of unusable keys. Raises StoreDown.

        `read_all` reads every file, which finds the damaged ones.
        """
        self._access.sync()
        files = {name.removeprefix(API_KEY): stage for name, stage in self._second.revisions("api").items()}
        marks = self.database.rows("SELECT name FROM settings WHERE name LIKE ?", (f"{_COPIED}%",))
        copied = {name.removeprefix(_COPIED) for (name,) in marks}
        sql = "SELECT key_id, state, exported, LENGTH(share) FROM local_keys WHERE domain = ?"
        disk = dict.fromkeys(copied, _DELETED)
        disk |= {key_id: _stage(*rest) for key_id, *rest in self.database.rows(sql, (DOMAIN,))}
        faults = 0
        for key_id in files | disk:
            stage = disk.get(key_id, _NO_SHARE)
            if read_all or stage != files.get(key_id, _NO_SHARE) or (stage and key_id not in copied):
                try:
                    self._reconcile(key_id)
                except StoreDown:
                    raise
                except NodeError as error:
                    faults += 1
                    log.error("event=record_unusable key=%s code=%s", key_id, error.code)
        return faults

    def _reconcile(self, key_id: str) -> None:
        with self._lock:
            stage, contents = self._second.read(API_KEY + key_id)
            key = next(iter(self._select("key_id = ?", key_id)), None)
            own_stage = _stage_of(key) if key else _NO_SHARE
            was_copied = self.database.rows("SELECT 1 FROM settings WHERE name = ?", (_COPIED + key_id,))
            if contents == _TOMBSTONE or (was_copied and not key):
                self._write(key_id, _DELETED, _TOMBSTONE)
                if key:
                    super().delete(key)
            elif contents and stage > max(own_stage, _PREPARED):
                self._adopt(json.loads(contents), key)
            elif key and own_stage:
                self._copy(key)
            elif stage == _PREPARED:
                # This party never signed `activated`, so nobody can have a certificate for the share.
                self._second.delete(API_KEY + key_id)
            elif stage:
                raise NodeError("backup_damaged", f"the only copy of key {key_id} is damaged")

    def _copy(self, key: RoomKey) -> None:
        plain = {x: self.open(key, x, sealed).hex() if (sealed := getattr(key, x)) else "" for x in _SEALED}
        record = vars(key) | plain | {"certificate": key.certificate.hex(), "pairs": ""}
        self._write(key.key_id, _stage_of(key), json.dumps(record).encode())

    def _write(self, key_id: str, stage: int, contents: bytes) -> None:
        name = API_KEY + key_id
        stored_stage, stored = self._second.read(name)
        if stored and stored_stage > stage:
            raise StoreDown(f"the disk's copy of key {key_id} is outdated until the next sweep")
        # A prepared share in the store may be that of an earlier, abandoned ceremony.
        if not stored or stored_stage < stage or stage == _PREPARED:
            if stored_stage >= stage:
                self._second.delete(name)
            self._second.write(name, stage, contents)
        # The mark follows the disk's own stage, or else an abandoned key would pass for a deleted share.
        if stage >= _READY or (stage == _BOUND and self.get(key_id).state == BOUND):
            insert(self.database, "settings", {"name": _COPIED + key_id, "value": ""}, once=True)

    def _adopt(self, record: dict[str, str], own: RoomKey | None) -> None:
        plain = {name: bytes.fromhex(record[name]) for name in (*_SEALED, "certificate", "pairs")}
        key = RoomKey(**record | plain)  # type: ignore[arg-type]
        if own and own.share and self.open(own, "share", own.share) == key.share:
            key = replace(key, pairs=own.pairs)
        sealed = {name: self.seal(key, name, plain[name]) for name in _SEALED if plain[name]}
        with self.database.transaction():
            self.database.execute("DELETE FROM local_keys WHERE key_id = ?", (key.key_id,))
            insert(self.database, "local_keys", vars(key) | sealed)
            insert(self.database, "settings", {"name": _COPIED + key.key_id, "value": ""}, once=True)


def _stage(state: str, exported: int, share_size: int) -> int:
    stages = {RUNNING: _PREPARED, BOUND: _BOUND, READY: _EXPORTED if exported else _READY}
    return stages.get(state, _NO_SHARE) if share_size else _NO_SHARE


def _stage_of(key: RoomKey) -> int:
    return _stage(key.state, key.exported, len(key.share))
