"""JSON objects as API clients write them, in which null counts as absent."""

from collections.abc import Mapping

from wire.canonical import Json
from wire.fields import Fields, WireError


class MissingField(WireError):
    """A required field is absent. The API answers this with its own error code."""

    def __init__(self, field: str) -> None:
        super().__init__(field, "is required")


class GivenFields(Fields):
    """An object of an API request's body."""

    def __init__(self, value: Json, path: str) -> None:
        given = isinstance(value, Mapping)
        super().__init__(
            {name: each for name, each in value.items() if each is not None} if given else value, path
        )

    def take(self, name: str) -> Json:
        if not self.has(name):
            raise MissingField(self.path(name))
        return super().take(name)
