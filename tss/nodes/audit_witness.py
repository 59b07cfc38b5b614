"""Witnessing of the audit log: each node receives the next checkpoint and signs a statement about it."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from foundation.audit import selectors, throttle
from foundation.audit import services as audit
from foundation.audit.models import AuditRow
from tss.errors import ItemRefused
from tss.signals import lost_commit_proved
from vaults.models import Node
from wire.audit_checkpoint import Checkpoint, WitnessStatement
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader
from wire.node_api.node_api_limits import MAX_WITNESS_STATEMENTS


@dataclass(frozen=True)
class AuditCursor:
    """A node's position in the audit log, and the statements that it has signed since its last sync.

    `seen` is the audit row whose checkpoint the node countersigned last, or 0 if there is none.
    """

    seen: int
    statements: tuple[Json, ...]

    @classmethod
    def parse(cls, fields: FieldReader) -> AuditCursor:
        """Parse the `audit` field of a sync request. Raises WireError."""
        inner = FieldReader(fields.take("audit"), fields.path("audit"))
        cursor = cls(inner.integer("seen"), tuple(inner.list("words", max_length=MAX_WITNESS_STATEMENTS)))
        inner.end()
        return cursor


def accept_witness_statement(*, node: Node, value: Json) -> None:
    """Verify and store a node's statement about a checkpoint. Raises ItemRefused or WireError."""
    witness = WitnessStatement.from_json(value)
    if witness.node_id != node.tss_node_id:
        raise ItemRefused("foreign_node", "the witness statement belongs to another node")
    if not witness.verify(bytes.fromhex(node.signing_key)):
        raise ItemRefused(
            "bad_signature", "the witness statement does not have a valid signature from this node"
        )
    coordinator_key = bytes(audit.signing_key().verify_key)
    if coordinator_key not in {each.key for each in (witness.checkpoint, witness.earlier) if each}:
        # Anybody can generate a key, so only statements about this coordinator's checkpoints are stored.
        raise ItemRefused(
            "foreign_key", "the witness statement contains no checkpoint that this coordinator signed"
        )
    if witness.earlier:
        notice_if_lost(witness.earlier)
    audit.store_witness(witness)


def notice_if_lost(checkpoint: Checkpoint) -> bool:
    """Return whether the log lacks the checkpoint. That proves a restore if the coordinator signed it."""
    if AuditRow.objects.filter(sequence=checkpoint.sequence, hash=checkpoint.row_hash.hex()).exists():
        return False
    if checkpoint.key == bytes(audit.signing_key().verify_key):
        lost_commit_proved.send(None, time=datetime.fromtimestamp(checkpoint.time / 1000, UTC))
    return True


def get_next_checkpoint(node: Node, cursor: AuditCursor) -> dict[str, Any] | None:
    """Return the next checkpoint for the node with the hex digests of the rows leading to it, or None."""
    if not throttle.should_record((node.pk, "audit", cursor.seen)):
        return None
    extension = selectors.next_checkpoint_with_proof(cursor.seen)
    if extension is None:
        return None
    checkpoint, digests = extension
    return {"checkpoint": checkpoint.to_json(), "digests": [digest.hex() for digest in digests]}
