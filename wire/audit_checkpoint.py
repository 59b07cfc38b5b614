"""Signed checkpoints of the coordinator's audit log, and the statements that nodes sign about them.

The hash of a row is `link_hash(hash of the previous row, digest of the row's content)`. Anybody who has a
checkpoint can therefore verify that a later checkpoint extends it from the 32-byte digests alone, without
seeing the rows.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import parse_json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Hash, Id, Positive, Signature, Time, text
from wire.codec.signed_record import SignedRecord

# The maximum number of rows between two checkpoints, whose digests must fit into one response.
MAX_LINKS = 2000
MAX_CHECKPOINT_BYTES = 4096
SEEN, FORK, WENT_BACK, OTHER_KEY = "seen", "audit_fork", "audit_went_back", "audit_other_key"
VERDICTS = (SEEN, FORK, WENT_BACK, OTHER_KEY)
_LINK_TAG = "quorate/audit/v2"
_CHECKPOINT_TAG = "quorate/audit-checkpoint/v1"
_WITNESS_TAG = "quorate/audit-witness/v1"


def link_hash(previous: bytes, digest: bytes) -> bytes:
    """Return a row's hash from the previous row's hash and the digest of its content (32 bytes each)."""
    return tagged_hash(_LINK_TAG, previous, digest)


def extend_hash_chain(start: bytes, digests: Iterable[bytes]) -> bytes:
    """Return the hash that the chain reaches from `start` after rows with these digests."""
    for digest in digests:
        start = link_hash(start, digest)
    return start


@dataclass(frozen=True)
class Checkpoint(SignedRecord):
    """The coordinator's signed statement that row `sequence` of its audit log has the hash `row_hash`.

    Parsing a checkpoint verifies its signature. `time` is in Unix milliseconds, and `key` is the
    coordinator's Ed25519 response key.
    """

    NAME, VERSION = "checkpoint", 1

    sequence: Positive
    row_hash: Hash
    time: Time
    key: Hash
    signature: Signature = b""

    def check(self, fields: FieldReader) -> None:
        if not self.verify(self.key):
            raise WireError(
                fields.path("signature"), "is not a valid signature of the checkpoint by this key"
            )

    def signed_bytes(self) -> bytes:
        numbers = (self.sequence.to_bytes(8, "big"), self.time.to_bytes(8, "big"))
        return tagged_hash(_CHECKPOINT_TAG, *numbers, self.row_hash, self.key)


@dataclass(frozen=True)
class WitnessStatement(SignedRecord):
    """A node's signed verdict on a checkpoint that it received.

    The verdict `SEEN` countersigns the checkpoint. Every other verdict is an alarm, and `earlier` is then the
    checkpoint that is contradicted. The coordinator's two signatures prove the contradiction to anybody.
    `time` is in Unix milliseconds.
    """

    NAME, VERSION = "witness", 1

    verdict: Annotated[str, text(choices=VERDICTS)]
    checkpoint: Checkpoint
    earlier: Checkpoint | None
    node_id: Id
    time: Time
    signature: Signature = b""

    def check(self, fields: FieldReader) -> None:
        if (self.earlier is None) != (self.verdict == SEEN):
            raise WireError(fields.path("earlier"), "must be present for an alarm, and absent otherwise")

    def signed_bytes(self) -> bytes:
        earlier = self.earlier.signed_bytes() if self.earlier else b""
        texts = (self.verdict.encode(), self.node_id.encode())
        return tagged_hash(
            _WITNESS_TAG, *texts, self.checkpoint.signed_bytes(), earlier, self.time.to_bytes(8, "big")
        )


def parse_checkpoint(data: bytes) -> Checkpoint:
    """Return the checkpoint in a file that holds a checkpoint or a node's statement about one.

    Raises `CanonicalError` or `WireError`.
    """
    value = parse_json(data, max_bytes=MAX_CHECKPOINT_BYTES)
    if isinstance(value, dict) and "verdict" in value:
        return WitnessStatement.from_json(value).checkpoint
    return Checkpoint.from_json(value)


def compare_checkpoints(known: Checkpoint, received: Checkpoint, digests: Iterable[bytes]) -> str:
    """Return the verdict on the checkpoint `received` for a node that already has the checkpoint `known`.

    `digests` are the 32-byte digests of the rows between the two checkpoints, oldest first.
    """
    if received.key != known.key:
        return OTHER_KEY
    if received.sequence < known.sequence:
        return WENT_BACK
    links = tuple(digests)
    extends = (
        len(links) == received.sequence - known.sequence
        and extend_hash_chain(known.row_hash, links) == received.row_hash
    )
    return SEEN if extends else FORK
