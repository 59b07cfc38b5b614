"""The few distinct values of a column in a large table."""

from collections.abc import Iterator
from typing import Any

from django.db.models import QuerySet


def distinct_values(rows: QuerySet[Any], column: str) -> Iterator[Any]:
    """Yield the values in ascending order, with one index lookup for each. DISTINCT would read every row."""
    values = rows.order_by(column).values_list(column, flat=True)
    value = values.first()
    while value is not None:
        yield value
        value = values.filter(**{f"{column}__gt": value}).first()
