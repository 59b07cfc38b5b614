"""The queue of notices: notifications that inform the holder and ask for no approval.

A notice outlives the request that caused it.
"""

from dataclasses import dataclass

from signers.store.engine.rows import Table, insert, select
from wire.intents.intent import MAX_LIFETIME_MS

# The kinds of notice, by their cause: something that holders signed, a valid request that replaces holders, a
# payment that a rule approved twice, a request that this node refuses, and an objection.
EVENT, TAKEOVER, DUPLICATE, REFUSED, OBJECTED = "event", "takeover", "duplicate", "refused", "objected"
# The coordinator can cause all kinds but the first at will. Each kind has its own hourly budget and queue, so
# that a flood of one kind delays no other. The most urgent kind comes first.
_PER_HOUR = {EVENT: 20, TAKEOVER: 10, OBJECTED: 10, DUPLICATE: 2, REFUSED: 2}
_MAX_KEPT = 200
_HOUR_MS = 3600 * 1000


@dataclass(frozen=True)
class HolderNotice:
    """One queued notice.

    `key` consists of the kind, a space and the name of the event. Each key is sent once, and the `letters`
    table tracks the delivery by this key. `time` is when the notice was queued, in Unix milliseconds.
    """

    key: str
    text: str
    time: int

    @property
    def kind(self) -> str:
        return self.key.partition(" ")[0]


class NoticeQueue(Table):
    """The `notices` table."""

    def has(self, key: str) -> bool:
        return bool(self._rows("SELECT 1 FROM notices WHERE key = ?", key))

    def add(self, notice: HolderNotice) -> bool:
        """Queue a notice. Return False if its event was queued before."""
        if self.has(notice.key):
            return False
        insert(self._database, "notices", vars(notice), once=True)
        sql = """DELETE FROM notices WHERE key LIKE ?
            AND key NOT IN (SELECT key FROM notices WHERE key LIKE ? ORDER BY time DESC LIMIT ?)"""
        self._execute(sql, f"{notice.kind} %", f"{notice.kind} %", _MAX_KEPT)
        return True

    def recent(self, now: int) -> list[HolderNotice]:
        """Return the notices of the last week, newest first, except those about refused requests."""
        source = "notices WHERE time > ? AND key NOT LIKE ? ORDER BY time DESC"
        return select(self._database, HolderNotice, source, now - MAX_LIFETIME_MS, f"{REFUSED} %")

    def next_due(self, now: int) -> HolderNotice | None:
        """Return the newest due notice of the most urgent kind that has budget left."""
        source = """notices WHERE time > ? AND NOT EXISTS (SELECT 1 FROM letters
            WHERE letters.digest = notices.key AND (sent_at > 0 OR due_at > ?)) ORDER BY time DESC"""
        # A holder who sets up a channel later is not notified of requests that have long expired.
        unsent = select(self._database, HolderNotice, source, now - MAX_LIFETIME_MS, now)
        for kind, budget in _PER_HOUR.items():
            notice = next((notice for notice in unsent if notice.kind == kind), None)
            if notice is not None and self._sent_since(kind, now - _HOUR_MS) < budget:
                return notice
        return None

    def _sent_since(self, kind: str, time: int) -> int:
        sql = "SELECT COUNT(*) FROM letters WHERE sent_at > ? AND digest LIKE ?"
        return int(self._rows(sql, time, f"{kind} %")[0][0])
