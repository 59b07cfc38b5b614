"""Signed statements of this node and its peers that a share set was abandoned or erased (R26, R28)."""

from signers.store.engine.rows import Table, insert
from wire.ceremonies.share_set_statement import ABANDONED, SignedSetStatement


class SetStatementStore(Table):
    """The `statements` table. Callers must verify a signature before they store the statement."""

    def add(self, statement: SignedSetStatement, *, own: bool) -> None:
        """Store a node's first statement about a set and state. With `own`, queue it for delivery."""
        row = {
            "session_id": statement.session_id.hex(),
            "node_id": statement.node_id,
            "state": statement.state,
            "group_id": statement.group_id,
            "statement": statement.encode().decode(),
            "delivered": int(not own),
        }
        insert(self._database, "statements", row, once=True)

    def abandoned_by(self, session_id: str) -> frozenset[str]:
        """Return the ids of the nodes that have signed that they abandoned this ceremony's share set."""
        return frozenset(
            self._column(
                "SELECT node_id FROM statements WHERE session_id = ? AND state = ?", session_id, ABANDONED
            )
        )

    def abandoned_in(self, group_id: str) -> list[SignedSetStatement]:
        """Return all statements that a share set of the group was abandoned, newest first."""
        rows = self._rows(
            "SELECT statement FROM statements WHERE group_id = ? AND state = ?", group_id, ABANDONED
        )
        statements = [SignedSetStatement.from_text(row[0]) for row in rows]
        return sorted(
            statements, key=lambda statement: (-statement.epoch, -statement.time, statement.node_id)
        )
