"""The OpenAPI 3.1 document at /v2/openapi.json, built from the URL patterns and each view's operations.

msgspec derives the response schemas from the views' return types. The request schemas are the declarations
by which the views parse their bodies (`vaults.api.declared`).
"""

import json
import re
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any

import msgspec
from django.core.handlers.asgi import ASGIRequest
from django.http import HttpResponse
from django.urls import URLPattern, URLResolver, get_resolver

import product
from foundation.runtime import prefer_wait
from vaults.api import etags
from vaults.api.async_view import AsyncApiView
from vaults.api.authentication import KEY_HEADER, NONCE_HEADER, SIGNATURE_HEADER
from vaults.api.base import SUCCESS_STATUS
from vaults.api.declared import find_components
from vaults.api.errors import SerializedResponse
from vaults.api.idempotency import IDEMPOTENCY_HEADER
from vaults.api.operations import TEXT, ApiOperation, QueryParameter, Schema, ref
from vaults.api.read_tokens import is_open_to_tokens
from vaults.errors import HTTP_STATUS as ERROR_STATUS
from vaults.errors import ErrorCode
from vaults.responses import Error
from vaults.scopes import list_including

_PREFIX = "v2/"
_PATH_PARAMETER = re.compile(r"<(?:\w+:)?(\w+)>")
_JSON = "application/json"
_SECURITY = {"ApiKey": KEY_HEADER, "Nonce": NONCE_HEADER, "Signature": SIGNATURE_HEADER}
_IDEMPOTENCY_KEY: Schema = {"type": "string", "minLength": 1, "maxLength": 255, "pattern": "^[ -~]+$"}
_INTRODUCTION = """Sign the exact bytes of every request with your API key:

`signature = sign(SHA-256(SHA-256(METHOD "|" path "|" nonce "|" query "|" body)))`

The coordinator signs every response under /v2, including errors and 304 responses:

`BIZ-RESP-SIGNATURE = hex(Ed25519(SHA-256(SHA-256(body "|" BIZ-TIMESTAMP))))`

Operations that list `ReadToken` also accept a read-only token: `Authorization: Bearer TOKEN`.

Native endpoints refuse unknown fields and query parameters.

Every authenticated GET endpoint except the event stream also supports HEAD. See
docs/reference/rest-api.md for details."""
_ERROR_MEANINGS = {
    ErrorCode.INTERNAL: "An internal error occurred.",
    ErrorCode.METHOD_UNSUPPORTED: "The endpoint does not support this HTTP method.",
    ErrorCode.MISSING: "A required field or the body is missing.",
    ErrorCode.INVALID: "A field or the body is invalid.",
    ErrorCode.NO_ENDPOINT: "No endpoint has this path.",
    ErrorCode.HEADERS_MISSING: "An authentication header is missing.",
    ErrorCode.BAD_SIGNATURE: "The signature is invalid, or the nonce is too far from the current time.",
    ErrorCode.KEY_UNKNOWN: "The key or token is unknown, no longer valid, or not allowed from this address.",
    ErrorCode.FORBIDDEN: "A scope, a role, the vault policy or a security rule forbids the request.",
    ErrorCode.TOO_MANY: "The key or token has exceeded its rate limit or has too many open event streams.",
    ErrorCode.NOT_FOUND: "The object does not exist, or belongs to another organisation.",
    ErrorCode.WRONG_STATE: "The object's state does not allow the action.",
    ErrorCode.DUPLICATE: "The name is already taken, or the object already exists.",
    ErrorCode.TOKEN_UNSUPPORTED: "The `token_id` names no asset of the vault.",
    ErrorCode.INSUFFICIENT_BALANCE: "The wallet's address cannot pay the amount and the fee.",
    ErrorCode.IDEMPOTENCY_MISMATCH: "The `Idempotency-Key` or `request_id` was used for a different request.",
    ErrorCode.INVALID_AMOUNT: "The amount is invalid.",
    ErrorCode.INSUFFICIENT_GAS: "The wallet's address has the amount, but cannot pay the fee.",
    ErrorCode.INVALID_RECIPIENT: "The recipient's address is invalid.",
    ErrorCode.CANNOT_CANCEL: "The transaction cannot be cancelled now.",
    ErrorCode.CANNOT_DROP: "The transaction cannot be dropped now.",
    ErrorCode.CANNOT_SPEED_UP: "The transaction cannot be sped up now.",
    ErrorCode.PROVIDER_UNAVAILABLE: "No RPC provider of the chain responded. Nothing was changed.",
}


class OpenApiView(AsyncApiView):
    """The OpenAPI document, which needs no API key."""

    public = True

    @ApiOperation(None, "Get this OpenAPI document", "About", response=dict[str, Any])
    async def get(self, request: ASGIRequest, **ids: str) -> HttpResponse:
        return etags.conditional_response(request, SerializedResponse(200, encoded_document()))


