"""The node's watch on the coordinator's audit log, which detects truncation, forks and rollbacks.

The node stores the newest checkpoint that it has countersigned, and accepts a later one only with the digests
of all rows in between. It accepts the very first checkpoint as it is. An alarm is only for people: it does
not change what the node signs.
"""

from collections.abc import Callable

from signers.coordinator.responses import ShownCheckpoint
from signers.store.engine.rows import Table, insert
from wire.audit_checkpoint import SEEN, WitnessStatement, compare_checkpoints

# The node keeps this many countersigned checkpoints, which is one day at one a minute. The newest one covers
# all earlier rows.
MAX_KEPT = 1440
ALARMS = {
    "audit_fork": "the coordinator's audit log does not continue the log that this node countersigned",
    "audit_went_back": "the coordinator's audit log is shorter than the log that this node countersigned",
    "audit_other_key": "the coordinator signed its audit log checkpoint with a different key than before",
}


class AuditStatements(Table):
    """The `audit_words` table: this node's signed statements about the audit log, both countersignatures and
    alarms.
    """

    def newest(self) -> WitnessStatement | None:
        """Return this node's countersignature of the newest checkpoint, or None."""
        rows = self._rows(
            "SELECT word FROM audit_words WHERE verdict = ? ORDER BY sequence DESC LIMIT 1", SEEN
        )
        return WitnessStatement.from_text(rows[0][0]) if rows else None

    def alarms(self) -> list[WitnessStatement]:
        """Return the first alarm of each kind that was raised since the last call of `forget`."""
        rows = self._rows("SELECT word FROM audit_words WHERE verdict <> ? ORDER BY verdict", SEEN)
        return [WitnessStatement.from_text(statement) for (statement,) in rows]

    def add(self, statement: WitnessStatement) -> None:
        """Store a signed statement, and delete all but the newest `MAX_KEPT` countersignatures."""
        text = statement.encode().decode()
        row = {"verdict": statement.verdict, "sequence": statement.checkpoint.sequence, "word": text}
        insert(self._database, "audit_words", row)
        sql = """DELETE FROM audit_words WHERE verdict = ? AND sequence NOT IN
            (SELECT sequence FROM audit_words WHERE verdict = ? ORDER BY sequence DESC LIMIT ?)"""
        self._execute(sql, SEEN, SEEN, MAX_KEPT)

    def forget(self) -> None:
        """Delete all statements, so that the next checkpoint is accepted as it is.

        The operator does this after learning why the log was rolled back.
        """
        self._execute("DELETE FROM audit_words")


def witness_checkpoint(
    statements: AuditStatements,
    shown: ShownCheckpoint,
    *,
    node_id: str,
    sign: Callable[[bytes], bytes],
    time: int,
) -> WitnessStatement | None:
    """Compare a checkpoint with the newest countersigned one, then sign and store a countersignature or an
    alarm.

    Return the signed statement, or None if there is nothing new to state. `time` is in Unix milliseconds.
    """
    newest = statements.newest()
    seen = newest.checkpoint if newest else None
    if seen == shown.checkpoint:
        return None
    verdict = compare_checkpoints(seen, shown.checkpoint, shown.digests) if seen else SEEN
    if seen and verdict == SEEN and seen.sequence == shown.checkpoint.sequence:
        return None  # The coordinator has signed the same rows again.
    if any(alarm.verdict == verdict for alarm in statements.alarms()):
        return None
    statement = WitnessStatement(
        verdict=verdict,
        checkpoint=shown.checkpoint,
        earlier=None if verdict == SEEN else seen,
        node_id=node_id,
        time=time,
    ).signed_by(sign)
    statements.add(statement)
    return statement
