"""What a view says about each of its methods; config.views.openapi makes the OpenAPI document of it.

Answers are described exactly: every field, and no others. Tests hold each answer that they get against the
document, and each query parameter that a view reads, so that neither can drift.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, TypeVar

Schema = dict[str, Any]
F = TypeVar("F", bound=Callable[..., Any])


@dataclass(frozen=True)
class Parameter:
    """A query parameter."""

    name: str
    schema: Schema
    description: str
    required: bool = False


@dataclass(frozen=True)
class Operation:
    """What a method of a path is for; decorates what answers it.

    scope: what the caller's key must have, None for any key; body: of the JSON object that is sent, None for
    no body; body_required: False where none need be sent; answer: of what comes back, {} for any JSON; names:
    whether query or body name objects, so that 404 can be the answer although the path names none; stream:
    server-sent events; waits: for what the call can wait (runtime.patience).
    """

    scope: str | None
    summary: str
    tag: str = "Other"
    query: tuple[Parameter, ...] = ()
    body: Schema | None = None
    body_required: bool = True
    answer: Schema | None = None
    description: str = ""
    names: bool = False
    stream: bool = False
    waits: str = ""

    def __call__(self, method: F) -> F:
        method.operation = self  # type: ignore[attr-defined]
        return method


class Described:
    """A view that answers a call where its method for that has an Operation."""

    operations: ClassVar[dict[str, Operation]] = {}

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        described = {name: getattr(method, "operation", None) for name, method in vars(cls).items()}
        cls.operations = {
            name.removeprefix("answer_").upper(): operation
            for name, operation in described.items()
            if isinstance(operation, Operation)
        }


# Schemas in few words.

TEXT: Schema = {"type": "string"}
BOOLEAN: Schema = {"type": "boolean"}
COUNT: Schema = {"type": "integer", "minimum": 0}
TIME: Schema = {"type": "integer", "description": "Unix milliseconds"}
UUID: Schema = {"type": "string", "format": "uuid"}
HASH: Schema = {"type": "string", "pattern": "^[0-9a-f]{64}$"}
NODE_ID: Schema = {"type": "string", "maxLength": 64}
DOCUMENT: Schema = {"type": "object", "description": "A signed document of the nodes' protocol"}


def ref(name: str) -> Schema:
    """A schema among the components."""
    return {"$ref": f"#/components/schemas/{name}"}


def array(items: Schema, **limits: int) -> Schema:
    return {"type": "array", "items": items, **limits}


def choice(*values: str) -> Schema:
    return {"type": "string", "enum": list(values)}


def nullable(schema: Schema) -> Schema:
    """The schema, or null."""
    return {"anyOf": [schema, {"type": "null"}]}


def answer_object(fields: Mapping[str, Schema], optional: Mapping[str, Schema] | None = None) -> Schema:
    """An object that has all of `fields`, may have those of `optional`, and has no others."""
    return {
        "type": "object",
        "properties": {**fields, **(optional or {})},
        "required": list(fields),
        "additionalProperties": False,
    }


def body_object(fields: Mapping[str, Schema], optional: Mapping[str, Schema] | None = None) -> Schema:
    """An object that must have `fields`; what it has beside these and `optional` is ignored (docs/api.md)."""
    return {
        "type": "object",
        "properties": {**fields, **{name: nullable(schema) for name, schema in (optional or {}).items()}},
        "required": list(fields),
    }


def part_object(fields: Mapping[str, Schema], optional: Mapping[str, Schema] | None = None) -> Schema:
    """An object inside the body of a native call: it may have no others."""
    return {**body_object(fields, optional), "additionalProperties": False}


def page_of(name: str, *, total: bool) -> Schema:
    """One page of a list (vaults.api.pagination)."""
    cursors = {"before": TEXT, "after": TEXT}
    pagination = answer_object({**cursors, "total_count": COUNT} if total else cursors)
    return answer_object({"data": array(ref(name)), "pagination": pagination})
