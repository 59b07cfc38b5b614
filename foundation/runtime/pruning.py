"""Deletion of expired rows in small, time-limited batches (docs/operators/high-availability.md)."""

import time
from collections import deque
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from django.db.models import QuerySet

BATCH_SIZE = 500
# A run starts no further batch after this many seconds. The next run continues with what is left.
RUN_S = 5.0


def run_in_turns(pruners: Mapping[str, Iterator[int]]) -> dict[str, int]:
    """Run the pruners until they are done or the time is up, and return how many rows each has deleted.

    Each step of a pruner deletes one batch and yields the number of rows. The pruners take turns, so that a
    backlog in one table does not delay the others.
    """
    deleted, unfinished = dict.fromkeys(pruners, 0), deque(pruners)
    end = time.monotonic() + RUN_S
    while unfinished and time.monotonic() < end:
        name = unfinished.popleft()
        if (count := next(pruners[name], None)) is not None:
            deleted[name] += count
            unfinished.append(name)
    return deleted


def delete_in_batches(expired: QuerySet[Any], *, order_by: str) -> Iterator[int]:
    """Delete the rows and their dependent rows, one transaction for each batch, and yield the counts.

    `order_by` names the indexed column that `expired` compares with a cutoff. The order makes the database
    walk that index and stop after one batch, so the cost does not depend on the rows that stay.
    """
    while ids := list(expired.order_by(order_by).values_list("pk", flat=True)[:BATCH_SIZE]):
        # Django loads the rows of a table that other tables refer to. Their primary keys are enough.
        yield expired.model._default_manager.filter(pk__in=ids).only("pk").delete()[0]


def measure_backlog(rows: QuerySet[Any], column: str, cutoff: datetime) -> float:
    """Return by how many seconds the oldest value of an indexed column precedes `cutoff`, or 0."""
    oldest = rows.filter(**{f"{column}__lt": cutoff}).order_by(column).values_list(column, flat=True).first()
    return (cutoff - oldest).total_seconds() if oldest else 0.0
