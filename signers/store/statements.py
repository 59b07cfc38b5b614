"""What this node and others have signed about share sets outside of a ceremony (R26, R28)."""

from signers.store.database import Database
from signers.store.rows import insert
from wire.canonical import canonical_bytes, parse_json
from wire.set_statement import ABANDONED, SetStatement


class Statements:
    """Set statements, the own ones until the coordinator has them; callers verify signatures first."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, statement: SetStatement, *, own: bool) -> None:
        """Keep a statement; the first about a set and state stays."""
        row = {
            "session_id": statement.session_id.hex(),
            "node_id": statement.node_id,
            "state": statement.state,
            "group_id": statement.group_id,
            "statement": canonical_bytes(statement.to_json()).decode(),
            "delivered": int(not own),
        }
        insert(self._database, "statements", row, once=True)

    def abandoned_by(self, session_id: str) -> frozenset[str]:
        """Whose statement says that it abandoned the set of this ceremony."""
        rows = self._database.rows(
            "SELECT node_id FROM statements WHERE session_id = ? AND state = ?", (session_id, ABANDONED)
        )
        return frozenset(row[0] for row in rows)

    def abandoned_in(self, group_id: str) -> list[SetStatement]:
        """All that is known to be abandoned in a group, the latest first."""
        rows = self._database.rows(
            "SELECT statement FROM statements WHERE group_id = ? AND state = ?", (group_id, ABANDONED)
        )
        found = [SetStatement.from_json(parse_json(row[0].encode())) for row in rows]
        return sorted(found, key=lambda each: (-each.epoch, -each.time, each.node_id))
