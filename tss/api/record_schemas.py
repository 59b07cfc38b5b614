"""JSON schemas that are derived from records, for the request bodies whose parsers the nodes run too."""

from dataclasses import fields
from inspect import getclosurevars
from types import UnionType
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from msgspec.json import schema as schema_of

from tss.responses import HexString
from vaults.api.declared import Component
from vaults.api.operations import BOOLEAN, HASH, TEXT, Schema, array, strict_object
from wire.codec.fields import FieldReader
from wire.codec.record import Record


def describe(*records: type[Record]) -> Schema:
    """Return the schema of a body that is one of these records, each under its own name."""
    components = [Component(each.__name__, derive_schema(each)) for each in records]
    return components[0] if len(components) == 1 else {"anyOf": components}


def derive_schema(record: Any, **details: Schema | None) -> Schema:
    """Return the schema of a record. Addresses and amounts are strings.

    `details` has what the codecs do not tell, for the fields with these names at any depth. A schema with a
    type replaces the derived one, any other is added to it, and None leaves the field out.
    """
    hints = get_type_hints(record, include_extras=True)
    required, optional = dict[str, Schema](), dict[str, Schema]()
    for name in (each.name for each in fields(record)):
        hint = hints[name]
        key = (get_origin(hint) is Annotated and get_args(hint)[1].name) or name
        if (detail := details.get(key, {})) is not None:
            schema = detail if "type" in detail else _derive_field(hint, details) | detail
            (optional if hasattr(record, name) else required)[key] = schema
    return strict_object(required, optional)


def _derive_field(hint: Any, details: dict[str, Schema | None]) -> Schema:
    if get_origin(hint) is UnionType:
        hint = get_args(hint)[0]
    if hint is bool:
        return BOOLEAN
    if get_origin(hint) is not Annotated:
        return derive_schema(hint, **details)
    read = get_args(hint)[1].read
    rules = read.keywords if hasattr(read, "keywords") else getclosurevars(read).nonlocals
    if "record_type" in rules:
        return array(derive_schema(rules["record_type"], **details), maxItems=rules["limit"])
    match getattr(read, "func", read):
        case FieldReader.integer:
            return {"type": "integer", "minimum": rules["low"], "maximum": rules["high"]}
        case FieldReader.hex | FieldReader.data:
            return HASH if rules.get("size") == 32 else schema_of(HexString)
        case FieldReader.texts:
            return array(TEXT, maxItems=rules["max_length"])
        case FieldReader.take:
            return {"type": "object"}
    if choices := rules.get("choices"):
        # Client generators refuse an enum of lists, and the only list that is ever a choice is the empty one.
        if list(choices) == [[]]:
            return array(TEXT, maxItems=0)
        return {str: TEXT, bool: BOOLEAN}[type(choices[0])] | {"enum": list(choices)}
    return TEXT | ({"maxLength": rules["max_length"]} if "max_length" in rules else {})
