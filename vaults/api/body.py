"""Typed access to the fields of a JSON request body. Each error names the path of the invalid field."""

from typing import Any

from vaults.errors import ErrorCode, ServiceError, invalid, missing
from wire.codec.canonical_json import MAX_SAFE_INTEGER
from wire.codec.client_fields import ClientFields
from wire.codec.fields import FieldReader
from wire.codec.record import Record


class RequestBody(FieldReader):
    """A JSON object in a request body. Its path is "" for the top-level object.

    A null counts as a missing field, except in `is_null`. All methods raise ServiceError 2003 or 2006.
    """

    error = staticmethod(invalid)

    def __init__(self, value: Any, path: str = "") -> None:
        if not isinstance(value, dict):
            raise ServiceError(ErrorCode.INVALID, f"{path or 'body'}: must be a JSON object", path)
        super().__init__(value, path)

    def has(self, name: str) -> bool:
        return self._unread.get(name) is not None

    def is_null(self, name: str) -> bool:
        """Return whether the field was sent as null, which for a few fields differs from omitting it."""
        return name in self._unread and not self.has(name)

    def take(self, name: str) -> Any:
        """Return the raw value of a required field."""
        if not self.has(name):
            raise missing(self.path(name))
        return self._unread[name]

    def text(self, name: str, **rules: Any) -> str:
        """Return a required string. An empty string counts as missing, unless `rules` allow it."""
        if self._unread.get(name) == "" and not rules.get("empty"):
            raise missing(self.path(name))
        return super().text(name, **{"max_length": MAX_SAFE_INTEGER, **rules})

    def optional_text(self, name: str) -> str:
        """Return a string, or "" if the field is missing."""
        return self.text(name, empty=True) if self.has(name) else ""

    def integer(self, name: str, **rules: Any) -> int:
        """Return a required integer. Values such as "2", 2.0 and true are rejected."""
        return super().integer(name, **{"low": -MAX_SAFE_INTEGER, **rules})

    def optional_integer(self, name: str) -> int | None:
        return self.integer(name) if self.has(name) else None

    def boolean(self, name: str) -> bool:
        """Return a boolean, or False if the field is missing."""
        return self.has(name) and super().boolean(name)

    def strings(self, name: str, *, max_length: int) -> list[str] | None:
        """Return a list of strings, or None if it is missing. Items may be empty or repeated."""
        if not self.has(name):
            return None
        entries = self.list(name, max_length=max_length)
        if not all(isinstance(entry, str) and "\x00" not in entry for entry in entries):
            raise invalid(self.path(name), "must be a list of strings that do not contain U+0000")
        return [*entries]

    def optional_object(self, name: str) -> RequestBody | None:
        """Return a nested object, or None if the field is missing."""
        return self.object(name) if self.has(name) else None

    def record[R: Record](self, name: str, record_type: type[R]) -> R:
        """Parse a nested object as `record_type`, rejecting unknown fields. Raises `WireError`."""
        return record_type.from_fields(ClientFields(self.take(name), self.path(name)))

    def records[R: Record](self, name: str, record_type: type[R], *, max_length: int) -> tuple[R, ...]:
        """Parse a list of nested objects like `record`."""
        entries, path = enumerate(self.list(name, max_length=max_length)), self.path(name)
        return tuple(record_type.from_fields(ClientFields(each, f"{path}[{i}]")) for i, each in entries)

    def as_client_fields(self) -> ClientFields:
        """Return the reader with which nodes parse bodies. It also refuses empty and negative values."""
        return ClientFields(self._unread, self._path)

    def fields(self) -> dict[str, Any]:
        """Return all fields that were sent, as a dict."""
        return dict(self._unread)
