"""The nonces and coins for which this node has signed, stored as conflict keys (`wire/conflict_keys.py`).

A chain executes only one of the transactions that share a conflict key.
"""

from collections.abc import Collection

from signers.store.database import NodeDatabase
from signers.store.requests import RequestRecord
from signers.store.rows import insert, select


class SignedNonces:
    """The `slots` table. Each row links a conflict key to the hex digest of a request."""

    def __init__(self, database: NodeDatabase) -> None:
        self._database = database

    def record(self, conflict_keys: Collection[str], digest: str) -> None:
        """Record a request's conflict keys. Call this in the transaction before the first signature share is
        sent.
        """
        for key in conflict_keys:
            insert(self._database, "slots", {"slot": key, "digest": digest}, once=True)

    def find_conflicting(self, conflict_keys: Collection[str], digest: str) -> list[RequestRecord]:
        """Return the other requests that this node signed for one of these conflict keys, oldest first."""
        if not conflict_keys:
            return []
        subquery = f"SELECT digest FROM slots WHERE slot IN ({', '.join('?' * len(conflict_keys))})"  # noqa: S608
        source = f"requests WHERE digest <> ? AND digest IN ({subquery}) ORDER BY received_at, digest"
        return select(self._database, RequestRecord, source, digest, *conflict_keys)
