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

from wire.codec.canonical_json import Json, canonical_bytes, parse_canonical, parse_json
from wire.codec.fields import FieldReader, WireError

# Larger documents are not cached, so that a sender of ever new documents cannot fill the memory.
_MAX_CACHED_BYTES = 1 << 14


@dataclass(frozen=True)
class Codec:
    """The parser and serializer of one field of a record.

    `read` takes the named field from a reader. `write` converts the value to JSON, and is None if the value
    is JSON already. `name` is the JSON key, if that differs from the attribute's name. With `sparse`, an
    empty value is omitted from the JSON.
    """

    read: Callable[[FieldReader, str], Any]
    write: Callable[[Any], Json] | None = None
    name: str = ""
    sparse: bool = False


def text(**rules: Any) -> Codec:
    """Return the codec for a string. `rules` are the options of `FieldReader.text`."""
    return Codec(partial(FieldReader.text, **rules))


def identifier(**rules: Any) -> Codec:
    """Return the codec for an id of visible ASCII. `rules` are the options of `FieldReader.identifier`."""
    return Codec(partial(FieldReader.identifier, **rules))


def integer(**rules: Any) -> Codec:
    """Return the codec for an integer within the limits `low` and `high`."""
    return Codec(partial(FieldReader.integer, **rules))


def integers(**rules: Any) -> Codec:
    """Return the codec for a list of integers. `rules` are the options of `FieldReader.integers`."""
    return Codec(partial(FieldReader.integers, **rules), list)


def texts(**rules: Any) -> Codec:
    """Return the codec for a list of strings. `rules` are the options of `FieldReader.texts`."""
    return Codec(partial(FieldReader.texts, **rules), list)


def hexadecimal(size: int) -> Codec:
    """Return the codec for exactly `size` bytes in hex."""
    return Codec(partial(FieldReader.hex, size=size), bytes.hex)


def data(**rules: Any) -> Codec:
    """Return the codec for bytes of variable length in hex, within the limits `low` and `high`."""
    return Codec(partial(FieldReader.data, **rules), bytes.hex)


def list_of(record_type: type[Record], limit: int) -> Codec:
    """Return the codec for a list of at most `limit` records of the type `record_type`."""
    return Codec(
        lambda fields, name: tuple(map(record_type.from_fields, fields.objects(name, max_length=limit))),
        lambda values: [each.to_json() for each in values],
    )


def nested(record_type: type[Record], *, name: str = "", sparse: bool = False) -> Codec:
    """Return the codec for an optional nested record. None is written as null, or omitted with `sparse`."""

    def read(fields: FieldReader, name: str) -> Any:
        value = fields.take(name)
        # Only null means None. Accepting {} or "" would allow a second encoding of the same object (R8).
        return None if value is None else record_type.from_json(value, fields.path(name))

    return Codec(read, lambda value: None if value is None else value.to_json(), name, sparse)


Id = Annotated[str, identifier()]
Hash = Annotated[bytes, hexadecimal(32)]
# A 32-byte hash that stays a hex string.
HexHash = Annotated[str, Codec(lambda fields, name: fields.hex(name, 32).hex())]
# A 32-byte hash, or empty for none.
OptionalHash = Annotated[bytes, Codec(partial(FieldReader.optional_hex, size=32), bytes.hex)]
Signature = Annotated[bytes, hexadecimal(64)]
Positive = Annotated[int, integer(low=1)]
# A time in Unix milliseconds.
Time = Annotated[int, integer()]


