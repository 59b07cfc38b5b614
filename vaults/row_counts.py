"""Counters for the `total_count` of API lists (docs/reference/rest-api.md), updated in the same transaction
as the rows.
"""

from django.db import IntegrityError, transaction
from django.db.models import F

from vaults.models import RowCount


def increment(scope: str, by: int = 1) -> None:
    """Add `by` to the counter of `scope`, inside the transaction that adds or removes the rows."""
    rows = RowCount.objects.filter(scope=scope)
    if rows.update(count=F("count") + by):
        return
    try:
        with transaction.atomic():
            RowCount.objects.create(scope=scope, count=by)
    except IntegrityError:  # another transaction has just created the counter
        rows.update(count=F("count") + by)


def get_total(scope: str) -> int:
    """Return the number of rows in the list that `scope` identifies."""
    row = RowCount.objects.filter(scope=scope).first()
    return row.count if row else 0
