"""Whole private keys that wait on this node: keys loaded for an Import, and keys that decrypt an Export.

They are never included in a backup. A key for an Import is erased once its shares are certified. Any other
key is erased when the operator says so.
"""

from dataclasses import dataclass, field, replace

from mpc.encoding import tagged_hash
from signers.store.engine.encryption import AssociatedData, DataKey
from signers.store.engine.rows import Table, insert, select
from wire.intents.intent import ExpectedKey

IMPORT, EXPORT = "import", "export"


@dataclass(frozen=True)
class WaitingKey:
    """An encrypted private key that waits for an Import or an Export.

    `name` (hex) identifies what the key is for, `purpose` is `IMPORT` or `EXPORT`, and `made_at` is in Unix
    milliseconds.
    """

    name: str
    purpose: str
    vault_id: str
    made_at: int
    sealed: bytes = field(repr=False, default=b"")

    def seal(self, secret: bytes, node_id: str, data_key: DataKey) -> WaitingKey:
        """Return a copy of this record that contains `secret`, encrypted under the data key."""
        return replace(self, sealed=data_key.seal(self._associated_data(node_id), secret))

    def open(self, node_id: str, data_key: DataKey) -> bytes:
        """Decrypt and return the secret. Raises NodeError as `DataKey.open` does."""
        return data_key.open(self._associated_data(node_id), self.sealed)

    def _associated_data(self, node_id: str) -> AssociatedData:
        return AssociatedData(f"{self.purpose}-key", node_id, vault_id=self.vault_id, session_id=self.name)


class WaitingKeyStore(Table):
    """The `private_keys` table."""

    def add(self, key: WaitingKey) -> None:
        """Store a key, unless one of that name is stored already."""
        insert(self._database, "private_keys", vars(key), once=True)

    def get(self, name: str) -> WaitingKey | None:
        return self._first(WaitingKey, "private_keys WHERE name = ?", name)

    def all(self) -> list[WaitingKey]:
        return select(self._database, WaitingKey, "private_keys ORDER BY made_at, name")

    def erase(self, name: str) -> bool:
        """Delete a key, and return whether it existed. The caller must then call `NodeStore.scrub_later`."""
        return self._execute("DELETE FROM private_keys WHERE name = ?", name) == 1


def import_name(vault_id: str, keys: tuple[ExpectedKey, ...]) -> str:
    """Return the name under which the private keys of an Import are stored. It can be computed from the
    intent.
    """
    fields = (part for key in keys for part in (key.curve.encode(), key.root_key, key.chain_code))
    return tagged_hash("quorate/import/v1", vault_id.encode(), *fields).hex()
