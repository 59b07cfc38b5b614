"""The sums of a `Source`, which come from cached daily totals and the movements after them."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from itertools import groupby
from operator import attrgetter
from typing import Any

from django.db.models import Manager, Q, QuerySet

from quorate.networks.statements.source import Entry, Kind, Sums

EARLIEST, LATEST = datetime(1970, 1, 1, tzinfo=UTC), datetime(9999, 1, 1, tzinfo=UTC)
ROWS_PER_QUERY = 500
# This limits one pass of a worker, so that new blocks do not wait.
_STEP_ENTRIES = 2000


class CachedSource(ABC):
    """A ledger whose daily totals are the rows of `table` with the columns `owner`."""

    def __init__(self, table: Manager[Any], **owner: object) -> None:
        self._totals, self._owner = table.filter(**owner).order_by("through"), owner

    @abstractmethod
    def read_ledger(self, start: datetime, end: datetime) -> Iterator[Entry]: ...

    def load_cached_sums(self, end: datetime) -> tuple[Sums, datetime]:
        """Return the last cached sums before `end`, and the first time that they do not cover."""
        row = self._totals.filter(through__lt=end).last()
        return (_parse_sums(row), row.through + timedelta.resolution) if row else (Sums(), EARLIEST)

    def sum_before(self, end: datetime) -> Sums:
        sums, start = self.load_cached_sums(end)
        for entry in self.read_ledger(start, end):
            sums[entry.token, entry.kind] += entry.amount
        return sums

    def sum_days(self, start: datetime) -> dict[date, Sums]:
        days = {row.through.date(): _parse_sums(row) for row in self._totals.filter(through__gte=start)}
        sums, first = self.load_cached_sums(LATEST)
        for day, entries in groupby(self.read_ledger(first, LATEST), lambda each: each.time.date()):
            for entry in entries:
                sums[entry.token, entry.kind] += entry.amount
            days[day] = sums.copy()
        return days

    def extend_totals(self, last_block: int) -> int | None:
        """Cache more movements up to a block, and return the next one's block. Lock the cursor first."""
        (sums, start), days, count, next_block = self.load_cached_sums(LATEST), {}, 0, None
        for time, group in groupby(self.read_ledger(start, LATEST), attrgetter("time")):
            entries = list(group)
            if count >= _STEP_ENTRIES or entries[-1].block_number > last_block:
                next_block = entries[-1].block_number
                break
            count += len(entries)
            for entry in entries:
                sums[entry.token, entry.kind] += entry.amount
            listed = [[*key, str(amount)] for key, amount in sums.items()]
            days[time.date()] = self._totals.model(**self._owner, through=time, sums=listed)
        if (previous := start - timedelta.resolution).date() in days:
            self._totals.filter(through__gte=previous).delete()
        self._totals.bulk_create(days.values())
        return next_block


def _parse_sums(row: Any) -> Sums:
    return Sums({(token, Kind(kind)): int(amount) for token, kind, amount in row.sums})


def read_by_time(rows: QuerySet[Any], start: datetime, end: datetime) -> Iterator[Any]:
    rows = rows.filter(mined_at__lt=end).order_by("mined_at", "pk")
    rest = Q(mined_at__gte=start)
    while True:
        yield from (page := list(rows.filter(rest)[:ROWS_PER_QUERY]))
        if len(page) < ROWS_PER_QUERY:
            return
        time = page[-1].mined_at
        rest = Q(mined_at__gte=time) & (Q(mined_at__gt=time) | Q(pk__gt=page[-1].pk))
