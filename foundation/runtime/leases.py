"""Leases, which give one worker the exclusive right to process a row for a limited time.

A lease is claimed by compare-and-swap, and ends by the database's clock. A fencing token stops a worker that
has stalled from writing after another worker has taken over.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Self

from django.db.models import Case, DateTimeField, F, Model, Q, QuerySet, When

from foundation.runtime import db_clock


class LeaseLost(Exception):
    """Another worker has taken over the row, so the caller must not write its result."""


@dataclass(eq=False)
class Lease[R: Model]:
    """The right to process a `Leased` row until its `leased_until`.

    `token` matches the row until the next claim. `seconds` is how long the lease lasts unless it is renewed.
    `marker` has the column with the row's due time, if there is one, and the time that the claim wrote to it.
    A wake-up during the step overwrites that time, and thereby causes another step.
    """

    row: R
    token: dict[str, Any]
    seconds: float
    marker: tuple[str, datetime] | None = None

    @classmethod
    def claim(cls, rows: QuerySet[R], *, seconds: float, due_at: str = "", **changes: Any) -> Self | None:
        """Lease the first free row in `rows`, if there is one, and write `changes` to it in the same UPDATE.

        `rows` must have no join, which would move its conditions to a subquery that is not checked again.
        """
        free = rows.filter(unleased())
        while (found := free.values_list("pk", "fence").first()) is not None:
            (key, fence), end = found, _after(seconds)
            changes |= {due_at: end} if due_at else {}
            if free.filter(pk=key, fence=fence).update(fence=fence + 1, leased_until=end, **changes):
                row = rows.model._default_manager.get(pk=key)
                return cls(
                    row, {"fence": fence + 1}, seconds, (due_at, getattr(row, due_at)) if due_at else None
                )
        return None

    def fenced_row(self) -> QuerySet[R]:
        """Return a queryset that matches the row only while no other worker has claimed it."""
        rows: QuerySet[R] = type(self.row)._default_manager.filter(pk=self.row.pk, **self.token)
        return rows

    def renew(self) -> None:
        """Renew the lease. Raises `LeaseLost` if another worker has taken it over.

        Call this inside the transaction of each write, so that a stalled worker cannot write after its
        successor.
        """
        if not self.fenced_row().update(leased_until=_after(self.seconds)):
            raise LeaseLost

    def release(self, due: Any = None) -> bool:
        """Leave the row alone until `due`, or until a wake-up. Return False if the lease was lost."""
        changes = {"leased_until": due}
        if self.marker:
            changes, (column, time) = {"leased_until": None}, self.marker
            if due is not None or self.row._meta.get_field(column).null:
                unwoken = When(Q(**{column: time}), then=due)
                changes[column] = Case(unwoken, default=F(column), output_field=DateTimeField())
        if self.fenced_row().update(**changes):
            return True
        # A step may delete its own row.
        return not type(self.row)._default_manager.filter(pk=self.row.pk).exists()

    def revoke(self) -> None:
        """Free the row for another worker, and make all further fenced writes of this lease fail."""
        self.fenced_row().update(fence=F("fence") + 1, leased_until=None)


class DueTimeLease[R: Model](Lease[R]):
    """A lease on a row without the columns of `Leased`. The row's `look_at` is both its end and its token.

    Whatever changes the row's state also resets `look_at`, and ends the lease. Such a lease therefore only
    avoids duplicate work, and the step must make its changes by compare-and-swap.
    """

    @classmethod
    def claim(cls, rows: QuerySet[R], *, seconds: float, due_at: str = "", **changes: Any) -> Self | None:
        """Lease the first row whose `look_at` is empty or has passed. Its columns are loaded on first use."""
        free = rows.filter(Q(look_at=None) | Q(look_at__lte=db_clock.now_for_write()))
        while (found := free.values_list("pk", db_clock.now_column()).first()) is not None:
            key, end = found[0], found[1] + timedelta(seconds=seconds)
            if free.filter(pk=key).update(look_at=end, **changes):
                row = rows.model.from_db(rows.db, [rows.model._meta.pk.attname], [key])
                return cls(row, {"look_at": end}, seconds)
        return None

    def renew(self) -> None:
        end = db_clock.now() + timedelta(seconds=self.seconds)
        if not self.fenced_row().update(look_at=end):
            raise LeaseLost
        self.token = {"look_at": end}

    def release(self, due: Any = None) -> bool:
        # Without `due`, the lease runs out. Otherwise a row that no step can end would always be the oldest.
        if due is not None and self.fenced_row().update(look_at=due):
            return True
        # A new `look_at` is progress, unless it was written after the lease had run out.
        return bool(db_clock.now() < self.token["look_at"])

    def revoke(self) -> None:
        self.fenced_row().update(look_at=db_clock.now_for_write())


def unleased() -> Q:
    """Return the filter for rows that have no lease or an expired lease."""
    return Q(leased_until__isnull=True) | Q(leased_until__lt=db_clock.now_for_write())


def _after(seconds: float) -> Any:
    return db_clock.now_for_write() + timedelta(seconds=seconds)
