"""The copy of the API's users, API keys, rules and policies, and of the node's bans, in the second store.

The disk remembers the revision that it last wrote or read. A higher revision in the store means that the disk
was put back, so the store's copy wins. Otherwise the disk wins.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from mpc.errors import EncodingError
from signers.backups.second_store import API_ACCESS, API_KEY, SecondStore, StoreDown
from signers.backups.tables import TABLES
from signers.store.engine.encryption import DataKey
from signers.store.engine.rows import Table, insert
from signers.store.store import NodeStore

DOMAIN = "local"
_TABLES = {name: columns for name, columns in TABLES.items() if name.startswith("api_")} | {
    "api_keys": ("lookup", "user_id", "rights", "expires_at", "mac"),
    # A disk that is put back still has its OT state, which it must not use with a banned peer (R31).
    "bans": ("certificate_hash", "peer", "code", "time"),
}
_BINARY = ("lookup", "mac", "certificate_hash")
# The second setting is "1" while the store lacks the revocation of an API key.
_REVISION, _HAS_REVOKED = "api_access_revision", "api_access_revoked"


class AccessCopy(Table):
    """The copy in `second`. It is safe for several threads and processes. Methods raise StoreDown."""

    def __init__(self, store: NodeStore, data_key: DataKey, second: SecondStore) -> None:
        super().__init__(store.database)
        self.second, self._store = second, store
        self._data_key_id = data_key.mac("quorate/data-key-id/v1").hex()

    @property
    def is_needed(self) -> bool:
        """Return False only if the API has never had a second store."""
        return bool(self.second.locate() or self._store.setting(_REVISION))

    @contextmanager
    def changing(self, *, is_revocation: bool = False) -> Iterator[None]:
        """Commit the block's changes once the store has them. Only a revocation does not wait for that."""

        def sync() -> None:
            try:
                self.sync()
            except StoreDown:
                if not is_revocation:
                    raise
                self._store.set_setting(_HAS_REVOKED, "1")

        with self._database.exclusive_transaction():
            sync()
            yield
            sync()

    def sync(self) -> None:
        """Bring the older of the two copies up to date."""
        if not self.is_needed:
            return
        with self._database.exclusive_transaction():
            revision, stored = self.second.read(API_ACCESS)
            known = int(self._store.setting(_REVISION) or 0)
            if revision > known:
                if not stored:
                    raise StoreDown(f"{self.second.locate()}: {API_ACCESS}.{revision} is damaged")
                self._adopt(json.loads(stored), is_first=not known)
            contents = json.dumps({"data_key": self._data_key_id, **self._read_tables()}).encode()
            if contents != stored or revision < known:
                revision = max(revision, known) + 1
                try:
                    self.second.write(API_ACCESS, revision, contents)
                except EncodingError:
                    raise StoreDown("the users, API keys and policies exceed 16 MiB") from None
            self._store.set_setting(_REVISION, str(revision))
            self._store.set_setting(_HAS_REVOKED, "")

    def _adopt(self, copy: dict[str, Any], *, is_first: bool) -> None:
        local = self._read_tables()
        if is_first and copy["data_key"] != self._data_key_id:
            # The node was restored with a new data key, so only the API keys that it issued since are valid.
            copy["api_keys"] = local["api_keys"]
        elif self._store.setting(_HAS_REVOKED):
            copy["api_keys"] = [row for row in copy["api_keys"] if row in local["api_keys"]]
        # Keys that a restored node made before it got its store back must keep their users and policies.
        key_ids = self._column("SELECT key_id FROM local_keys WHERE domain = ? AND state = 'ready'", DOMAIN)
        has_diverged = {API_KEY + key_id for key_id in key_ids} - self.second.revisions("api").keys()
        for table, columns in _TABLES.items():
            self._execute(f"DELETE FROM {table}")  # noqa: S608 - the table is a constant
            is_merged = table == "bans" or (has_diverged and table != "api_keys")
            names = set()
            for row in copy[table] + (local[table] if is_merged else []):
                pairs = zip(columns, row, strict=True)
                values = {name: bytes.fromhex(value) if name in _BINARY else value for name, value in pairs}
                # Names are unique, and a user, rule or policy that was left out would lift a key's rules.
                if values.get("name") and values["name"] in names:
                    values["name"] = f"{row[1]} {row[0]}"
                names.add(values.get("name"))
                insert(self._database, table, values, once=True)

    def _read_tables(self) -> dict[str, list[list[Any]]]:
        return {
            table: [
                [value.hex() if isinstance(value, bytes) else value for value in row]
                for row in self._rows(f"SELECT {', '.join(columns)} FROM {table} ORDER BY 1, 2")  # noqa: S608
            ]
            for table, columns in _TABLES.items()
        }
