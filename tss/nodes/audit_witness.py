"""Witnessing of the audit log: each node receives the next checkpoint and submits a signed statement about
it.
"""

from dataclasses import dataclass
from typing import Any

from quorate.audit import selectors, throttle
from quorate.audit import services as audit
from tss.errors import ItemRefused
from vaults.models import Node
from wire.audit_checkpoint import Witness
from wire.canonical_json import Json
from wire.fields import Fields
from wire.node_api_limits import MAX_WORDS


@dataclass(frozen=True)
class Watch:
    """A node's position in the audit log, and the statements that it has signed since its last sync.

    `seen` is the audit row whose checkpoint the node countersigned last, or 0 if there is none.
    """

    seen: int
    words: tuple[Json, ...]

    @classmethod
    def take(cls, fields: Fields) -> "Watch":
        """Parse the `audit` field of a sync request. Raises WireError."""
        inner = Fields(fields.take("audit"), fields.path("audit"))
        cursor = cls(inner.integer("seen"), tuple(inner.list("words", max_length=MAX_WORDS)))
        inner.end()
        return cursor


def accept(*, node: Node, value: Json) -> None:
    """Verify and store a node's statement about a checkpoint. Raises ItemRefused or WireError."""
    witness = Witness.from_json(value)
    if witness.node_id != node.tss_node_id:
        raise ItemRefused("foreign_node", "the word is another node's")
    if not witness.verify(bytes.fromhex(node.signing_key)):
        raise ItemRefused("bad_signature", "the signature is not the node's over this word")
    coordinator_key = bytes(audit.signing_key().verify_key)
    if coordinator_key not in {each.key for each in (witness.checkpoint, witness.earlier) if each}:
        # Anybody can generate a key, so only statements about this coordinator's checkpoints are stored.
        raise ItemRefused("foreign_key", "this site has signed no checkpoint in it")
    audit.witnessed(witness)


def next_for(node: Node, cursor: Watch) -> dict[str, Any] | None:
    """Return the next checkpoint for the node with the hex digests of the rows leading to it, or None."""
    if not throttle.due((node.pk, "audit", cursor.seen)):
        return None
    extension = selectors.extension(cursor.seen)
    if extension is None:
        return None
    checkpoint, digests = extension
    return {"checkpoint": checkpoint.to_json(), "digests": [digest.hex() for digest in digests]}
