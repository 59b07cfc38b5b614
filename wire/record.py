"""JSON objects whose fields are declared once: the same words read them and write them.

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

from wire.canonical import Json, canonical_bytes, parse_canonical
from wire.fields import Fields, WireError

# Whoever sends other texts all the time must not fill the memory with them.
_MAX_KEPT_BYTES = 1 << 14


@dataclass(frozen=True)
class Form:
    """How a value stands in JSON. read: takes the named field; write: gives its JSON, None where it is that.

    name: of the field, where that cannot be the member's; sparse: an empty member is left out.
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
    return Form(partial(Fields.hex, size=size), bytes.hex)


def data(**rules: Any) -> Form:
    """Hex of any length within the limits."""
    return Form(partial(Fields.data, **rules), bytes.hex)


def several(of: "type[Record]", limit: int) -> Form:
    return Form(
        lambda fields, name: tuple(map(of.from_fields, fields.objects(name, max_length=limit))),
        lambda values: [each.to_json() for each in values],
    )


def one(of: "type[Record]", *, name: str = "", sparse: bool = False) -> Form:
    """An object; else null, or with `sparse` no field."""

    def read(fields: Fields, name: str) -> Any:
        value = fields.take(name)
        # Not by truth value: {} or "" would be second texts of the same object (R8).
        return None if value is None else of.from_json(value, fields.path(name))

    return Form(read, lambda value: None if value is None else value.to_json(), name, sparse)


Id = Annotated[str, identifier()]
Hash = Annotated[bytes, hexadecimal(32)]
# The same, kept as it is written.
HexHash = Annotated[str, Form(lambda fields, name: fields.hex(name, 32).hex())]
# Empty for "none".
OptionalHash = Annotated[bytes, Form(partial(Fields.optional_hex, size=32), bytes.hex)]
Signature = Annotated[bytes, hexadecimal(64)]
Positive = Annotated[int, integer(low=1)]
# Unix milliseconds.
Time = Annotated[int, integer()]


class Record:
    """A frozen dataclass whose annotations say its JSON.

    NAME: where the path of an error begins; VERSION: its member "v", 0 for a part of another object;
    MAX_BYTES: of its canonical text; DEFAULTS: whether a member that has one may be left out, as people do;
    LOOSE: whether others are passed over, where nothing is signed.
    """

    NAME: ClassVar[str] = ""
    VERSION: ClassVar[int] = 0
    MAX_BYTES: ClassVar[int] = 1 << 20
    DEFAULTS: ClassVar[bool] = False
    LOOSE: ClassVar[bool] = False

    def to_json(self) -> dict[str, Json]:
        said: dict[str, Json] = {"v": self.VERSION} if self.VERSION else {}
        for member, name, form in self._forms():
            value = getattr(self, member)
            if value or not form.sparse:
                said[name] = form.write(value) if form.write else value
        return said

    def encode(self) -> bytes:
        return canonical_bytes(self.to_json())

    @classmethod
    def from_fields(cls, fields: Fields) -> Self:
        """Unknown fields and versions are refused (R8). Raises WireError that names the field."""
        if cls.VERSION:
            fields.version(cls.VERSION)
        read = {}
        for member, name, form, optional in cls._readers():
            if optional and not fields.has(name):
                continue
            read[member] = value = form.read(fields, name)
            if form.sparse and not value:
                # It would be a second text of the same object (R8).
                raise WireError(fields.path(name), "must not be empty")
        if not cls.LOOSE:
            fields.end()
        found = cls(**read)
        found.check(fields)
        return found

    @classmethod
    def from_json(cls, value: Json, path: str = "") -> Self:
        """Read a parsed object; signatures are not verified unless the class says so. Raises WireError."""
        return cls.from_fields(Fields(value, path or cls.NAME))

    @classmethod
    def parse(cls, data: bytes) -> Self:
        """Read a canonical text. Raises CanonicalError or WireError.

        What was read is kept for a while, for a request shows the same texts again and again: nobody may
        change it.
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
        """Each member, its name in JSON and its form."""
        hints = get_type_hints(cls, include_extras=True)
        forms = [(each.name, _form(hints[each.name])) for each in members(cls)]  # type: ignore[arg-type]
        return tuple((member, form.name or member, form) for member, form in forms)

    @classmethod
    @cache
    def _readers(cls) -> tuple[tuple[str, str, Form, bool], ...]:
        """The same, and whether it may be left out."""
        return tuple(
            (member, name, form, form.sparse or (cls.DEFAULTS and hasattr(cls, member)))
            for member, name, form in cls._forms()
        )

    def check(self, fields: Fields) -> None:
        """What one field alone does not show; fields: for their paths. Raises WireError."""


def _form(hint: Any) -> Form:
    if get_origin(hint) is Annotated:
        found: Form = get_args(hint)[1]
        return found
    if get_origin(hint) is UnionType:
        return one(get_args(hint)[0])
    if hint is bool:
        return Form(Fields.boolean)
    return Form(
        lambda fields, name: hint.from_json(fields.take(name), fields.path(name)),
        lambda value: value.to_json(),
    )
