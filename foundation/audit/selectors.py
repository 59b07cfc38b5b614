"""Queries and verification of the audit log. Rows are read in pages, so the log can have any length."""

from collections import deque
from collections.abc import Collection, Iterable, Iterator
from heapq import merge
from operator import attrgetter
from typing import Any

from django.db.models import Max, QuerySet

from foundation.audit.hash_chain import (
    START,
    AuditEntry,
    BrokenChainError,
    Position,
    content_digest,
    walk_chain,
)
from foundation.audit.models import AuditCheckpoint, AuditRow, CheckpointWitness
from foundation.audit.sequencer import append_pending
from wire.audit_checkpoint import MAX_LINKS, SEEN, Checkpoint
from wire.codec.fields import WireError

_PAGE = 2000
_FIELDS = tuple(AuditEntry.__dataclass_fields__)


def iter_entries(after: int = -1) -> Iterator[AuditEntry]:
    """Yield every row whose sequence is greater than `after`, in order."""
    # Read in pages instead of with a cursor, because one statement over millions of rows would time out.
    while page := list(
        AuditRow.objects.filter(sequence__gt=after).order_by("sequence").values_list(*_FIELDS)[:_PAGE]
    ):
        for fields in page:
            yield AuditEntry(*fields)
        after = page[-1][0]


def head() -> Position:
    """Return the sequence and hash of the chain's last row, or START if it has none."""
    row = AuditRow.objects.order_by("-sequence").first()
    return (row.sequence, row.hash) if row else START


def verify_log(extra: Iterable[Checkpoint] = (), *, keys: Collection[bytes] = ()) -> Position:
    """Run `walk_log` over the whole log, and return the sequence and hash of the last row."""
    return deque(walk_log(START, extra, keys=keys), maxlen=1)[0]


def walk_log(
    start: Position, extra: Iterable[Checkpoint] = (), *, keys: Collection[bytes]
) -> Iterator[Position]:
    """Walk the chain after `start`, against all stored and countersigned checkpoints, and against `extra`.

    `keys` are the 32-byte public keys that may have signed stored checkpoints; if it is empty, any key is
    accepted. Raises BrokenChainError.
    """
    append_pending()
    # A row with the sequence 0 is forged, and must be found.
    after = start[0] or -1
    # Use only the checkpoints that exist now. A later checkpoint could cover rows that are written while the
    # verification is reading.
    tables = (AuditCheckpoint.objects.all(), CheckpointWitness.objects.filter(verdict=SEEN))
    newest = max(rows.aggregate(n=Max("sequence"))["n"] or 0 for rows in tables)
    stored = (_iter_checkpoints(rows.filter(sequence__range=(after + 1, newest)), keys) for rows in tables)
    by_sequence = attrgetter("sequence")
    checkpoints = merge(*stored, sorted(extra, key=by_sequence), key=by_sequence)
    return walk_chain(iter_entries(after), checkpoints, start)


def verify() -> int | None:
    """Return the sequence of the first row that breaks the chain or a checkpoint, or None if none does."""
    try:
        verify_log()
    except BrokenChainError as error:
        return error.sequence
    return None


def newest_checkpoint() -> Checkpoint | None:
    """Return the checkpoint with the highest sequence, or None if there is none."""
    row = AuditCheckpoint.objects.order_by("-sequence").first()
    return Checkpoint.from_json(row.signed) if row else None


def next_checkpoint_with_proof(seen: int) -> tuple[Checkpoint, list[bytes]] | None:
    """Return the next checkpoint to send to a node, and the row digests that link it to the node's last one.

    `seen` is the sequence of the node's last checkpoint, or 0 if it has none. The result advances by at most
    MAX_LINKS rows, so a node that is far behind catches up in steps. Return None if there is no checkpoint.
    """
    newest = newest_checkpoint()
    if newest is None or not seen or newest.sequence <= seen:
        return (newest, []) if newest else None
    row = (
        AuditCheckpoint.objects.filter(sequence__gt=seen, sequence__lte=seen + MAX_LINKS)
        .order_by("-sequence")
        .first()
    )
    # If no checkpoint is that close, `seen` is not one of our checkpoints, or a checkpoint was deleted.
    target = Checkpoint.from_json(row.signed) if row else newest
    rows = AuditRow.objects.filter(sequence__gt=seen, sequence__lte=target.sequence).order_by("sequence")
    digests = [content_digest(AuditEntry(*fields)) for fields in rows.values_list(*_FIELDS)[:MAX_LINKS]]
    return target, digests


def _iter_checkpoints(rows: QuerySet[Any], keys: Collection[bytes]) -> Iterator[Checkpoint]:
    """Yield the validated checkpoints in `rows`, ordered by sequence. Raises BrokenChainError."""
    remaining = rows
    while page := list(remaining.order_by("sequence", "pk").values_list("sequence", "pk", "signed")[:_PAGE]):
        for sequence, _, signed in page:
            try:
                checkpoint = Checkpoint.from_json(signed.get("checkpoint", signed))
            except WireError as error:
                raise BrokenChainError(sequence, f"the stored checkpoint is invalid: {error}") from None
            if checkpoint.sequence != sequence or (keys and checkpoint.key not in keys):
                raise BrokenChainError(
                    sequence, "the stored checkpoint belongs to another row or is signed by an unknown key"
                )
            yield checkpoint
        last, key, _ = page[-1]
        remaining = rows.filter(sequence__gte=last).exclude(sequence=last, pk__lte=key)