class Record:
    """The base class of frozen dataclasses whose annotations define their JSON format.

    * `NAME` is the start of the field paths in error messages.
    * `VERSION` is the value of the field "v", or 0 for a part of another object, which has no such field.
    * `MAX_BYTES` is the maximum size of the canonical encoding.
    * `MAX_LOADED` is the number of attachments of this type that a loader keeps in memory.
    * `ALLOW_DEFAULTS` allows omitting fields that have a default, for input that people write.
    * `IGNORE_UNKNOWN_FIELDS` ignores unknown fields, for objects that are not signed.
    """

    NAME: ClassVar[str] = ""
    VERSION: ClassVar[int] = 0
    MAX_BYTES: ClassVar[int] = 1 << 20
    MAX_LOADED: ClassVar[int] = 32
    ALLOW_DEFAULTS: ClassVar[bool] = False
    IGNORE_UNKNOWN_FIELDS: ClassVar[bool] = False

    def to_json(self) -> dict[str, Json]:
        result: dict[str, Json] = {"v": self.VERSION} if self.VERSION else {}
        for attribute, name, codec in self._codecs():
            value = getattr(self, attribute)
            if value or not codec.sparse:
                result[name] = codec.write(value) if codec.write else value
        return result

    def encode(self) -> bytes:
        """Return the record as canonical JSON."""
        return canonical_bytes(self.to_json())

    @classmethod
    def from_fields(cls, fields: FieldReader) -> Self:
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
        if not cls.IGNORE_UNKNOWN_FIELDS:
            fields.end()
        record = cls(**values)
        record.check(fields)
        return record

    @classmethod
    def from_json(cls, value: Json, path: str = "") -> Self:
        """Build and validate a record from parsed JSON. Raises `WireError`.

        Signatures are not verified unless the subclass says so.
        """
        return cls.from_fields(FieldReader(value, path or cls.NAME))

    @classmethod
    def from_text(cls, text: str) -> Self:
        """Parse a record from JSON that need not be canonical. Raises `CanonicalError` or `WireError`."""
        return cls.from_json(parse_json(text.encode()))

    @classmethod
    def parse(cls, data: bytes) -> Self:
        """Parse a record from canonical JSON. Raises `CanonicalError` or `WireError`.

        Results are cached, because the same documents are parsed many times during a request. Callers must
        therefore never modify the result.
        """
        if len(data) > _MAX_CACHED_BYTES:
            return cls._parse_uncached(data)
        return cls._parse_cached(data)

    @classmethod
    @lru_cache(maxsize=256)
    def _parse_cached(cls, data: bytes) -> Self:
        return cls._parse_uncached(data)

    @classmethod
    def _parse_uncached(cls, data: bytes) -> Self:
        return cls.from_json(parse_canonical(data, max_bytes=cls.MAX_BYTES))

    @classmethod
    @cache
    def _codecs(cls) -> tuple[tuple[str, str, Codec], ...]:
        """Return the attribute name, the JSON key and the codec of each field."""
        hints = get_type_hints(cls, include_extras=True)
        codecs = [(each.name, _codec_for(hints[each.name])) for each in members(cls)]  # type: ignore[arg-type]
        return tuple((attribute, codec.name or attribute, codec) for attribute, codec in codecs)

    @classmethod
    @cache
    def _readers(cls) -> tuple[tuple[str, str, Codec, bool], ...]:
        """Return the entries of `Record._codecs`, each with a flag for whether the field is optional."""
        return tuple(
            (attribute, name, codec, codec.sparse or (cls.ALLOW_DEFAULTS and hasattr(cls, attribute)))
            for attribute, name, codec in cls._codecs()
        )

    def check(self, fields: FieldReader) -> None:
        """Validate the rules that involve several fields. Subclasses override this and raise `WireError`.

        `fields` supplies the paths for error messages.
        """


def _codec_for(hint: Any) -> Codec:
    """Return the codec that a field's type annotation implies."""
    if get_origin(hint) is Annotated:
        codec: Codec = get_args(hint)[1]
        return codec
    if get_origin(hint) is UnionType:
        return nested(get_args(hint)[0])
    if hint is bool:
        return Codec(FieldReader.boolean)
    return Codec(
        lambda fields, name: hint.from_json(fields.take(name), fields.path(name)),
        lambda value: value.to_json(),
    )
