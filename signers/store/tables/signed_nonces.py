"""The nonces and coins for which this node has signed, stored as conflict keys.

A chain executes only one of the transactions that share a conflict key.
"""

from collections.abc import Collection
from dataclasses import dataclass

from mpc.encoding import tagged_hash
from signers.store.engine.rows import Table, insert, select
from signers.store.tables.requests import RequestRecord

# The kinds of transaction that use a conflict key: anything but an empty transaction, an empty transaction
# that a rule approved, and an empty transaction that the holder approved.
PAYMENT, AUTOMATIC_FILLER, FILLER = "payment", "auto", "filler"


@dataclass(frozen=True)
class NonceUse:
    """The fact that this node signed a transaction of one kind for a conflict key."""

    key: str
    kind: str
    request_id: str


class SignedNonces(Table):
    """The `slots` and `compacted_nonces` tables.

    A row of `slots` links a conflict key to the hex digest of a request. When that request is compacted, the
    row becomes a `NonceUse` under a hash of the key, which is kept for ever.
    """

    def record(self, conflict_keys: Collection[str], digest: str, kind: str = PAYMENT) -> None:
        """Record a request's conflict keys. Call this in the transaction before the first signature share is
        sent.
        """
        for key in conflict_keys:
            insert(self._database, "slots", {"slot": key, "digest": digest, "kind": kind}, once=True)

    def find_conflicting(self, conflict_keys: Collection[str], digest: str) -> list[RequestRecord]:
        """Return the other requests that this node signed for one of these conflict keys, oldest first."""
        if not conflict_keys:
            return []
        subquery = f"SELECT digest FROM slots WHERE slot IN ({', '.join('?' * len(conflict_keys))})"  # noqa: S608
        source = f"requests WHERE digest <> ? AND digest IN ({subquery}) ORDER BY received_at, digest"
        return select(self._database, RequestRecord, source, digest, *conflict_keys)

    def find_newest_key(self, prefix: str, digest: str) -> str:
        """Return the key with this prefix from the newest other request that is not compacted, or else ""."""
        sql = """SELECT slot FROM slots JOIN requests ON requests.digest = slots.digest
            WHERE slot LIKE ? AND slots.digest <> ? ORDER BY received_at DESC LIMIT 1"""
        return self._value(sql, f"{prefix}%", digest, default="")

    def list_digests(self) -> list[str]:
        """Return the digests of the signed requests that are not compacted yet, oldest first."""
        sql = "SELECT digest FROM requests WHERE digest IN (SELECT digest FROM slots) ORDER BY received_at"
        return self._column(sql)

    def keys_of(self, digest: str) -> list[str]:
        """Return the conflict keys for which this node signed in a request that is not compacted yet."""
        return self._column("SELECT slot FROM slots WHERE digest = ?", digest)

    def kind_of(self, digest: str) -> str:
        """Return the recorded kind of a signed request that is not compacted yet, or else ""."""
        return self._value("SELECT kind FROM slots WHERE digest = ? LIMIT 1", digest, default="")

    def compact(self, record: RequestRecord, keys: Collection[str], kind: str) -> None:
        """Move all conflict keys of a request to `compacted_nonces`, in the caller's transaction."""
        for key in keys:
            row = {"hash": _hash_key(key), "kind": kind, "request_id": record.request_id}
            insert(self._database, "compacted_nonces", row, once=True)
        self._execute("DELETE FROM slots WHERE digest = ?", record.digest)

    def find_compacted(self, conflict_keys: Collection[str]) -> list[NonceUse]:
        """Return the uses of these conflict keys in requests that were compacted, or lost in a restore."""
        keys = {_hash_key(key): key for key in conflict_keys}
        if not keys:
            return []
        marks = ", ".join("?" * len(keys))
        sql = f"""SELECT slot, kind, SUBSTR(digest, 1, 16) FROM slots WHERE slot IN ({marks})
            AND NOT EXISTS (SELECT 1 FROM requests WHERE requests.digest = slots.digest)"""  # noqa: S608
        restored = [NonceUse(*row) for row in self._rows(sql, *keys.values())]
        sql = f"SELECT hash, kind, request_id FROM compacted_nonces WHERE hash IN ({marks})"  # noqa: S608
        return restored + [NonceUse(keys[hash], *use) for hash, *use in self._rows(sql, *keys)]


def _hash_key(key: str) -> bytes:
    return tagged_hash("quorate/conflict-key/v1", key.encode())[:20]
