"""What this node has written down and its coordinator has not confirmed: one way to find it and tick it off.

The mark stands in the row of the fact, so it is written and deleted with it (R23). Release 0.1.0 reads and
sets the same marks: what waits is delivered by whichever program runs next (docs/upgrading.md).
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cache

from signers.store.database import Database, Row
from signers.store.requests import IS_OPEN, OPEN, PEER, REFUSED
from signers.store.sessions import CLOSED
from wire.approval import APPROVE


@dataclass(frozen=True, eq=False)
class Kind:
    """Rows of a table whose column `mark` is 0 until the coordinator has them.

    key: the columns that must still be as they were sent for the mark to be set; body: the others that are
    sent; matters: SQL, while a row is worth sending.
    """

    table: str
    key: tuple[str, ...]
    body: tuple[str, ...]
    order: str
    matters: str = "TRUE"
    mark: str = "delivered"

    @property
    def source(self) -> str:
        return f"FROM {self.table} WHERE {self.mark} = 0 AND {self.matters}"


DECISION = Kind(
    "decisions",
    ("digest", "node_id", "decision"),
    ("approval",),
    "digest",
    f"origin <> '{PEER}' AND {IS_OPEN}",
)
REFUSAL = Kind(
    "requests",
    ("digest", "code"),
    ("message",),
    "received_at",
    f"verdict = '{REFUSED}' AND state = '{OPEN}'",
    mark="refusal_sent",
)
# What is said of the last code that the holder typed (R33).
ANSWER = Kind("letters", ("digest", "answer"), (), "digest", IS_OPEN, mark="answered")
MESSAGE = Kind(
    "outgoing",
    ("session_id", "type", "round", "recipient"),
    ("envelope",),
    "session_id, round, type, recipient",
    f"(SELECT state FROM sessions WHERE sessions.session_id = outgoing.session_id) <> '{CLOSED}'",  # noqa: S608
)
STATEMENT = Kind("statements", ("session_id", "node_id", "state"), ("statement",), "session_id, state")
EVIDENCE = Kind(
    "evidence",
    ("session_id", "kind", "round", "sender"),
    ("first", "second"),
    "session_id, round, sender, kind",
)
AUDIT_WORD = Kind("audit_words", ("verdict", "sequence"), ("word",), "sequence")
INTRODUCTION = Kind(
    "introductions", ("digest", "node_id", "introducer"), ("word",), "digest, node_id", IS_OPEN
)


@dataclass(frozen=True)
class Item:
    """One thing to say: the values of the columns that its kind names."""

    kind: Kind
    key: Row
    body: Row = field(repr=False, compare=False)


class Unsent:
    """All of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database
        # What the coordinator has, and of which this is not written down yet.
        self._taken: set[Item] = set()

    def of(self, kind: Kind) -> list[Item]:
        rows = self._database.rows(
            f"SELECT {', '.join(kind.key + kind.body)} {kind.source} ORDER BY {kind.order}"
        )
        found = (Item(kind, row[: len(kind.key)], row[len(kind.key) :]) for row in rows)
        return [each for each in found if each not in self._taken]

    def among(self, kinds: tuple[Kind, ...]) -> list[Item]:
        """Those of several kinds; one question where nothing waits."""
        (waits,) = self._database.rows(_which_wait(kinds))
        return [item for kind, some in zip(kinds, waits, strict=True) if some for item in self.of(kind)]

    def taken(self, items: Iterable[Item]) -> None:
        """The coordinator has these. Decisions alone get no commit of their own: forgotten in a crash before
        `note`, they are only said again."""
        items = list(items)
        self._taken.update(each for each in items if each.kind is DECISION)
        if others := [each for each in items if each.kind is not DECISION]:
            with self._database.transaction():
                self.note()
                for each in others:
                    self._mark(each)

    def note(self) -> None:
        """Write down the decisions that were taken, with what else is written."""
        while self._taken:
            self._mark(self._taken.pop())

    def again(self) -> None:
        """Hand in once more what was said about open requests, but no approval of what is refused now, and no
        refusal of one that this node took part in after all."""
        self.note()
        self._database.execute(
            f"""UPDATE decisions SET delivered = 0 WHERE {DECISION.matters} AND (decision <> ?
            OR (SELECT verdict FROM requests WHERE requests.digest = decisions.digest) <> ?)""",  # noqa: S608
            (APPROVE, REFUSED),
        )
        self._database.execute(
            "UPDATE requests SET refusal_sent = 0 WHERE state = ? AND verdict = ? AND attempt = 0",
            (OPEN, REFUSED),
        )

    def _mark(self, item: Item) -> None:
        kind = item.kind
        same = " AND ".join(f"{column} = ?" for column in kind.key)
        self._database.execute(f"UPDATE {kind.table} SET {kind.mark} = 1 WHERE {same}", item.key)  # noqa: S608


@cache
def _which_wait(kinds: tuple[Kind, ...]) -> str:
    return "SELECT " + ", ".join(f"EXISTS (SELECT 1 {kind.source})" for kind in kinds)
