"""Field-by-field validation of JSON objects.

Every field must be known, have the right type and be in range. Otherwise a `WireError` names the field.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Self

from wire.codec.canonical_json import MAX_SAFE_INTEGER, Json

# The pattern does not match pairs of digits, because a repeated group takes ten times as long.
_HEX = re.compile(r"[0-9a-f]*")
_VISIBLE = re.compile(r"[!-~]+")


class WireError(ValueError):
    """A JSON object is not in its only valid form. `field` is the path of the invalid field."""

    def __init__(self, field: str, message: str) -> None:
        super().__init__(f"{field}: {message}")
        self.field = field
        self.message = message


class FieldReader:
    """A reader that takes the fields of a JSON object one by one and validates them.

    `FieldReader.end` rejects any field that was not taken as unknown (R8).
    """

    # Builds the exception to raise from a field's path and a message. Subclasses may override it.
    error: Callable[[str, str], Exception] = WireError

    def __init__(self, value: Json, path: str) -> None:
        if not isinstance(value, (dict, Mapping)):  # dict comes first, because the Mapping check is slow.
            raise self.error(path, "must be an object")
        self._unread = dict(value)
        self._path = path

    def path(self, name: str) -> str:
        """Return the full path of a field, for error messages."""
        return f"{self._path}.{name}" if self._path else name

    def has(self, name: str) -> bool:
        """Return whether the field is present and not yet taken. Older software omits newer fields."""
        return name in self._unread

    def take(self, name: str) -> Json:
        """Remove a required field and return its value without validation."""
        try:
            return self._unread.pop(name)
        except KeyError:
            raise self.error(self.path(name), "is missing") from None

    def text(
        self, name: str, *, choices: Sequence[str] | None = None, max_length: int = 1024, empty: bool = False
    ) -> str:
        """Take a string of at most `max_length` characters, which may be "" only with `empty`."""
        value = self.take(name)
        if not isinstance(value, str):
            raise self.error(self.path(name), "must be text")
        if (not value and not empty) or len(value) > max_length:
            raise self.error(self.path(name), f"must have 1 to {max_length} characters")
        if "\x00" in value:  # PostgreSQL cannot store this character.
            raise self.error(self.path(name), "must not contain U+0000")
        if choices is not None and value not in choices:
            raise self.error(self.path(name), f"must be one of {', '.join(choices)}")
        return value

    def identifier(self, name: str, *, max_length: int = 64) -> str:
        """Take an id or a version.

        Only visible ASCII is allowed, because the value is displayed, logged and stored unchanged.
        """
        value = self.text(name, max_length=max_length)
        if not _VISIBLE.fullmatch(value):
            raise self.error(self.path(name), "must contain only visible ASCII characters")
        return value

    def integer(self, name: str, *, low: int = 0, high: int = MAX_SAFE_INTEGER) -> int:
        """Take an integer from `low` to `high`."""
        value = self.take(name)
        if isinstance(value, bool) or not isinstance(value, int):
            raise self.error(self.path(name), "must be an integer")
        if not low <= value <= high:
            limits = f"{low} or more" if high == MAX_SAFE_INTEGER else f"between {low} and {high}"
            raise self.error(self.path(name), f"must be {limits}")
        return value

    def hex(self, name: str, size: int) -> bytes:
        """Take a lower-case hex string of exactly `size` bytes."""
        value = self.take(name)
        if not isinstance(value, str) or len(value) != 2 * size or not _HEX.fullmatch(value):
            raise self.error(self.path(name), f"must be {2 * size} lower-case hex digits")
        return bytes.fromhex(value)

    def hex_list(self, name: str, size: int, *, max_length: int) -> tuple[bytes, ...]:
        """Take a list of lower-case hex strings of `size` bytes each."""
        entries, names = self._entries(name, max_length)
        return tuple(entries.hex(each, size) for each in names)

    def data(self, name: str, *, low: int = 0, high: int) -> bytes:
        """Take a lower-case hex string of `low` to `high` bytes."""
        value = self.take(name)
        if not isinstance(value, str) or len(value) > 2 * high or len(value) % 2 or not _HEX.fullmatch(value):
            raise self.error(self.path(name), f"must be at most {2 * high} lower-case hex digits")
        if len(value) < 2 * low:
            raise self.error(self.path(name), f"must be at least {2 * low} lower-case hex digits")
        return bytes.fromhex(value)

    def optional_hex(self, name: str, size: int) -> bytes:
        """Take a hex string of `size` bytes, or an empty string, for which b"" is returned."""
        if self._unread.get(name) == "":
            self.take(name)
            return b""
        return self.hex(name, size)

    def boolean(self, name: str) -> bool:
        value = self.take(name)
        if not isinstance(value, bool):
            raise self.error(self.path(name), "must be true or false")
        return value

    def object(self, name: str) -> Self:
        """Take a nested object, and return a reader on which the caller must call `FieldReader.end`."""
        return type(self)(self.take(name), self.path(name))

    def objects(self, name: str, *, max_length: int = 256) -> list[Self]:
        """Take a list of objects, and return readers on which the caller must call `FieldReader.end`."""
        entries, path = self.list(name, max_length=max_length), self.path(name)
        return [type(self)(entry, f"{path}[{position}]") for position, entry in enumerate(entries)]

    def list(self, name: str, *, max_length: int = 256) -> Sequence[Json]:
        """Take a list of at most `max_length` entries, without validating them."""
        value = self.take(name)
        if not isinstance(value, list):
            raise self.error(self.path(name), "must be a list")
        if len(value) > max_length:
            raise self.error(self.path(name), f"must have at most {max_length} entries")
        return value

    def texts(
        self,
        name: str,
        *,
        choices: Sequence[str] | None = None,
        max_length: int = 256,
        repeated: bool = False,
    ) -> tuple[str, ...]:
        """Take a list of non-empty strings. Duplicates are rejected unless `repeated` is set."""
        values = self.list(name, max_length=max_length)
        for position, value in enumerate(values):
            if not isinstance(value, str) or not value or (choices is not None and value not in choices):
                expected = f"one of {', '.join(choices)}" if choices else "text"
                raise self.error(f"{self.path(name)}[{position}]", f"must be {expected}")
        if not repeated and len(set(values)) != len(values):
            raise self.error(self.path(name), "contains a duplicate entry")
        return tuple(values)

    def integers(self, name: str, *, low: int = 0, high: int, max_length: int) -> tuple[int, ...]:
        """Take a list of integers from `low` to `high`."""
        entries, names = self._entries(name, max_length)
        return tuple(entries.integer(each, low=low, high=high) for each in names)

    def _entries(self, name: str, max_length: int) -> tuple[FieldReader, tuple[str, ...]]:
        """Take a list, and return a reader with the fields name[0], name[1], ... and these names."""
        values = self.list(name, max_length=max_length)
        named = {f"{name}[{position}]": value for position, value in enumerate(values)}
        return FieldReader(named, self._path), tuple(named)

    def version(self, expected: int = 1) -> None:
        """Take the field "v", and check that it has the expected format version."""
        # The type is checked too. True equals 1 in Python, and would be a second encoding of the same object
        # (R8).
        value = self.take("v")
        if type(value) is not int or value != expected:
            raise self.error(
                self.path("v"), f"is an unknown version: this software supports version {expected}"
            )

    def end(self) -> None:
        """Raise an error if any field has not been taken."""
        if self._unread:
            raise self.error(self.path(min(self._unread)), "unknown field")
