"""Leases, which give one worker the exclusive right to process a row for a limited time.

A lease is claimed by compare-and-swap. A fencing token stops a worker that has stalled from writing after
another worker has taken over.
"""

from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Generic, Self, TypeVar

from django.db.models import Q, QuerySet

from foundation.runtime import db_clock
from foundation.runtime.models import Leased

R = TypeVar("R", bound=Leased)


class LeaseLost(Exception):
    """Another worker has taken over the row, so the caller must not write its result."""


@dataclass
class Lease(Generic[R]):
    """The right to process `row` until its `leased_until`.

    `fence` is the fencing token, which increases with every claim. `seconds` is how long the lease lasts
    unless it is renewed.
    """

    row: R
    fence: int
    seconds: float

    @classmethod
    def claim(cls, rows: "QuerySet[R]", *, seconds: float, **changes: Any) -> Self | None:
        """Lease the first free row in `rows` and write `changes` to it in the same UPDATE.

        Returns None if no row is free, or if another worker claimed the row first.
        """
        row = rows.filter(unleased()).first()
        if row is None:
            return None
        fence = row.fence + 1
        end = db_clock.now_for_write() + timedelta(seconds=seconds)
        unclaimed = rows.filter(unleased(), pk=row.pk, fence=row.fence)
        if unclaimed.update(fence=fence, leased_until=end, **changes) != 1:
            return None
        # Reload the row, because it may have changed between the SELECT and the UPDATE.
        row.refresh_from_db()
        return cls(row, fence, seconds)

    def renew(self) -> None:
        """Renew the lease. Raises `LeaseLost` if another worker has taken it over.

        Call this inside the transaction of each write, so that a stalled worker cannot write after its
        successor.
        """
        end = db_clock.now_for_write() + timedelta(seconds=self.seconds)
        if self.fenced_row().update(leased_until=end) != 1:
            raise LeaseLost(f"{self.row._meta.label} {self.row.pk}, fence {self.fence}")

    def release(self) -> None:
        """Release the row for other workers. This does nothing if the lease has been taken over."""
        self.fenced_row().update(leased_until=None)

    def fenced_row(self) -> "QuerySet[R]":
        """Return a queryset that matches the row only while no other worker has claimed it."""
        rows: QuerySet[R] = type(self.row)._default_manager.filter(pk=self.row.pk, fence=self.fence)
        return rows


def unleased() -> Q:
    """Return the filter for rows that have no lease or an expired lease."""
    return Q(leased_until__isnull=True) | Q(leased_until__lt=db_clock.now_for_write())
