"""What this node wrote to its holder, and how often a code of it was tried (R33)."""

from dataclasses import dataclass

from signers.store.database import Database
from signers.store.requests import ASK, OPEN, PEER, RULE, RequestRecord
from signers.store.rows import insert, select

# Of 1,000,000 codes, for one request.
MAX_TRIES = 3


@dataclass(frozen=True)
class Letter:
    """What the holder is told of a request.

    sent_at: Unix milliseconds, 0 while it has not gone out; due_at: before then it is not tried again;
    failures: how often it did not go out; tries: how many codes were typed; answer: what to say of the last
    one, "" for nothing; answered: 1 once that was handed in.
    """

    digest: str
    sent_at: int = 0
    due_at: int = 0
    failures: int = 0
    tries: int = 0
    answer: str = ""
    answered: int = 1


class Letters:
    """Those of one node, at most one for each request."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def get(self, digest: str) -> Letter:
        """Of a request about which nothing was written yet: an empty one."""
        return next(iter(select(self._database, Letter, "letters WHERE digest = ?", digest)), Letter(digest))

    def next_due(self, now: int) -> RequestRecord | None:
        """The oldest request that waits for its holder, about which nothing was written yet."""
        source = """requests WHERE verdict = ? AND state = ?
            AND NOT EXISTS (SELECT 1 FROM decisions WHERE decisions.digest = requests.digest
                AND origin NOT IN (?, ?))
            AND NOT EXISTS (SELECT 1 FROM letters WHERE letters.digest = requests.digest
                AND (sent_at > 0 OR due_at > ?))
            ORDER BY received_at LIMIT 1"""
        return next(iter(select(self._database, RequestRecord, source, ASK, OPEN, PEER, RULE, now)), None)

    def sent_since(self, time: int) -> int:
        """Return how many notifications about waiting requests were sent. Notices have their own budgets."""
        sql = "SELECT COUNT(*) FROM letters WHERE sent_at > ? AND digest NOT LIKE ?"
        return int(self._database.rows(sql, (time, "% %"))[0][0])

    def sent(self, digest: str, time: int) -> None:
        self._begin(digest)
        self._database.execute("UPDATE letters SET sent_at = ? WHERE digest = ?", (time, digest))

    def failed(self, digest: str, due_at: int) -> None:
        self._begin(digest)
        sql = "UPDATE letters SET failures = failures + 1, due_at = ? WHERE digest = ?"
        self._database.execute(sql, (due_at, digest))

    def use_try(self, digest: str) -> bool:
        """Count a code before it is looked at, so that no crash gives one more; False when none is left."""
        sql = "UPDATE letters SET tries = tries + 1 WHERE digest = ? AND sent_at > 0 AND tries < ?"
        return self._database.execute(sql, (digest, MAX_TRIES)) == 1

    def answer(self, digest: str, text: str) -> None:
        """What the coordinator is to show of the last code."""
        self._database.execute("UPDATE letters SET answer = ?, answered = 0 WHERE digest = ?", (text, digest))

    def _begin(self, digest: str) -> None:
        insert(self._database, "letters", vars(Letter(digest)), once=True)


# As which an answer is handed in.
WRONG_CODE = "wrong_code"
