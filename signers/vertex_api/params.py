"""Request parameters, declared as records (wire.codec.record) that also give their OpenAPI schema.

The field types here are more lenient than those of signed objects, because Sodot's clients send upper-case
hex, null for a missing value, and numbers and lists as text in a query string.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Annotated, Any, Self, cast, dataclass_transform
from uuid import UUID

from mpc.xpub import HARDENED
from signers.vertex_api.errors import bad_params
from signers.vertex_api.settings import RIGHTS
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record
from wire.wallets.room import parse_party_id

MAX_PARTIES = 100
# No database stores U+0000, and UTF-8 cannot encode surrogates.
_UNSTORABLE = re.compile("[\x00\ud800-\udfff]")


@dataclass(frozen=True, eq=False)
class ParamType(Codec):
    """A record's field type with its JSON Schema, and with other names that clients use for the field."""

    schema: Mapping[str, Any] = field(default_factory=dict)
    aliases: tuple[str, ...] = ()


@dataclass_transform(frozen_default=True, kw_only_default=True)
class VertexParams(Record):
    """The parameters of an endpoint, from its path, query and body. A field with a default is optional.

    Every subclass becomes a frozen dataclass, without a repr because parameters include private keys.
    """

    ALLOW_DEFAULTS = True

    def __init_subclass__(cls) -> None:
        dataclass(cls, frozen=True, kw_only=True, repr=False)

    @classmethod
    def types(cls) -> dict[str, ParamType]:
        return {name: cast(ParamType, param_type) for _, name, param_type in cls._codecs()}

    @classmethod
    def accepted_names(cls) -> dict[str, str]:
        """Map each name that a request may use, including aliases, to the name of its field."""
        return {alias: name for name, param in cls.types().items() for alias in (name, *param.aliases)}

    @classmethod
    def from_request(cls, values: Mapping[str, Any]) -> Self:
        """Validate the values of a request, treating null as missing. Raises VertexError bad_request_params.

        An unknown parameter is an error, because a misspelt parameter would silently have no effect.
        """
        names = cls.accepted_names()
        values = {name: value for name, value in values.items() if value is not None}
        if unknown := [name for name in values if name not in names]:
            raise bad_params(
                unknown[0], f"unknown parameter; this endpoint accepts {', '.join(names) or 'no parameters'}"
            )
        try:
            # In reverse order, so that a field's own name takes precedence over its aliases.
            return cls.from_json({names[name]: values[name] for name in reversed(names) if name in values})
        except WireError as error:
            raise bad_params(error.field, error.message) from None


class NoParams(VertexParams):
    """The parameters of an endpoint that takes none."""


def _param_type(parse: Callable[[Any], Any], aliases: tuple[str, ...] = (), **schema: Any) -> ParamType:
    """Return the field type for a parser that raises ValueError, and for the keywords of its JSON Schema."""

    def read(fields: FieldReader, name: str) -> Any:
        value = fields.take(name)
        try:
            return parse(value)
        except ValueError as error:
            raise WireError(name, error.message if isinstance(error, WireError) else str(error)) from None

    return ParamType(read, schema=schema, aliases=aliases)


def text(max_length: int = 256, *, aliases: tuple[str, ...] = ()) -> ParamType:
    return _param_type(lambda value: _text(value, max_length), aliases, type="string", maxLength=max_length)


def integer(low: int, high: int) -> ParamType:
    """Return the type of an integer, which may also be decimal text, as in a query string."""

    def parse(value: Any) -> int:
        number = int(value) if isinstance(value, str) and value.isdecimal() and len(value) < 16 else value
        if type(number) is not int or not low <= number <= high:
            raise ValueError(f"must be an integer from {low} to {high}")
        return number

    return _param_type(parse, type="integer", minimum=low, maximum=high)


