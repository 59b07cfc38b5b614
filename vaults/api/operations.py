"""The `ApiOperation` decorator, which documents an API method, and helpers for the schemas of requests.

`config.views.openapi` builds the OpenAPI document from the operations. Tests validate every response and
every query parameter that a view reads against that document.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, ClassVar, get_type_hints

from msgspec.json import schema as schema_of

from vaults import responses

Schema = dict[str, Any]


@dataclass(frozen=True)
class QueryParameter:
    """A query parameter."""

    name: str
    schema: Schema
    description: str
    required: bool = False


@dataclass(frozen=True)
class ApiOperation:
    """Decorator that documents a view method and sets the scope that it requires.

    scope: the scope that the API key needs; None allows any key.
    other_scope: a scope that is enough instead. The view then requires the one that the call needs.
    unlimited: the operation concerns the whole organisation, so a key that is limited to vaults is refused.
    body: the schema of the JSON request body; None if there is no body.
    body_required: False if the body may be omitted.
    response: the type of the response body; by default the method's return annotation.
    other_responses: the types of the response body for other kinds of network.
    references_objects: the query or body contains ids, so 404 is possible even if the path has none.
    stream: the response is a stream of server-sent events.
    waits_until: the condition that a client can wait for with `Prefer: wait`.
    uses_provider: the operation responds with 503 while an RPC provider is down or its vault is Restored.
    """

    scope: str | None
    summary: str
    tag: str = "Other"
    query: tuple[QueryParameter, ...] = ()
    body: Schema | None = None
    body_required: bool = True
    response: Any = None
    description: str = ""
    references_objects: bool = False
    stream: bool = False
    waits_until: str = ""
    uses_provider: bool = False
    other_responses: tuple[Any, ...] = ()
    other_scope: str = ""
    unlimited: bool = False

    def __call__[F: Callable[..., Any]](self, method: F) -> F:
        response = self.response or get_type_hints(method, include_extras=True)["return"]
        method.operation = replace(self, response=response)  # type: ignore[attr-defined]
        return method


class OperationsMixin:
    """View mixin that collects `operations` by HTTP method. A method without `ApiOperation` is not served."""

    operations: ClassVar[dict[str, ApiOperation]] = {}

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        decorated = {name: getattr(method, "operation", None) for name, method in vars(cls).items()}
        cls.operations = {
            name.removeprefix("handle_").upper(): operation
            for name, operation in decorated.items()
            if isinstance(operation, ApiOperation)
        }


TEXT = schema_of(str)
BOOLEAN = schema_of(bool)
TIME = schema_of(responses.Timestamp)
UUID = schema_of(responses.Uuid)
HASH = schema_of(responses.Hash)
NODE_ID = schema_of(responses.NodeId)


def ref(name: str) -> Schema:
    """Return a reference to a schema in the document's components."""
    return {"$ref": f"#/components/schemas/{name}"}


def array(items: Schema, **limits: int) -> Schema:
    return {"type": "array", "items": items, **limits}


def choice(*values: str) -> Schema:
    """Return the schema of a string that must be one of `values`."""
    return {"type": "string", "enum": list(values)}


def nullable(schema: Schema) -> Schema:
    return {"anyOf": [schema, {"type": "null"}]}


def body_object(fields: Mapping[str, Schema], optional: Mapping[str, Schema] | None = None) -> Schema:
    """Return the schema of an object in one of Cobo's requests, in which unknown fields are ignored."""
    return {
        "type": "object",
        "properties": {**fields, **{name: nullable(schema) for name, schema in (optional or {}).items()}},
        "required": list(fields),
    }


def strict_object(fields: Mapping[str, Schema], optional: Mapping[str, Schema] | None = None) -> Schema:
    """Return the schema of an object in a native request, in which unknown fields are refused."""
    return {**body_object(fields, optional), "additionalProperties": False}
