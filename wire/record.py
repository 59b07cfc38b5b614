"""Declarative JSON records: one dataclass declaration drives parsing, validation and serialization.

For example:

    @dataclass(frozen=True)
    class RetiredSets(Record):
        group_id: Id
        epoch: Positive
        certificate_hash: Hash
"""

from collections.abc import Callable
from dataclasses import dataclass
from dataclasses import fields as members
from functools import cache, lru_cache, partial
from types import UnionType
from typing import Annotated, Any, ClassVar, Self, get_args, get_origin, get_type_hints

from wire.canonical_json import Json, canonical_bytes, parse_canonical
from wire.fields import Fields, WireError

# Larger documents are not cached, so that a sender of ever new documents cannot fill the memory.
_MAX_KEPT_BYTES = 1 << 14


@dataclass(frozen=True)
class Form:
    """The parser and serializer of one field of a record.

    `read` takes the named field from a reader. `write` converts the value to JSON, and is None if the value
    is JSON already. `name` is the JSON key, if that differs from the attribute's name. With `sparse`, an
    empty value is omitted from the JSON.
    """

    read: Callable[[Fields, str], Any]
    write: Callable[[Any], Json] | None = None
    name: str = ""
    sparse: bool = False


def text(**rules: Any) -> Form:
    return Form(partial(Fields.text, **rules))


def identifier(**rules: Any) -> Form:
    return Form(partial(Fields.identifier, **rules))


def integer(**rules: Any) -> Form:
    return Form(partial(Fields.integer, **rules))


def integers(**rules: Any) -> Form:
    return Form(partial(Fields.integers, **rules), list)


def texts(**rules: Any) -> Form:
    return Form(partial(Fields.texts, **rules), list)


def hexadecimal(size: int) -> Form:
    """Return the codec for exactly `size` bytes in hex."""
    return Form(partial(Fields.hex, size=size), bytes.hex)


def data(**rules: Any) -> Form:
    """Return the codec for bytes of variable length in hex, within the limits `low` and `high`."""
    return Form(partial(Fields.data, **rules), bytes.hex)


def several(record_type: "type[Record]", limit: int) -> Form:
    """Return the codec for a list of at most `limit` records of the type `record_type`."""
    return Form(
        lambda fields, name: tuple(map(record_type.from_fields, fields.objects(name, max_length=limit))),
        lambda values: [each.to_json() for each in values],
    )


def one(record_type: "type[Record]", *, name: str = "", sparse: bool = False) -> Form:
    """Return the codec for an optional nested record. None is written as null, or omitted with `sparse`."""

    def read(fields: Fields, name: str) -> Any:
        value = fields.take(name)
        # Only null means None. Accepting {} or "" would allow a second encoding of the same object (R8).
        return None if value is None else record_type.from_json(value, fields.path(name))

    return Form(read, lambda value: None if value is None else value.to_json(), name, sparse)


Id = Annotated[str, identifier()]
Hash = Annotated[bytes, hexadecimal(32)]
# A 32-byte hash that stays a hex string.
HexHash = Annotated[str, Form(lambda fields, name: fields.hex(name, 32).hex())]
# A 32-byte hash, or empty for none.
OptionalHash = Annotated[bytes, Form(partial(Fields.optional_hex, size=32), bytes.hex)]
Signature = Annotated[bytes, hexadecimal(64)]
Positive = Annotated[int, integer(low=1)]
# A time in Unix milliseconds.
Time = Annotated[int, integer()]


class Record:
    """The base class of frozen dataclasses whose annotations define their JSON format.

    * `NAME` is the start of the field paths in error messages.
    * `VERSION` is the value of the field "v", or 0 for a part of another object, which has no such field.
    * `MAX_BYTES` is the maximum size of the canonical encoding.
    * `Record.DEFAULTS` allows omitting fields that have a default, for input that people write.
    * `Record.LOOSE` ignores unknown fields, for objects that are not signed.
    """

    NAME: ClassVar[str] = ""
    VERSION: ClassVar[int] = 0
    MAX_BYTES: ClassVar[int] = 1 << 20
    DEFAULTS: ClassVar[bool] = False
    LOOSE: ClassVar[bool] = False

    def to_json(self) -> dict[str, Json]:
        result: dict[str, Json] = {"v": self.VERSION} if self.VERSION else {}
        for attribute, name, codec in self._forms():
            value = getattr(self, attribute)
            if value or not codec.sparse:
                result[name] = codec.write(value) if codec.write else value
        return result

    def encode(self) -> bytes:
        """Return the record as canonical JSON."""
        return canonical_bytes(self.to_json())

    @classmethod
    def from_fields(cls, fields: Fields) -> Self:
        """Build and validate a record from a field reader. Unknown fields and versions are rejected (R8).

        Raises `WireError`, which names the invalid field.
        """
        if cls.VERSION:
            fields.version(cls.VERSION)
        values = {}
        for attribute, name, codec, optional in cls._readers():
            if optional and not fields.has(name):
                continue
            values[attribute] = value = codec.read(fields, name)
            if codec.sparse and not value:
                # An empty value would be a second encoding of the object without this field (R8).
                raise WireError(fields.path(name), "must not be empty")
        if not cls.LOOSE:
            fields.end()
        record = cls(**values)
        record.check(fields)
        return record

    @classmethod
    def from_json(cls, value: Json, path: str = "") -> Self:
        """Build and validate a record from parsed JSON. Raises `WireError`.

        Signatures are not verified unless the subclass says so.
        """
        return cls.from_fields(Fields(value, path or cls.NAME))

    @classmethod
    def parse(cls, data: bytes) -> Self:
        """Parse a record from canonical JSON. Raises `CanonicalError` or `WireError`.

        Results are cached, because the same documents are parsed many times during a request. Callers must
        therefore never modify the result.
        """
        if len(data) > _MAX_KEPT_BYTES:
            return cls._read(data)
        return cls._kept(data)

    @classmethod
    @lru_cache(maxsize=256)
    def _kept(cls, data: bytes) -> Self:
        return cls._read(data)

    @classmethod
    def _read(cls, data: bytes) -> Self:
        return cls.from_json(parse_canonical(data, max_bytes=cls.MAX_BYTES))

    @classmethod
    @cache
    def _forms(cls) -> tuple[tuple[str, str, Form], ...]:
        """Return the attribute name, the JSON key and the codec of each field."""
        hints = get_type_hints(cls, include_extras=True)
        codecs = [(each.name, _form(hints[each.name])) for each in members(cls)]  # type: ignore[arg-type]
        return tuple((attribute, codec.name or attribute, codec) for attribute, codec in codecs)

    @classmethod
    @cache
    def _readers(cls) -> tuple[tuple[str, str, Form, bool], ...]:
        """Return the entries of `Record._forms`, each with a flag for whether the field is optional."""
        return tuple(
            (attribute, name, codec, codec.sparse or (cls.DEFAULTS and hasattr(cls, attribute)))
            for attribute, name, codec in cls._forms()
        )

    def check(self, fields: Fields) -> None:
        """Validate the rules that involve several fields. Subclasses override this and raise `WireError`.

        `fields` supplies the paths for error messages.
        """


def _form(hint: Any) -> Form:
    """Return the codec that a field's type annotation implies."""
    if get_origin(hint) is Annotated:
        codec: Form = get_args(hint)[1]
        return codec
    if get_origin(hint) is UnionType:
        return one(get_args(hint)[0])
    if hint is bool:
        return Form(Fields.boolean)
    return Form(
        lambda fields, name: hint.from_json(fields.take(name), fields.path(name)),
        lambda value: value.to_json(),
    )
