"""The node's transactional outbox: stored rows whose receipt the coordinator has not confirmed yet.

The delivery flag is a column of the row itself, so it is written and deleted with the row (R23). Release
0.1.0 reads and sets the same flags, so whichever release runs next delivers what is waiting
(docs/operators/upgrading.md).
"""

from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cache

from signers.store.engine.database import NodeDatabase, Row
from signers.store.engine.rows import Table
from signers.store.tables.declined_decisions import DECLINED
from signers.store.tables.requests import ASK, IS_OPEN, OPEN, PEER, REFUSED, RULE
from signers.store.tables.sessions import CLOSED
from wire.votes.approval import APPROVE


@dataclass(frozen=True, eq=False)
class OutboxKind:
    """A kind of outbox item: the rows of `table` whose column `mark` is 0 until the coordinator has them.

    The columns in `key` must still have the values that were sent for the flag to be set. `body` names the
    other columns that are sent. `matters` is an SQL condition that is true while a row is still worth
    sending.
    """

    table: str
    key: tuple[str, ...]
    body: tuple[str, ...]
    order: str
    matters: str = "TRUE"
    mark: str = "delivered"

    @property
    def source(self) -> str:
        """Return the FROM and WHERE clauses that select the undelivered rows."""
        return f"FROM {self.table} WHERE {self.mark} = 0 AND {self.matters}"


DECISION = OutboxKind(
    "decisions",
    ("digest", "node_id", "decision"),
    ("approval",),
    "digest",
    f"origin <> '{PEER}' AND {IS_OPEN}",
)
REFUSAL = OutboxKind(
    "requests",
    ("digest", "code"),
    ("message",),
    "received_at",
    f"verdict = '{REFUSED}' AND state = '{OPEN}'",
    mark="refusal_sent",
)
# This is the feedback on the last confirmation code that the holder typed (R33). It is pointless after the
# holder's decision.
_WAITS = f"""EXISTS (SELECT 1 FROM requests WHERE requests.digest = letters.digest AND verdict = '{ASK}')
    AND NOT EXISTS (SELECT 1 FROM decisions WHERE decisions.digest = letters.digest
    AND origin NOT IN ('{PEER}', '{RULE}'))"""  # noqa: S608
CODE_FEEDBACK = OutboxKind(
    "letters", ("digest", "answer"), (), "digest", f"{IS_OPEN} AND {_WAITS}", mark="answered"
)
MESSAGE = OutboxKind(
    "outgoing",
    ("session_id", "type", "round", "recipient"),
    ("envelope",),
    "session_id, round, type, recipient",
    f"(SELECT state FROM sessions WHERE sessions.session_id = outgoing.session_id) <> '{CLOSED}'",  # noqa: S608
)
STATEMENT = OutboxKind("statements", ("session_id", "node_id", "state"), ("statement",), "session_id, state")
EVIDENCE = OutboxKind(
    "evidence",
    ("session_id", "kind", "round", "sender"),
    ("first", "second"),
    "session_id, round, sender, kind",
)
AUDIT_STATEMENT = OutboxKind("audit_words", ("verdict", "sequence"), ("word",), "sequence")
INTRODUCTION = OutboxKind(
    "introductions", ("digest", "node_id", "introducer"), ("word",), "digest, node_id", IS_OPEN
)


@dataclass(frozen=True)
class OutboxItem:
    """One item to send to the coordinator: the values of the columns that its kind names."""

    kind: OutboxKind
    key: Row
    body: Row = field(repr=False, compare=False)


class UndeliveredItems(Table):
    """The undelivered items in all tables of one node."""

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        # These decisions have been delivered, but their flags are not written to the database yet.
        self._unflushed: set[OutboxItem] = set()

    def of_kind(self, kind: OutboxKind) -> list[OutboxItem]:
        """Return the undelivered items of one kind."""
        rows = self._rows(f"SELECT {', '.join(kind.key + kind.body)} {kind.source} ORDER BY {kind.order}")
        items = (OutboxItem(kind, row[: len(kind.key)], row[len(kind.key) :]) for row in rows)
        return [item for item in items if item not in self._unflushed]

    def of_kinds(self, kinds: tuple[OutboxKind, ...]) -> list[OutboxItem]:
        """Return the undelivered items of several kinds. This takes a single query if there are none."""
        (has_items_by_kind,) = self._rows(_any_undelivered_sql(kinds))
        return [
            item
            for kind, has_items in zip(kinds, has_items_by_kind, strict=True)
            if has_items
            for item in self.of_kind(kind)
        ]

    def mark_delivered(self, items: Iterable[OutboxItem]) -> None:
        """Mark items as delivered.

        If all items are decisions, their flags are written later by `flush_marks`, which saves a commit.
        After a crash before that, the decisions are merely sent again.
        """
        items = list(items)
        self._unflushed.update(item for item in items if item.kind is DECISION)
        if others := [item for item in items if item.kind is not DECISION]:
            with self._database.transaction():
                self.flush_marks()
                for item in others:
                    self._mark(item)

    def flush_marks(self) -> None:
        """Write the deferred delivery flags of decisions, in the caller's transaction if there is one."""
        while self._unflushed:
            self._mark(self._unflushed.pop())

    def resend_open(self) -> None:
        """Mark this node's decisions and refusals on open requests as undelivered, so that they are sent
        again.

        This skips the approval of a request that is now refused, and the refusal of a request in which the
        node has taken part after all.
        """
        self.flush_marks()
        self._execute(
            f"""UPDATE decisions SET delivered = 0 WHERE {DECISION.matters} AND (decision <> ?
            OR (SELECT verdict FROM requests WHERE requests.digest = decisions.digest) <> ?)""",  # noqa: S608
            APPROVE,
            REFUSED,
        )
        self._execute("DELETE FROM settings WHERE name = ?", DECLINED)
        sql = "UPDATE requests SET refusal_sent = 0 WHERE state = ? AND verdict = ? AND attempt = 0"
        self._execute(sql, OPEN, REFUSED)

    def _mark(self, item: OutboxItem) -> None:
        kind = item.kind
        same = " AND ".join(f"{column} = ?" for column in kind.key)
        self._execute(f"UPDATE {kind.table} SET {kind.mark} = 1 WHERE {same}", *item.key)  # noqa: S608


@cache
def _any_undelivered_sql(kinds: tuple[OutboxKind, ...]) -> str:
    """Return a query that tells for each kind whether it has undelivered rows."""
    return "SELECT " + ", ".join(f"EXISTS (SELECT 1 {kind.source})" for kind in kinds)