@cache
def encoded_document() -> bytes:
    """Return the document as JSON bytes."""
    return json.dumps(document(), ensure_ascii=False, separators=(",", ":")).encode()


def document() -> dict[str, Any]:
    """Build the document for all paths under /v2."""
    views = dict(_api_views())
    response_schemas, components = _derive_schemas(views.values())
    bodies = [operation.body for view in views.values() for operation in view.operations.values()]
    paths: dict[str, dict[str, Any]] = {}
    for path, view in sorted(views.items()):
        names = _PATH_PARAMETER.findall(path)
        paths[_PATH_PARAMETER.sub(r"{\1}", path)] = {
            **({"parameters": [_path_parameter(name) for name in names]} if names else {}),
            **{
                method.lower(): _operation(path, method, view, response_schemas)
                for method in sorted(view.operations)
            },
        }
    return {
        "openapi": "3.1.0",
        "info": {"title": "Quorate", "version": product.VERSION, "description": _INTRODUCTION},
        "servers": [{"url": "/"}],
        "paths": paths,
        "components": {
            "schemas": {
                **components,
                **dict(sorted({each.name: each.schema for each in find_components(bodies)}.items())),
            },
            "responses": {
                str(status): _error_response(status, codes) for status, codes in _error_codes().items()
            },
            "headers": _response_headers(),
            "securitySchemes": {
                **{key: {"type": "apiKey", "in": "header", "name": name} for key, name in _SECURITY.items()},
                "ReadToken": {"type": "http", "scheme": "bearer", "description": "A read-only token"},
            },
        },
    }


def _derive_schemas(views: Iterable[Any]) -> tuple[dict[Any, Schema], dict[str, Schema]]:
    """Return the schema of each response type, and the named components that those schemas refer to."""
    operations = (op for view in views for op in view.operations.values() if not op.stream)
    types = [Error, *(each for op in operations for each in (op.response, *op.other_responses) if each)]
    schemas, components = msgspec.json.schema_components(types, ref_template=ref("{name}")["$ref"])
    for component in components.values():
        # A response has no undeclared fields, which a TypedDict cannot express in Python 3.14.
        component["additionalProperties"] = False
    # msgspec makes components only of classes. A list with a title becomes a component too.
    components |= {schema["title"]: schema for schema in schemas if "title" in schema}
    references = (ref(schema["title"]) if "title" in schema else schema for schema in schemas)
    return dict(zip(types, references, strict=True)), components


def _api_views() -> Iterator[tuple[str, Any]]:
    """Yield the path and the view class of every route under /v2."""
    for path, entry in _url_patterns(get_resolver(), ""):
        view = getattr(entry.callback, "view_class", None) or getattr(entry.callback, "cls", None)
        if path.startswith(_PREFIX):
            if view is None:
                raise TypeError(f"{path}: only class-based views can be documented")
            yield f"/{path}", view


def _url_patterns(resolver: URLResolver, prefix: str) -> Iterator[tuple[str, URLPattern]]:
    for entry in resolver.url_patterns:
        path = prefix + str(entry.pattern)
        if isinstance(entry, URLResolver):
            yield from _url_patterns(entry, path)
        else:
            yield path, entry


def _operation(path: str, method: str, view: Any, response_schemas: dict[Any, Schema]) -> dict[str, Any]:
    """Return the OpenAPI operation object for one HTTP method of a path."""
    operation: ApiOperation = view.operations[method]
    scope, public = operation.scope, getattr(view, "public", False)
    status = SUCCESS_STATUS[method]
    parameters = [_query_parameter(parameter) for parameter in operation.query]
    result: dict[str, Any] = {
        "operationId": _operation_id(path, method),
        "summary": operation.summary,
        "tags": [operation.tag],
    }
    notes = [
        operation.description,
        _describe_scopes(operation),
        _authentication_note(scope, public),
    ]
    if description := " ".join(filter(None, notes)):
        result["description"] = description
    responses: dict[str, Any] = {str(status): _success_response(method, operation, response_schemas)}
    if method == "GET" and not operation.stream:
        parameters.append(_header("If-None-Match", "The ETag of a response that the client has cached"))
        responses["304"] = {
            "description": "The cached response is still valid",
            "headers": _header_refs("ETag"),
        }
    if operation.stream:
        parameters.append(_header("Last-Event-ID", "The sequence number of the last event received"))
    if operation.waits_until:
        parameters.append(
            _header(prefer_wait.HEADER, f"`wait=20`: wait up to 20 s, until {operation.waits_until}")
        )
    if method in ("POST", "PUT"):
        parameters.append(
            _header(
                IDEMPOTENCY_HEADER,
                "A unique value that makes retries safe, even with a new signature",
                _IDEMPOTENCY_KEY,
            )
        )
    if operation.body is not None:
        result["requestBody"] = {
            "required": operation.body_required,
            "content": {_JSON: {"schema": operation.body}},
        }
    if parameters:
        result["parameters"] = parameters
    for error in _error_statuses(path, method, operation, public=public):
        responses[str(error)] = {"$ref": f"#/components/responses/{error}"}
    if not operation.uses_provider:
        responses["503"]["description"] = "`error_code` 90001: The operator must finish a database restore."
    result["responses"] = responses
    result["security"] = [] if public else [{name: [] for name in _SECURITY}]
    if is_open_to_tokens(method, path.removeprefix("/")):
        result["security"].append({"ReadToken": []})
    return result


