"""Reading a request's JSON object: each field typed, an error names its path.

Fields that nobody reads are ignored, because SDKs may send what we do not know; they are never applied (A11).
Not so inside the objects of native calls: there a misspelt field would change what is asked for.
"""

from typing import Any, TypeVar

from vaults.errors import ErrorCode, ServiceError, as_api_errors, invalid, missing
from wire.canonical import MAX_SAFE_INTEGER, Json
from wire.fields import Fields
from wire.given import GivenFields
from wire.record import Record

R = TypeVar("R", bound=Record)


class Body(Fields):
    """A JSON object; `path` is "" for the whole body. null counts as absent, unless `is_null` is asked.

    All methods raise ServiceError 2003 or 2006.
    """

    error = staticmethod(invalid)

    def __init__(self, value: Any, path: str = "") -> None:
        if not isinstance(value, dict):
            raise ServiceError(ErrorCode.INVALID, f"{path or 'the body'}: must be a JSON object", path)
        super().__init__(value, path)

    def has(self, name: str) -> bool:
        return self._left.get(name) is not None

    def is_null(self, name: str) -> bool:
        """Whether the field was sent and is null, for the few fields where that means something."""
        return name in self._left and not self.has(name)

    def take(self, name: str) -> Any:
        if not self.has(name):
            raise missing(self.path(name))
        return self._left[name]

    def text(self, name: str, **rules: Any) -> str:
        """A required text."""
        if self._left.get(name) == "" and not rules.get("empty"):
            raise missing(self.path(name))
        return super().text(name, **{"max_length": MAX_SAFE_INTEGER, **rules})

    def optional_text(self, name: str) -> str:
        """A text, "" where absent."""
        return self.text(name, empty=True) if self.has(name) else ""

    def integer(self, name: str, **rules: Any) -> int:
        """A required integer: neither "2" nor 2.0 nor true."""
        return super().integer(name, **{"low": -MAX_SAFE_INTEGER, **rules})

    def optional_integer(self, name: str) -> int | None:
        return self.integer(name) if self.has(name) else None

    def boolean(self, name: str) -> bool:
        """False where absent."""
        return self.has(name) and super().boolean(name)

    def strings(self, name: str, *, max_length: int) -> list[str] | None:
        """A list of texts, None where absent; empty and repeated ones are for its reader to judge."""
        if not self.has(name):
            return None
        entries = self.list(name, max_length=max_length)
        if not all(isinstance(entry, str) and "\x00" not in entry for entry in entries):
            raise invalid(self.path(name), "must be texts without U+0000")
        return [*entries]

    def child(self, name: str) -> "Body | None":
        """An object inside, None where absent."""
        return self.object(name) if self.has(name) else None

    def part(self, name: str, form: type[R]) -> R | None:
        """An object inside that has the form's fields and no others, None where absent."""
        return _read(form, self._left[name], self.path(name)) if self.has(name) else None

    def parts(self, name: str, form: type[R], *, max_length: int) -> tuple[R, ...]:
        """A list of such objects, empty where absent."""
        entries = self.list(name, max_length=max_length) if self.has(name) else ()
        path = self.path(name)
        return tuple(_read(form, entry, f"{path}[{i}]") for i, entry in enumerate(entries))

    def document(self, name: str) -> dict[str, Any] | None:
        """An object for a parser of its own, None where absent."""
        child = self.child(name)
        return None if child is None else child.fields()

    def fields(self) -> dict[str, Any]:
        """Everything that was sent."""
        return dict(self._left)


def _read(form: type[R], value: Json, path: str) -> R:
    with as_api_errors():
        return form.from_fields(GivenFields(value, path))