def hexadecimal(max_bytes: int, *, exact: bool = False) -> ParamType:
    def parse(value: Any) -> bytes:
        if isinstance(value, str) and len(value) <= 2 * max_bytes and " " not in value:
            with suppress(ValueError):
                if len(data := bytes.fromhex(value)) == max_bytes or not exact:
                    return data
        raise ValueError(f"must be a hex string of {'' if exact else 'at most '}{max_bytes} bytes")

    return _param_type(parse, type="string", pattern="^([0-9a-fA-F]{2})*$", maxLength=2 * max_bytes)


def party_ids(*aliases: str) -> ParamType:
    """Return the type of a list of distinct party ids, which may include the caller's own id."""
    return _param_type(_party_ids, aliases, **_TEXT_LIST_SCHEMA)


def _text(value: Any, max_length: int = 256) -> str:
    if not isinstance(value, str) or not 0 < len(value) <= max_length or _UNSTORABLE.search(value):
        raise ValueError(f"must be a string of 1 to {max_length} characters")
    return value


def _text_list(value: Any) -> tuple[str, ...]:
    if not isinstance(value, list) or len(value) > MAX_PARTIES:
        raise ValueError(f"must be a list of at most {MAX_PARTIES} strings")
    return tuple(map(_text, value))


def _party_ids(value: Any) -> tuple[str, ...]:
    ids = _text_list(value)
    for party_id in ids:
        parse_party_id(party_id, "")
    if len(set(ids)) != len(ids):
        raise ValueError("contains the same id twice")
    return ids


def _derivation_path(value: Any) -> tuple[int, ...]:
    steps: list[Any] = value if isinstance(value, list) and len(value) <= 255 else [None]
    if not all(type(step) is int and 0 <= step < HARDENED for step in steps):
        raise ValueError("must be a list of at most 255 non-hardened indices, each from 0 to 2^31 - 1")
    return tuple(steps)


def _room_id(value: Any) -> str:
    return str(UUID(value if isinstance(value, str) else ""))


def _object(value: Any) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise ValueError("must be an object")
    return value


def _object_list(value: Any) -> list[dict[str, Any]]:
    if not isinstance(value, list) or not value or not all(isinstance(item, dict) for item in value):
        raise ValueError("must be a non-empty list of objects")
    return value


def _rights(value: Any) -> tuple[str, ...]:
    """Parse a list of rights, or comma-separated text as in a query string."""
    rights = [right.strip() for right in value.split(",")] if isinstance(value, str) else value
    if not isinstance(rights, list) or not all(right in RIGHTS for right in rights):
        raise ValueError(f"may contain only {', '.join(RIGHTS)}")
    return tuple(right for right in RIGHTS if right in rights)


_TEXT_LIST_SCHEMA: dict[str, Any] = {"type": "array", "items": text().schema, "maxItems": MAX_PARTIES}
_PATH_STEP_SCHEMA = integer(0, HARDENED - 1).schema
_RIGHT_SCHEMA = {"type": "string", "enum": list(RIGHTS)}

Text = Annotated[str, text()]
OptionalText = Annotated[str | None, text()]
TextList = Annotated[tuple[str, ...], _param_type(_text_list, **_TEXT_LIST_SCHEMA)]
RoomId = Annotated[str, _param_type(_room_id, type="string", format="uuid")]
DerivationPath = Annotated[
    tuple[int, ...], _param_type(_derivation_path, type="array", items=_PATH_STEP_SCHEMA, maxItems=255)
]
OptionalTweak = Annotated[bytes | None, hexadecimal(32, exact=True)]
OptionalRights = Annotated[tuple[str, ...] | None, _param_type(_rights, type="array", items=_RIGHT_SCHEMA)]
# The handler validates the contents of these objects.
JsonObject = Annotated[dict[str, Any], _param_type(_object, type="object")]
JsonObjectList = Annotated[
    list[dict[str, Any]], _param_type(_object_list, type="array", items={"type": "object"}, minItems=1)
]


class KeyIdParams(VertexParams):
    key_id: Text


class UserIdParams(VertexParams):
    user_id: Text
