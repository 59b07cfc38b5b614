"""Conversion between the client's arguments and attributes, and the API's JSON fields."""

from collections.abc import Mapping
from dataclasses import MISSING, fields
from decimal import Decimal
from typing import Any

from .responses import ResponseBody
from .steps import Steps, fetch_pages

_API_NAMES = {
    "sender": "from",
    "sender_index": "from_index",
    "note": "description",
    "group": "target_group_id",
}
_DECIMAL_FIELDS = {"amount", "min_amount", "max_gas", "max_fee_per_gas", "max_priority_fee_per_gas", "rate"}
_DECIMAL_FIELDS |= {"fee_rate", "max_fee", "max_fee_rate"}
# The API sends amounts and prices as strings.
_NUMBER_TYPES: Mapping[object, Any] = {Decimal: Decimal, Decimal | None: Decimal, int | None: int}


def to_api_fields(arguments: Mapping[str, Any], allowed: type) -> dict[str, Any]:
    """Return keyword arguments under the API's names, without None. Raises `TypeError` for unknown names."""
    if unknown := arguments.keys() - allowed.__annotations__.keys():
        raise TypeError(f"unexpected arguments: {', '.join(sorted(unknown))}")
    return {
        _API_NAMES.get(name, name): _format_decimal(name, value) if name in _DECIMAL_FIELDS else value
        for name, value in without_none(**arguments).items()
    }


def without_none(**values: Any) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


def from_api_fields[T](cls: type[T], body: ResponseBody, **values: Any) -> T:
    """Build the dataclass `cls` from `values`, and take its other fields from a response."""
    for field in fields(cls):  # type: ignore[arg-type]
        name = _API_NAMES.get(field.name, field.name)
        # Older coordinators do not send the fields that have a default.
        if name not in body and field.default is not MISSING:
            continue
        value, convert = body[name], _NUMBER_TYPES.get(field.type)
        values.setdefault(field.name, convert(value) if convert and value is not None else value)
    return cls(**values)


def fetch_matches(
    path: str, filters: Mapping[str, Any], allowed: type, limit: int | None, network: str | None = None
) -> Steps[list[ResponseBody]]:
    """Fetch the entries of a list that match `filters`."""
    query = to_api_fields(filters, allowed)
    # The API would read an empty text or list as "no filter", and return every entry.
    empty = next((name for name, value in filters.items() if value in ("", [""])), "")
    # A program that has lost a customer's id must not get the other customers' entries.
    if filters.get("external_id", "") is None:
        empty = "external_id"
    if empty:
        raise ValueError(f"{empty} must not be empty; leave it out to match every entry")
    if [] in query.values():
        return []
    return (yield from fetch_pages(path, query | without_none(network=network), limit))


def _format_decimal(name: str, value: object) -> str:
    """Return a number as the API's decimal string, without rounding. Raises `TypeError` for a float."""
    if isinstance(value, bool) or not isinstance(value, str | int | Decimal):
        raise TypeError(f'{name} must be a str such as "12.5", an int or a Decimal, not {value!r}')
    return format(value, "f") if isinstance(value, Decimal) else str(value)
