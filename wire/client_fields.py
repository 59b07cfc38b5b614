"""A field reader for JSON objects from API clients, in which null counts as absent."""

from collections.abc import Mapping

from wire.canonical_json import Json
from wire.fields import FieldReader, WireError


class MissingField(WireError):
    """A required field is absent. The API reports this with a separate error code."""

    def __init__(self, field: str) -> None:
        super().__init__(field, "is required")


class ClientFields(FieldReader):
    """A reader for an object in the body of an API request."""

    def __init__(self, value: Json, path: str) -> None:
        is_object = isinstance(value, Mapping)
        super().__init__(
            {name: item for name, item in value.items() if item is not None} if is_object else value, path
        )

    def take(self, name: str) -> Json:
        if not self.has(name):
            raise MissingField(self.path(name))
        return super().take(name)
