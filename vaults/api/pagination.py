"""Cursor pagination in the format of Cobo's API. An empty cursor means that there is no such page."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.core import signing
from django.db.models import Model, Q, QuerySet

from vaults.api.base import ApiRequest
from vaults.errors import invalid
from vaults.responses import Cursors, Page, PageWithoutTotal

DEFAULT_LIMIT = 10
MAX_LIMIT = 50
_MAX_CURSOR = 300


@dataclass(frozen=True)
class PageOrder:
    """The sort order of a list: by the column `time` and then by id, or only by id if `time` is ""."""

    time: str = "created_at"
    descending: bool = True

    def order_by_fields(self, *, descending: bool) -> tuple[str, ...]:
        names = (self.time, "pk") if self.time else ("pk",)
        return tuple(f"-{name}" if descending else name for name in names)


NEWEST_FIRST = PageOrder()
CREATION_ORDER = PageOrder(time="", descending=False)


def parse_page_parameters(request: ApiRequest) -> tuple[int, str, str]:
    """Return `limit`, `after` and `before`. Raises ServiceError 2006."""
    limit = request.query_int("limit", low=1, high=MAX_LIMIT, default=DEFAULT_LIMIT)
    after, before = request.query_value("after"), request.query_value("before")
    if after and before:
        raise invalid("before", "cannot be used together with after")
    return limit, after, before


def paginate[M: Model, T](
    rows: QuerySet[M],
    request: ApiRequest,
    *,
    total: int,
    shape: Callable[[M], T],
    order: PageOrder = NEWEST_FIRST,
) -> Page[T]:
    """Return `paginate_without_total` with the total count added, as in Cobo's API."""
    result = paginate_without_total(rows, request, shape=shape, order=order)
    return {"data": result["data"], "pagination": {**result["pagination"], "total_count": total}}


def paginate_without_total[M: Model, T](
    rows: QuerySet[M], request: ApiRequest, *, shape: Callable[[M], T], order: PageOrder = NEWEST_FIRST
) -> PageWithoutTotal[T]:
    """Return the requested page of `rows`, each serialized by `shape`. Raises ServiceError 2006.

    The cost does not depend on the number of rows, because a page starts at its cursor.
    """
    limit, after, before = parse_page_parameters(request)
    backwards = bool(before)
    cursors = _CursorSigner(rows.model._meta.label, order)
    field, text = ("before", before) if backwards else ("after", after)
    # For the previous page, the rows before the cursor are read in reverse order.
    descending = order.descending != backwards
    rows = rows.order_by(*order.order_by_fields(descending=descending))
    if text:
        rows = rows.filter(cursors.filter_beyond(cursors.parse(text, field), descending=descending))
    page_rows = list(rows[: limit + 1])
    has_more = len(page_rows) > limit
    page_rows = page_rows[:limit]
    if backwards:
        page_rows.reverse()
    # If the page was reached through a cursor, at least the row of that cursor lies on its other side.
    has_before, has_after = (has_more, True) if backwards else (bool(text), has_more)
    pagination: Cursors = {
        "before": cursors.for_row(page_rows[0]) if page_rows and has_before else "",
        "after": cursors.for_row(page_rows[-1]) if page_rows and has_after else "",
    }
    return {"data": [shape(row) for row in page_rows], "pagination": pagination}


class _CursorSigner:
    """A signer of one list's cursors. It rejects modified cursors, and those of another list or order."""

    def __init__(self, label: str, order: PageOrder) -> None:
        direction = "descending" if order.descending else "ascending"
        self._signer = signing.Signer(salt=f"quorate.page.{label}.{order.time}.{direction}")
        self._time = order.time

    def for_row(self, row: Any) -> str:
        """Return the signed cursor that points at this row."""
        position = [str(row.pk)]
        if self._time:
            position.append(getattr(row, self._time).isoformat())
        return self._signer.sign_object(position)

    def parse(self, text: str, field: str) -> list[str]:
        """Verify a cursor and return its position. Raises ServiceError 2006 for the parameter `field`."""
        try:
            if len(text) > _MAX_CURSOR:
                raise signing.BadSignature
            position: list[str] = self._signer.unsign_object(text)
        except signing.BadSignature, ValueError:
            raise invalid(field, "is not a valid cursor for this list and sort order") from None
        return position

    def filter_beyond(self, position: list[str], *, descending: bool) -> Q:
        """Return the filter for the rows that follow `position` in the given direction."""
        direction = "lt" if descending else "gt"
        past_id = Q(**{f"pk__{direction}": position[0]})
        if not self._time:
            return past_id
        time = datetime.fromisoformat(position[1])
        # The first condition is redundant, but it lets the index scan start at the cursor.
        return Q(**{f"{self._time}__{direction}e": time}) & (
            Q(**{f"{self._time}__{direction}": time}) | Q(**{self._time: time}) & past_id
        )
