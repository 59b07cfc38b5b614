"""The delivery state of notifications to the holder, and the attempts at their confirmation codes (R33)."""

from dataclasses import dataclass

from signers.store.engine.rows import Table, insert
from signers.store.tables.requests import ASK, OPEN, PEER, RULE, RequestRecord

# A request allows this many guesses at its code, of 1,000,000 possible codes.
MAX_CODE_ATTEMPTS = 3


@dataclass(frozen=True)
class NotificationRecord:
    """The delivery state of one notification. `digest` is the request's digest, or the key of a notice.

    `sent_at` is in Unix milliseconds, or 0 if the notification is not sent yet. `due_at` is the earliest time
    for a retry, and `failures` counts the failed deliveries. `tries` counts the codes that were typed.
    `answer` is the feedback on the last code, or "", and `answered` is 1 once the coordinator has that
    feedback.
    """

    digest: str
    sent_at: int = 0
    due_at: int = 0
    failures: int = 0
    tries: int = 0
    answer: str = ""
    answered: int = 1


class NotificationLog(Table):
    """The `letters` table, which has at most one notification for each request or notice."""

    def get(self, digest: str) -> NotificationRecord:
        """Return the delivery state for a request, or an empty record if no delivery was attempted yet."""
        return self._first(NotificationRecord, "letters WHERE digest = ?", digest) or NotificationRecord(
            digest
        )

    def next_due(self, now: int) -> RequestRecord | None:
        """Return the oldest request that waits for the holder and whose notification is due, or None."""
        source = """requests WHERE verdict = ? AND state = ?
            AND NOT EXISTS (SELECT 1 FROM decisions WHERE decisions.digest = requests.digest
                AND origin NOT IN (?, ?))
            AND NOT EXISTS (SELECT 1 FROM letters WHERE letters.digest = requests.digest
                AND (sent_at > 0 OR due_at > ?))
            ORDER BY received_at LIMIT 1"""
        return self._first(RequestRecord, source, ASK, OPEN, PEER, RULE, now)

    def sent_since(self, time: int) -> int:
        """Return how many notifications about waiting requests were sent after `time`. Notices are not
        counted.
        """
        sql = "SELECT COUNT(*) FROM letters WHERE sent_at > ? AND digest NOT LIKE ?"
        return int(self._rows(sql, time, "% %")[0][0])

    def mark_sent(self, digest: str, time: int) -> None:
        self._ensure_row(digest)
        self._execute("UPDATE letters SET sent_at = ? WHERE digest = ?", time, digest)

    def mark_failed(self, digest: str, due_at: int) -> None:
        """Count a failed delivery, and schedule the retry for `due_at`."""
        self._ensure_row(digest)
        sql = "UPDATE letters SET failures = failures + 1, due_at = ? WHERE digest = ?"
        self._execute(sql, due_at, digest)

    def use_code_attempt(self, digest: str) -> bool:
        """Use up one attempt at the confirmation code. Return False if none is left, or if no code was sent.

        Call this before comparing the code, so that a crash cannot give an extra attempt.
        """
        sql = "UPDATE letters SET tries = tries + 1 WHERE digest = ? AND sent_at > 0 AND tries < ?"
        return self._execute(sql, digest, MAX_CODE_ATTEMPTS) == 1

    def set_code_feedback(self, digest: str, text: str) -> None:
        """Store the feedback on the last typed code, or why no code is sent, for the coordinator to show."""
        self._ensure_row(digest)
        self._execute("UPDATE letters SET answer = ?, answered = 0 WHERE digest = ?", text, digest)

    def forget(self, digest: str) -> None:
        """Delete the delivery state of a request that can never be approved again."""
        self._execute("DELETE FROM letters WHERE digest = ?", digest)

    def _ensure_row(self, digest: str) -> None:
        insert(self._database, "letters", vars(NotificationRecord(digest)), once=True)
