"""The hash chain of the audit log: how a row is hashed, and verification that finds the first bad row."""

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from mpc.encoding import tagged_hash
from wire.audit_checkpoint import Checkpoint, link_hash
from wire.codec.canonical_json import Json, canonical_bytes
from wire.codec.fields import FieldReader

# A position is the sequence and the hash (hex) of a row.
type Position = tuple[int, str]

GENESIS = "00" * 32
START = (0, GENESIS)
_CONTENT_TAG = "quorate/audit-row/v1"


@dataclass(frozen=True)
class AuditEntry:
    """An audit log row from the database or an export. Hashes are hex, and `time` is Unix milliseconds."""

    sequence: int
    time: int
    organisation_id: str
    actor: str
    act: str
    subject: str
    detail: str
    previous_hash: str
    hash: str

    @classmethod
    def from_json(cls, value: Json, path: str) -> AuditEntry:
        """Parse one line of an export. Raises WireError."""
        fields = FieldReader(value, path)
        texts = {name: fields.text(name, max_length=1 << 20, empty=True) for name in _TEXT_FIELDS}
        entry = cls(
            sequence=fields.integer("sequence"),
            time=fields.integer("time"),
            previous_hash=fields.hex("previous_hash", 32).hex(),
            hash=fields.hex("hash", 32).hex(),
            **texts,
        )
        fields.end()
        return entry


_TEXT_FIELDS = ("organisation_id", "actor", "act", "subject", "detail")


class BrokenChainError(Exception):
    """The error raised when the audit log has been altered. `sequence` is the first bad row."""

    def __init__(self, sequence: int, message: str) -> None:
        super().__init__(f"row {sequence}: {message}")
        self.sequence = sequence


def content_digest(entry: AuditEntry) -> bytes:
    """Return the 32-byte digest of a row's content, which is all that nodes see of the row.

    Raises CanonicalError.
    """
    content = {name: getattr(entry, name) for name in ("sequence", "time", *_TEXT_FIELDS)}
    return tagged_hash(_CONTENT_TAG, canonical_bytes(content))


def entry_hash(entry: AuditEntry) -> str:
    """Compute a row's hash (hex) from its content and the previous row's hash. Raises CanonicalError."""
    return link_hash(bytes.fromhex(entry.previous_hash), content_digest(entry)).hex()


def verify_chain(
    entries: Iterable[AuditEntry], checkpoints: Iterable[Checkpoint] = (), *, start: Position = START
) -> Position:
    """Run `walk_chain` to its end, and return the sequence and hash of the last row."""
    return deque(walk_chain(entries, checkpoints, start), maxlen=1)[0]


def walk_chain(
    entries: Iterable[AuditEntry], checkpoints: Iterable[Checkpoint], start: Position
) -> Iterator[Position]:
    """Verify all checkpoints and the rows after `start`. Yield `start`, and the position of each good row.

    `entries` are in stored order and `checkpoints` are sorted by sequence. The row at `start` must be known
    to be good. Only one entry and one checkpoint are in memory at a time. Raises BrokenChainError.
    """
    yield start
    expected_sequence, previous_hash = start[0] + 1, start[1]
    remaining: Iterator[Checkpoint] = iter(checkpoints)
    checkpoint = next(remaining, None)
    for entry in entries:
        _verify_entry(entry, expected_sequence, previous_hash)
        while checkpoint is not None and checkpoint.sequence == entry.sequence:
            if checkpoint.row_hash.hex() != entry.hash:
                raise BrokenChainError(
                    entry.sequence,
                    "a signed checkpoint has a different hash, so this row or an earlier row was rewritten",
                )
            checkpoint = next(remaining, None)
        expected_sequence, previous_hash = expected_sequence + 1, entry.hash
        yield entry.sequence, entry.hash
    if checkpoint is not None:
        raise BrokenChainError(
            expected_sequence,
            "the row is missing: the log was truncated, "
            f"because a signed checkpoint covers row {checkpoint.sequence}",
        )


def _verify_entry(entry: AuditEntry, expected_sequence: int, previous_hash: str) -> None:
    """Raise BrokenChainError unless the entry has the expected sequence, previous hash and own hash."""
    if entry.sequence > expected_sequence:
        raise BrokenChainError(expected_sequence, "the row is missing, so it was removed")
    if entry.sequence < expected_sequence:
        raise BrokenChainError(
            entry.sequence, "the row is duplicated or out of order, so it was inserted or moved"
        )
    if entry.previous_hash != previous_hash:
        raise BrokenChainError(
            entry.sequence, "the row does not link to the previous row, so one of them was replaced"
        )
    try:
        computed_hash = entry_hash(entry)
    except ValueError as error:
        raise BrokenChainError(entry.sequence, f"the row's hash cannot be computed: {error}") from None
    if entry.hash != computed_hash:
        raise BrokenChainError(entry.sequence, "the row's content was changed")
