"""Filters and sort orders for the native request lists."""

import uuid
from datetime import datetime

from django.db.models import QuerySet

from tss import selectors
from tss.models import RequestType, State, TssRequest
from tss.responses import STATUSES, list_states
from vaults.api.base import ApiRequest
from vaults.api.pagination import PageOrder
from vaults.api.timestamps import parse_timestamp
from vaults.errors import invalid
from vaults.selectors import parse_id
from wire.user_input import normalize

SORT_BY = {
    "created_timestamp": "created_at",
    "updated_timestamp": "updated_at",
    "expires_timestamp": "expires_at",
}
DIRECTIONS = ("DESC", "ASC")
# The ORM lookup for each query parameter. Both bounds are inclusive.
TIME_FILTERS = {
    "min_created_timestamp": "created_at__gte",
    "max_created_timestamp": "created_at__lte",
    "min_updated_timestamp": "updated_at__gte",
    "max_updated_timestamp": "updated_at__lte",
}
# The trigram index needs three characters. A description has at most 1,000.
MIN_TEXT, MAX_TEXT = 3, 100


def apply_filters(rows: QuerySet[TssRequest], request: ApiRequest) -> QuerySet[TssRequest]:
    """Apply the query's filters. A repeated filter matches any of its values.

    Raises ServiceError 2006 with the name of the invalid parameter.
    """
    if types := request.query_choices("type", RequestType.values):
        rows = rows.filter(type__in=types)
    if states := request.query_choices("state", State.values):
        rows = rows.filter(state__in=states)
    if statuses := request.query_choices("status", STATUSES):
        rows = rows.filter(state__in=list_states(statuses))
    if groups := parse_uuids(request, "group"):
        rows = rows.filter(target_group__in=groups)
    for name, lookup in TIME_FILTERS.items():
        if text := request.query_value(name):
            rows = rows.filter(**{lookup: parse_time(name, text)})
    if text := normalize("NFC", request.query_value("text")):
        if not MIN_TEXT <= len(text) <= MAX_TEXT or "\x00" in text:
            raise invalid("text", f"must have {MIN_TEXT} to {MAX_TEXT} characters")
        rows = selectors.filter_by_description(rows, text)
    return rows


def parse_order(request: ApiRequest) -> PageOrder:
    """Return the requested sort order, newest first by default. Raises ServiceError 2006."""
    for name, allowed in (("sort_by", SORT_BY), ("direction", DIRECTIONS)):
        request.query_choices(name, allowed)
    sort_by = request.query_value("sort_by") or "created_timestamp"
    return PageOrder(SORT_BY[sort_by], descending=request.query_value("direction") != "ASC")


def parse_uuids(request: ApiRequest, name: str) -> list[uuid.UUID]:
    """Return the values of a query parameter as UUIDs. Raises ServiceError 2006."""
    ids = [key for text in request.query_values(name) if (key := parse_id(text))]
    if len(ids) != len(request.query_values(name)):
        raise invalid(name, "must be a UUID")
    return ids


def parse_time(name: str, text: str) -> datetime:
    """Parse a query parameter in Unix milliseconds. Raises ServiceError 2006."""
    return parse_timestamp(name, int(text) if text.isascii() and text.isdecimal() and len(text) <= 15 else -1)
