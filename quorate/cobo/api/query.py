"""Cobo's query parameters, most of which are comma-separated lists. All parsers raise error 2006."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from quorate.cobo.networks.adapter import choose_adapter
from quorate.cobo.wallets import SUBTYPE, TYPE
from quorate.networks.api.query import parse_texts
from vaults.api.base import ApiRequest
from vaults.api.operations import TEXT, QueryParameter, choice
from vaults.api.pagination import parse_page_parameters
from vaults.api.schemas import PAGE_PARAMETERS
from vaults.errors import invalid
from vaults.responses import Page
from vaults.selectors import parse_id

_MAX_VALUES = 500
_KIND = {"wallet_type": TYPE, "wallet_subtype": SUBTYPE}
KIND = tuple(QueryParameter(name, choice(value), "The only supported value") for name, value in _KIND.items())


def filters(*names: str) -> tuple[QueryParameter, ...]:
    """Return the parameters of a paged list with these filters."""
    return (
        *(QueryParameter(name, TEXT, "Filter by comma-separated values") for name in names),
        *PAGE_PARAMETERS,
    )


def parse_list(request: ApiRequest, name: str, allowed: Collection[str] = ()) -> list[str]:
    values = [each.strip() for text in parse_texts(request, name) for each in text.split(",")]
    if "" in values or len(values) > _MAX_VALUES:
        raise invalid(name, f"must list 1 to {_MAX_VALUES} values that are not empty")
    if allowed and (unknown := set(values) - set(allowed)):
        raise invalid(name, f"{min(unknown)[:64]} is not supported; use {' or '.join(allowed)}")
    return values


def parse_ids(request: ApiRequest, name: str) -> list[UUID]:
    ids = list(map(parse_id, parse_list(request, name)))
    if None in ids:
        raise invalid(name, "must list UUIDs")
    return list(filter(None, ids))


def parse_chains(request: ApiRequest) -> list[str]:
    for name in (names := parse_list(request, "chain_ids")):
        choose_adapter(name).check_chain(name, "chain_ids")
    return names


def check_kind(request: ApiRequest) -> None:
    for name, value in _KIND.items():
        parse_list(request, name, [value])


def paginate_by_key[T](request: ApiRequest, items: Mapping[str, T]) -> Page[T]:
    """Return a page of a short list that is not in the database. The keys are the cursors."""
    (limit, after, before), keys = parse_page_parameters(request), sorted(items)
    if (after or before) not in ("", *keys):
        raise invalid("after" if after else "before", "is not a valid cursor for this list")
    page = keys[: keys.index(before)][-limit:] if before else [key for key in keys if key > after][:limit]
    before, after = (page[end] if page and page[end] != keys[end] else "" for end in (0, -1))
    data = [items[key] for key in page]
    return {"data": data, "pagination": {"before": before, "after": after, "total_count": len(keys)}}


def paginate_tables[T](
    request: ApiRequest, tables: Sequence[QuerySet[Any]], shapes: Sequence[Callable[[Any], T]]
) -> Page[T]:
    """Return a page of one table's rows followed by another's. A cursor has a table's number and an id."""
    limit, after, before = parse_page_parameters(request)
    if not (cursor := re.fullmatch(f"([0-{len(tables) - 1}])-([0-9]{{1,18}})", after or before or "0-0")):
        raise invalid("after" if after else "before", "is not a valid cursor for this list")
    (start, key), found = map(int, cursor.groups()), []
    for number in range(start, -1, -1) if before else range(start, len(tables)):
        rows = tables[number].filter(Q() if number != start else Q(pk__lt=key) if before else Q(pk__gt=key))
        found += [
            (f"{number}-{row.pk}", shapes[number], row)
            for row in rows.order_by("-pk" if before else "pk")[: limit + 1]
        ]
    page, has_more = found[:limit][:: -1 if before else 1], len(found) > limit
    first = page[0][0] if page and (has_more if before else after) else ""
    last = page[-1][0] if page and (before or has_more) else ""
    data, total = [shape(row) for _, shape, row in page], sum(each.count() for each in tables)
    return {"data": data, "pagination": {"before": first, "after": last, "total_count": total}}
