"""A field reader for JSON objects from API clients, in which null counts as absent."""

from collections.abc import Mapping

from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError

# The same limit as for the header Idempotency-Key, so that a client can use one value for both.
MAX_EXTERNAL_ID = 255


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


def read_external_id(fields: FieldReader, name: str = "external_id") -> str:
    """Take and validate `external_id` from a request body. Raises the error type of `fields`."""
    value = fields.text(name, max_length=MAX_EXTERNAL_ID)
    if not (value.isascii() and value.isprintable()):
        raise fields.error(fields.path(name), "must contain only printable ASCII characters")
    return value
