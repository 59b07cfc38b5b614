"""Notifications that inform the holder and ask for no approval. They outlive the request that caused them."""

from dataclasses import dataclass

from signers.store.database import Database
from signers.store.rows import insert, select
from wire.intent import MAX_LIFETIME_MS

# A compromised coordinator must not fill the disk.
_MAX_KEPT = 500


@dataclass(frozen=True)
class Notice:
    """key: names the event, so that it is sent once; the `letters` table tracks its delivery by this key.
    time: when it was queued, in Unix milliseconds."""

    key: str
    text: str
    time: int


class Notices:
    """The queue of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, notice: Notice) -> bool:
        """Queue a notice. Return False if its event was queued before."""
        if self._database.rows("SELECT 1 FROM notices WHERE key = ?", (notice.key,)):
            return False
        insert(self._database, "notices", vars(notice), once=True)
        sql = "DELETE FROM notices WHERE key NOT IN (SELECT key FROM notices ORDER BY time DESC LIMIT ?)"
        self._database.execute(sql, (_MAX_KEPT,))
        return True

    def next_due(self, now: int) -> Notice | None:
        """Return the oldest notice that is not sent yet and does not wait for a retry."""
        source = """notices WHERE time > ? AND NOT EXISTS (SELECT 1 FROM letters
            WHERE letters.digest = notices.key AND (sent_at > 0 OR due_at > ?)) ORDER BY time LIMIT 1"""
        # A holder who sets up a channel later is not told of requests that have long expired.
        return next(iter(select(self._database, Notice, source, now - MAX_LIFETIME_MS, now)), None)
