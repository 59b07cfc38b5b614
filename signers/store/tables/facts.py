"""Lasting facts about holders' decisions, which `signers/checks/decision_facts.py` writes and reads.

A request's row is changed by a withdrawal, emptied by compaction and left out of backups. A fact is never
changed, and is in every backup.
"""

from dataclasses import dataclass

from signers.store.engine.rows import Table, insert, select
from signers.store.tables import NEVER


@dataclass(frozen=True)
class Fact:
    """What the request with this hex `digest` has established about `subject`.

    `subject` starts with the kind of fact, which defines `value`. The times are in Unix milliseconds.
    An objection has its request in `subject`, and its holder in `digest`.
    """

    subject: str
    digest: str
    request_id: str
    time: int
    value: str = ""
    keep_until: int = NEVER


class Facts(Table):
    """The `facts` table."""

    def add(self, fact: Fact) -> None:
        """Store a fact, unless its request has already established one about the subject."""
        insert(self._database, "facts", vars(fact), once=True)

    def delete(self, fact: Fact) -> None:
        self._execute("DELETE FROM facts WHERE subject = ? AND digest = ?", fact.subject, fact.digest)

    def about(self, subject: str, now: int = 0) -> list[Fact]:
        """Return the facts about a subject that have not expired by `now`, newest first."""
        source = "facts WHERE subject = ? AND keep_until > ? ORDER BY time DESC, digest"
        return select(self._database, Fact, source, subject, now)

    def list_unread_vaults(self, vault_id: str) -> list[str]:
        """Return those of all vaults, or of one, that have no fact `read policy`, the last pinned first."""
        # A first key that has failed says nothing about the policy of the key that the vault has got.
        sql = """SELECT vault_id FROM anchors WHERE ? IN ('', vault_id) AND NOT EXISTS (SELECT 1 FROM facts
            WHERE subject = 'read policy ' || anchors.vault_id AND (request_id = '' OR EXISTS (SELECT 1
            FROM history WHERE (digest = facts.digest OR request_digest = facts.digest) AND proved > 0)))
            ORDER BY pinned_at DESC"""
        return self._column(sql, vault_id)

    def of_kind(self, kind: str) -> list[Fact]:
        """Return the facts whose subject starts with these words. This reads the whole table."""
        return select(self._database, Fact, "facts WHERE subject LIKE ?", f"{kind} %")

    def delete_expired(self, now: int, limit: int) -> int:
        """Delete up to `limit` expired facts, and return their number."""
        sql = """DELETE FROM facts WHERE (subject, digest) IN
            (SELECT subject, digest FROM facts WHERE keep_until <= ? LIMIT ?)"""
        return self._execute(sql, now, limit)
