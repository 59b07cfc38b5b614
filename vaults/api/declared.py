"""Request bodies that are parsed by their JSON schema, from which the OpenAPI document is built too.

The schema decides which fields exist, their types, which are required, and whether unknown fields are
refused. The services check ranges and formats, because the web console calls them too.
"""

from collections.abc import Callable, Iterator
from typing import Any

from vaults.api.body import RequestBody
from vaults.api.operations import Schema, ref
from vaults.errors import as_api_errors
from wire.codec.client_fields import ClientFields

# An optional field of any other type is None if it is absent.
_ABSENT = {"string": "", "boolean": False}


class Component(dict[str, Any]):
    """A reference to a schema that has a name in the OpenAPI document."""

    def __init__(self, name: str, schema: Schema) -> None:
        super().__init__(ref(name))
        self.name, self.schema = name, schema


class Parsed(dict[str, Any]):
    """The schema of a field with a parser of its own, which gets the object's reader and the field's name."""

    def __init__(self, schema: Schema, parse: Callable[[Any, str], Any]) -> None:
        super().__init__(schema)
        self.schema, self.parse = schema, parse


def find_components(schema: Any) -> Iterator[Component]:
    """Yield the named schemas that a schema refers to, directly or not."""
    if isinstance(schema, Component):
        yield schema
    if isinstance(schema, Component | Parsed):
        yield from find_components(schema.schema)
    elif isinstance(schema, dict | list):
        for part in schema.values() if isinstance(schema, dict) else schema:
            yield from find_components(part)


class Body:
    """The declared fields of a JSON object. Every method raises ServiceError 2003 or 2006.

    A field is parsed when it is first used, so a view decides which error comes first, and Cobo's clients
    may send anything in a field that does not apply. A nested object is a `Body` too.
    """

    def __init__(self, reader: RequestBody | ClientFields, schema: Schema) -> None:
        self._schema = schema.schema if isinstance(schema, Component) else schema
        self.reader: Any = reader
        self._values: dict[str, Any] = {}

    def __getitem__(self, name: str) -> Any:
        if name not in self._values:
            with as_api_errors():
                self._values[name] = self._parse(name, self._schema["properties"][name])
        return self._values[name]

    def get(self, name: str) -> Any:
        """Return a field, or None if it is absent."""
        return self[name] if name in self._values or self.reader.has(name) else None

    def read_all(self) -> dict[str, Any]:
        """Return all fields, and refuse those that a `ClientFields` reader has left."""
        values = {name: self[name] for name in self._schema["properties"]}
        if isinstance(self.reader, ClientFields):
            with as_api_errors():
                self.reader.end()
        return values

    def _parse(self, name: str, schema: Schema) -> Any:
        reader, is_required = self.reader, name in self._schema["required"]
        if not is_required:
            schema = schema["anyOf"][0]
            if not reader.has(name):
                return _ABSENT.get(schema.get("type", ""))
        match schema:
            case Parsed():
                return schema.parse(reader, name)
            case {"type": "string"}:
                return reader.text(name, empty=not is_required)
            case {"type": "integer"}:
                return reader.integer(name)
            case {"type": "boolean"}:
                return reader.boolean(name)
            case {"type": "array", "items": {"type": "string"}, "maxItems": limit}:
                return reader.strings(name, max_length=limit)
            case {"type": "array", "items": items, "maxItems": limit}:
                return [Body(each, items) for each in reader.objects(name, max_length=limit)]
            case {"type": "object", "required": _}:
                return Body(reader.object(name), schema)
            case {"type": "object"}:
                return reader.object(name).fields()
        raise TypeError(f"The field {name} needs a parser of its own.")
