"""Ordered reads from the outbox, so that a reader that remembers one sequence number misses no event.

Sequence numbers are assigned before their transactions commit, so a lower number can become visible after a
higher one. A reader may therefore move past a number only when no transaction can still commit a lower one.
Such a number is called final.

Those transactions can be identified exactly. A transaction takes the table's RowExclusiveLock before it draws
a number, and holds the lock until after its commit is visible. So we read the newest number first, and then
the holders of that lock. Once all of these holders have ended, every event up to that number is either
visible or will never be.

The snapshot's xmin would give almost the same information. However, a number is drawn shortly before its
transaction has an id, and long transactions that never write to the outbox would delay readers.

SQLite has one writer at a time, which draws its numbers after taking the lock, so there the newest number is
always final.
"""

from collections.abc import Collection
from dataclasses import dataclass

from django.db import connection
from django.db.models import Q

from foundation.events.models import OutboxEvent

# One read scans at most this many sequence numbers across all organisations, so its cost does not grow with
# the table.
_WINDOW = 5000
_ALL = Q()
_WRITERS = """
SELECT virtualtransaction FROM pg_locks
WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted AND pid <> pg_backend_pid()
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND relation = %s::regclass
"""


class CommitHorizon:
    """A tracker of the highest final sequence number, below which no new outbox event can appear."""

    def __init__(self) -> None:
        self.final = 0
        self._pending: tuple[int, frozenset[str]] | None = None

    def advance(self) -> int:
        """Read the outbox's state again and return the final sequence number, which never decreases."""
        # The order matters: the writers are looked up after the newest number was read.
        newest, writers = newest_sequence(), _writers()
        if self._pending is not None and not self._pending[1] & writers:
            self.final, self._pending = self._pending[0], None
        if newest > self.final:
            if not writers:
                self.final, self._pending = newest, None
            elif self._pending is None:
                self._pending = (newest, writers)
        return self.final


@dataclass(frozen=True)
class EventBatch:
    """A batch of outbox events in sequence order.

    There are no other matching events up to the sequence number `reached`. `held` is true if further events
    are withheld until open transactions end.
    """

    events: list[OutboxEvent]
    reached: int
    held: bool


def newest_sequence() -> int:
    """Return the highest visible sequence number, or 0 if the outbox is empty."""
    return OutboxEvent.objects.order_by("-sequence").values_list("sequence", flat=True).first() or 0


def read_events(
    *, organisation_id: str, after: int, until: int, types: Collection[str], limit: int, visible: Q = _ALL
) -> EventBatch:
    """Return one batch of an organisation's events with sequence numbers above `after` and up to `until`.

    `until` must be a final sequence number. `types` contains event types or patterns like "family.*". If it
    is empty, all types match. `visible` matches the events that the reader may see.
    """
    type_filter = Q()
    for type in types:
        type_filter |= Q(type__startswith=type[:-1]) if type.endswith(".*") else Q(type=type)
    rows = OutboxEvent.objects.filter(type_filter, visible, organisation_id=organisation_id)
    if until > after + _WINDOW:
        # A restore leaves a gap that no reader could cross window by window.
        later = OutboxEvent.objects.filter(sequence__gt=after).order_by("sequence")
        after = min(until, later.values_list("sequence", flat=True).first() or until) - 1
    candidates = list(
        rows.filter(sequence__gt=after, sequence__lte=after + _WINDOW).order_by("sequence")[:limit]
    )
    events = [event for event in candidates if event.sequence <= until]
    reached = events[-1].sequence if len(events) == limit else max(min(until, after + _WINDOW), after)
    return EventBatch(events, reached, held=len(events) < len(candidates))


def _writers() -> frozenset[str]:
    """Return the ids of the other transactions that may still commit an event."""
    if connection.vendor != "postgresql":
        return frozenset()
    with connection.cursor() as cursor:
        cursor.execute(_WRITERS, [OutboxEvent._meta.db_table])
        return frozenset(row[0] for row in cursor.fetchall())
