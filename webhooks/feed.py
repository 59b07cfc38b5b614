"""Reading the outbox in order, so that a reader who remembers one number misses nothing.

Sequence numbers are given out before their transactions commit, so a lower one can become visible after a
higher one. A reader may therefore pass a number only when nobody can commit a lower one any more. Who could
is known exactly: a transaction takes the table's RowExclusiveLock before it draws a number, and keeps it
until after its commit is visible. So: read the newest number, then who holds that lock. When all of those
have ended, everything up to that number is visible or will never be. (The snapshot's xmin would say almost
the same, but a number is drawn a moment before its transaction has an id, and long transactions that never
write here would hold readers up.)

SQLite has one writer at a time, who draws its numbers after it has the lock: there the newest is final.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any
from uuid import UUID

from django.db import connection
from django.db.models import Q, QuerySet

from runtime.prepared import Prepared, Question, Statement, at_once
from webhooks.catalogue import ALL
from webhooks.models import OutboxEvent

# How many numbers, of all organisations, one read passes at most: its cost does not grow with the table.
_WINDOW = 5000
_NEWEST = Prepared(lambda: OutboxEvent.objects.order_by("-sequence").values_list("sequence", flat=True)[:1])
_WRITERS = """
SELECT virtualtransaction FROM pg_locks
WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted AND pid <> pg_backend_pid()
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND relation = %s::regclass
"""


class Horizon:
    """Up to which number the outbox is final."""

    def __init__(self) -> None:
        self.final = 0
        self._pending: tuple[int, frozenset[str]] | None = None

    @staticmethod
    def asked() -> list[Question | Statement]:
        """What `advance` asks. In this order: who still writes is looked for after the newest was read."""
        writers = [Statement(_WRITERS, [OutboxEvent._meta.db_table])]
        return [_NEWEST.on(), *(writers if connection.vendor == "postgresql" else ())]

    def advance(self, answers: Sequence[Sequence[Any]] = ()) -> int:
        """Look again, unless the caller has `asked`; the number, which never falls."""
        highest, *locks = answers or at_once(*self.asked())
        newest = next(iter(highest), 0)
        writers = frozenset(row[0] for rows in locks for row in rows)
        if self._pending is not None and not self._pending[1] & writers:
            self.final, self._pending = self._pending[0], None
        if newest > self.final:
            if not writers:
                self.final, self._pending = newest, None
            elif self._pending is None:
                self._pending = (newest, writers)
        return self.final


@dataclass(frozen=True)
class Batch:
    """Events in order; reached: the number up to which there are no others that match; held: whether more
    wait for transactions that still run."""

    events: list[OutboxEvent]
    reached: int
    held: bool


def newest_sequence() -> int:
    """The highest number that can be seen, 0 where there is none."""
    return next(iter(_NEWEST()), 0)


def question(*, organisation_id: str, after: int, types: Collection[str], limit: int) -> Question:
    """What `read` asks; not before the horizon has been looked at."""
    asked = _events_of(tuple(types), limit)
    return asked.on(organisation=UUID(organisation_id), after=after, end=after + _WINDOW)


def read(*, organisation_id: str, after: int, until: int, types: Collection[str], limit: int) -> Batch:
    """What is final after `after`: one batch, and how far it got.

    until: a final number; types: names, or "family.*"; none means all.
    """
    found = question(organisation_id=organisation_id, after=after, types=types, limit=limit)()
    events = [each for each in found if each.sequence <= until]
    reached = events[-1].sequence if len(events) == limit else max(min(until, after + _WINDOW), after)
    return Batch(events, reached, held=len(events) < len(found))


def named(types: Collection[str]) -> list[str]:
    """The types of the catalogue that `read` takes these for."""
    families = tuple(each[:-1] for each in types if each.endswith(".*"))
    return [each for each in ALL if not types or each in types or each.startswith(families)]


@lru_cache(maxsize=64)
def _events_of(types: tuple[str, ...], limit: int) -> Prepared[OutboxEvent]:
    wanted = Q()
    for type in types:
        wanted |= Q(type__startswith=type[:-1]) if type.endswith(".*") else Q(type=type)

    def ask(organisation: Any, after: Any, end: Any) -> "QuerySet[OutboxEvent]":
        rows = OutboxEvent.objects.filter(wanted, organisation_id=organisation)
        return rows.filter(sequence__gt=after, sequence__lte=end).order_by("sequence")[:limit]

    return Prepared(ask)
