"""The refusal of parameters and fields that an endpoint does not have (docs/reference/rest-api.md)."""

import re
from collections.abc import Callable, Collection, Iterator
from difflib import get_close_matches
from typing import Any
from urllib.parse import parse_qsl

from django.http import HttpRequest

from vaults.api.declared import Component, Parsed
from vaults.api.operations import ApiOperation, Schema, strict_object
from vaults.errors import ServiceError, invalid

# Cobo's SDKs may send input that Quorate does not know to these routes, where it is ignored.
_TOLERANT_ROUTES = re.compile(
    r"/v2/(wallets/mpc/.+|developers/(api_key_info|callback_messages)|webhooks/events/(definitions|trigger)"
    r"|webhooks/endpoints(/[^/]+(/events(/[^/]+(/logs|/retry)?)?)?)?)"
)
# These bodies have parsers that refuse unknown fields, but first explain which of Cobo's options they lack.
_COBO_BODIES = re.compile(r"/v2/(wallets|transactions)(/.+)?")
_MAX_NAME = 64


def refuse_unknown_input(request: HttpRequest, operation: ApiOperation, read_body: Callable[[], Any]) -> None:
    """Raise ServiceError 2006 for a parameter or a field that the operation does not declare."""
    if _TOLERANT_ROUTES.fullmatch(request.path_info):
        return
    refuse_unknown_parameters(request, [each.name for each in operation.query])
    if request.body and not _COBO_BODIES.fullmatch(request.path_info):
        refuse_unknown_fields(read_body(), operation.body or strict_object({}))


def refuse_unknown_parameters(request: HttpRequest, known: Collection[str] = ()) -> None:
    # `request.GET` raises an exception for more than 1000 parameters.
    for name, _ in parse_qsl(request.META.get("QUERY_STRING", ""), keep_blank_values=True):
        if name not in known:
            raise _build_error("parameter", "", name, known)


def refuse_unknown_fields(value: Any, schema: Schema) -> None:
    for path, name, known in _find_unknown(value, schema, ""):
        raise _build_error("field", path and f"{path}.", name, known)


def _find_unknown(value: Any, schema: Schema, path: str) -> Iterator[tuple[str, str, Collection[str]]]:
    """Yield the path of each unknown field's object, its name, and the known names."""
    if not isinstance(value, dict | list):
        return
    choices = _list_choices(schema)
    schema = _choose(choices, value)
    if isinstance(value, list):
        for position, item in enumerate(value if "items" in schema else ()):
            yield from _find_unknown(item, schema["items"], f"{path}[{position}]")
    elif schema.get("additionalProperties") is False:
        known = schema["properties"]
        for name, item in value.items():
            if name in known:
                yield from _find_unknown(item, known[name], f"{path}.{name}" if path else name)
            # Null counts as absent, so it may stand for a field of another alternative.
            elif item is not None or not any(name in each.get("properties", ()) for each in choices):
                yield path, name, known


def _list_choices(schema: Schema) -> list[Schema]:
    """Return the schema behind a reference, or its alternatives other than null."""
    if isinstance(schema, Component | Parsed):
        return _list_choices(schema.schema)
    if "anyOf" not in schema:
        return [schema]
    return [choice for each in schema["anyOf"] if each != {"type": "null"} for choice in _list_choices(each)]


def _choose(choices: list[Schema], value: Any) -> Schema:
    """Return the alternative whose field names fit `value` best."""
    names = {name for name, item in value.items() if item is not None} if isinstance(value, dict) else set()

    def count_misfits(choice: Schema) -> int:
        return len(names - {*choice.get("properties", ())}) + len({*choice.get("required", ())} - names)

    # Later alternatives are the more specific ones, such as Bitcoin's, so they win a tie.
    return min(reversed(choices), key=count_misfits)


def _build_error(kind: str, prefix: str, name: str, known: Collection[str]) -> ServiceError:
    name = name[:_MAX_NAME]
    if closest := get_close_matches(name.lower(), known, 1):
        advice = f"did you mean {closest[0]}?"
    else:
        advice = f"use one of {', '.join(known)}" if known else "remove it, because the endpoint has none"
    return invalid(prefix + name, f"unknown {kind}; {advice}")
