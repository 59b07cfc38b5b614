"""Filters and sort orders for the native request lists. Each is backed by an index."""

import unicodedata
import uuid
from datetime import datetime

from django.db.models import QuerySet

from tss import selectors
from tss.models import RequestType, State, TssRequest
from tss.responses import COMPATIBLE_STATUS, STATUSES
from vaults.api.base import Call
from vaults.api.pagination import Order
from vaults.api.timestamps import moment
from vaults.errors import invalid
from vaults.selectors import parse_id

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


def apply_filters(rows: "QuerySet[TssRequest]", call: Call) -> "QuerySet[TssRequest]":
    """Apply the query's filters. A repeated filter matches any of its values.

    Raises ServiceError 2006 with the name of the invalid parameter.
    """
    if types := call.choices("type", RequestType.values):
        rows = rows.filter(type__in=types)
    if states := call.choices("state", State.values):
        rows = rows.filter(state__in=states)
    if statuses := call.choices("status", STATUSES):
        rows = rows.filter(state__in=[state for state, name in COMPATIBLE_STATUS.items() if name in statuses])
    if groups := parse_uuids(call, "group"):
        rows = rows.filter(target_group__in=groups)
    for name, lookup in TIME_FILTERS.items():
        if text := call.query(name):
            rows = rows.filter(**{lookup: _parse_time(name, text)})
    if text := unicodedata.normalize("NFC", call.query("text")):
        if not MIN_TEXT <= len(text) <= MAX_TEXT or "\x00" in text:
            raise invalid("text", f"must have {MIN_TEXT} to {MAX_TEXT} characters")
        rows = selectors.described(rows, text)
    return rows


def parse_order(call: Call) -> Order:
    """Return the requested sort order, newest first by default. Raises ServiceError 2006."""
    for name, allowed in (("sort_by", SORT_BY), ("direction", DIRECTIONS)):
        call.choices(name, allowed)
    sort_by = call.query("sort_by") or "created_timestamp"
    return Order(SORT_BY[sort_by], descending=call.query("direction") != "ASC")


def parse_uuids(call: Call, name: str) -> list[uuid.UUID]:
    """Return the values of a query parameter as UUIDs. Raises ServiceError 2006."""
    ids = [key for text in call.queries(name) if (key := parse_id(text))]
    if len(ids) != len(call.queries(name)):
        raise invalid(name, "must be a UUID")
    return ids


def _parse_time(name: str, text: str) -> datetime:
    return moment(name, int(text) if text.isascii() and text.isdecimal() and len(text) <= 15 else -1)