def _describe_scopes(operation: ApiOperation) -> str:
    own = [each for each in (operation.scope, operation.other_scope) if each]
    names = dict.fromkeys((*own, *(wider for each in own for wider in list_including(each))))
    note = " A key that is limited to vaults is refused." if operation.unlimited else ""
    return f"Scope: {' or '.join(f'`{each}`' for each in names)}.{note}" if names else ""


def _authentication_note(scope: str | None, public: bool) -> str:
    if public:
        return "No API key is required."
    return "" if scope else "Any API key may be used."


def _error_statuses(path: str, method: str, operation: ApiOperation, *, public: bool) -> Iterator[int]:
    """Yield the HTTP error statuses with which the operation can respond."""
    # Any path responds with 400 to an invalid Host header.
    yield 400
    if not public:
        yield 401
        yield 403
        if operation.references_objects or "<" in path:
            yield 404
        if method in ("POST", "PUT"):
            yield 422
        yield 429
    yield 500
    yield 503


def _success_response(method: str, operation: ApiOperation, schemas: dict[Any, Schema]) -> dict[str, Any]:
    if operation.stream:
        return {
            "description": "A stream of individually signed events (docs/reference/rest-api.md)",
            "content": {"text/event-stream": {"schema": {"type": "string"}}},
        }
    schema, *others = (schemas[each] for each in (operation.response, *operation.other_responses))
    return {
        "description": "Success",
        "headers": _header_refs(
            "BIZ-TIMESTAMP", "BIZ-RESP-SIGNATURE", *(["ETag"] if method == "GET" else [])
        ),
        "content": {_JSON: {"schema": {"anyOf": [schema, *others]} if others else schema}},
    }


def _error_codes() -> dict[int, list[ErrorCode]]:
    """Return the API's error codes, grouped by their HTTP status."""
    codes: dict[int, list[ErrorCode]] = {}
    for code, status in ERROR_STATUS.items():
        codes.setdefault(status, []).append(code)
    return codes


def _error_response(status: int, codes: list[ErrorCode]) -> dict[str, Any]:
    meanings = " ".join(f"`error_code` {int(code)}: {_ERROR_MEANINGS[code]}" for code in codes)
    headers = ["BIZ-TIMESTAMP", "BIZ-RESP-SIGNATURE", *(["Retry-After"] if status == 429 else [])]
    return {
        "description": meanings,
        "headers": _header_refs(*headers),
        "content": {_JSON: {"schema": ref("Error")}},
    }


def _response_headers() -> dict[str, Any]:
    descriptions = {
        "BIZ-TIMESTAMP": "Unix milliseconds",
        "BIZ-RESP-SIGNATURE": "The coordinator's Ed25519 signature of the response, in hex",
        "ETag": "Identifies this response, for If-None-Match",
        "Retry-After": "Seconds to wait",
    }
    return {name: {"description": text, "schema": {"type": "string"}} for name, text in descriptions.items()}


def _header_refs(*names: str) -> dict[str, Any]:
    return {name: {"$ref": f"#/components/headers/{name}"} for name in names}


def _header(name: str, description: str, schema: Schema = TEXT) -> dict[str, Any]:
    return {"name": name, "in": "header", "description": description, "schema": schema}


def _path_parameter(name: str) -> dict[str, Any]:
    schema = {"type": "string", "pattern": "^[0-9A-Za-z_-]{1,64}$"}
    return {"name": name, "in": "path", "required": True, "schema": schema}


def _query_parameter(parameter: QueryParameter) -> dict[str, Any]:
    return {
        "name": parameter.name,
        "in": "query",
        "required": parameter.required,
        "description": parameter.description,
        "schema": parameter.schema,
    }


def _operation_id(path: str, method: str) -> str:
    """Return the name that generated clients use, such as get_requests_tss_request_id_explain."""
    words = re.findall(r"\w+", _PATH_PARAMETER.sub(r"\1", path).removeprefix("/v2"))
    return "_".join([method.lower(), *words])
