"""The ASGI application: it reads a request, authenticates it, and runs its handler in a separate thread."""

import asyncio
import json
import logging
from collections import Counter
from collections.abc import Callable, Mapping
from http import HTTPStatus
from threading import Lock
from typing import Annotated, Any

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from signers.errors import NodeError
from signers.threads import start_thread
from signers.vertex_api import (
    general_endpoints,
    key_endpoints,
    policy_endpoints,
    sign_endpoints,
    user_endpoints,
)
from signers.vertex_api.async_operations import AsyncOperations
from signers.vertex_api.endpoint import (
    AccessLevel,
    ResponseBody,
    VertexEndpoint,
    VertexRequest,
    endpoint_factory,
)
from signers.vertex_api.errors import ACCESS_DENIED, INTERNAL_PROBLEM, NOT_FOUND, VertexError, bad_params
from signers.vertex_api.openapi import build_document
from signers.vertex_api.params import NoParams, Text, VertexParams, integer
from signers.vertex_api.schemes import ECDSA, SCHEMES
from signers.vertex_api.service import VertexService
from signers.vertex_api.users import VertexCaller
from wire.codec.canonical_json import CanonicalError, parse_json

log = logging.getLogger("quorate.api")

# Each running request has a thread, and one user must not be able to take them all.
_MAX_RUNNING, _MAX_RUNNING_PER_USER = 500, 200
# The first limit fits a batch of the longest messages in hex. The second applies before authentication.
MAX_BODY_BYTES, _MAX_ANONYMOUS_BODY_BYTES = 24 << 20, 1 << 16
_RESPONSE_HEADERS = {"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff"}


class OperationParams(VertexParams):
    operation_id: Text
    wait_s: Annotated[int, integer(0, 60)] = 0


class VertexApp:
    """All endpoints of a node's API, with the limits on concurrent requests."""

    def __init__(self, service: VertexService) -> None:
        self._service = service
        self._operations = AsyncOperations()
        self._running = 0
        self._lock = Lock()
        self._running_by_user: Counter[str] = Counter()
        user_route, public_route = endpoint_factory(), endpoint_factory(access=AccessLevel.PUBLIC)
        self.endpoints = (
            *general_endpoints.endpoints(),
            user_route("GET", "operations/{operation_id}", self.get_operation, {"state": ""}),
            public_route("GET", "openapi.json", self.get_openapi_document),
            *(
                endpoint
                for scheme in SCHEMES
                for endpoint in (*key_endpoints.endpoints(scheme), *sign_endpoints.endpoints(scheme))
            ),
            *user_endpoints.endpoints(),
            *policy_endpoints.endpoints(),
        )

    def get_operation(self, request: VertexRequest, params: OperationParams) -> ResponseBody:
        """Return the state and result of a request that was sent with `Prefer: respond-async`."""
        return self._operations.poll(request.caller, params.operation_id, params.wait_s)

    def get_openapi_document(self, request: VertexRequest, params: NoParams) -> ResponseBody:
        """Return the OpenAPI document of this API."""
        return build_document(self.endpoints)

    def asgi_app(self) -> Starlette:
        routes = [self._route(endpoint) for endpoint in self.endpoints]
        handlers = {HTTPException: _not_found, Exception: _internal_error}
        app = Starlette(routes=routes, exception_handlers=handlers)
        app.router.redirect_slashes = False
        return app

    def _route(self, endpoint: VertexEndpoint) -> Route:
        async def view(request: Request) -> Response:
            try:
                return _http_response(await self._handle(endpoint, request))
            except VertexError as error:
                return _error_response(error)

        return Route(endpoint.path, view, methods=list(endpoint.methods))

    async def _handle(self, endpoint: VertexEndpoint, request: Request) -> ResponseBody:
        """Read the body, and process the request in a thread. Raises VertexError."""
        api_key = request.headers.get("authorization", "")
        body = await self._read_body(endpoint, request, api_key)
        wait = "respond-async" not in request.headers.get("prefer", "").lower()
        if self._running >= _MAX_RUNNING:
            raise VertexError(
                "executor_result", f"This node is already handling {_MAX_RUNNING} requests. Try again later."
            )
        self._running += 1
        try:
            return await self._run_in_thread(
                endpoint,
                lambda: self._dispatch(endpoint, _raw_params(endpoint, request, body), api_key, wait=wait),
            )
        finally:
            self._running -= 1

    async def _run_in_thread(self, endpoint: VertexEndpoint, function: Callable[[], Any]) -> ResponseBody:
        return await asyncio.wrap_future(start_thread(lambda: self._run_guarded(endpoint.path, function)))

    async def _read_body(self, endpoint: VertexEndpoint, request: Request, api_key: str) -> bytes:
        """Return the body. A large body is read only after authentication. Raises VertexError."""
        body, limit = bytearray(), _MAX_ANONYMOUS_BODY_BYTES
        async for chunk in request.stream():
            body += chunk
            if len(body) > limit == _MAX_ANONYMOUS_BODY_BYTES and endpoint.access is not AccessLevel.PUBLIC:
                await self._run_in_thread(endpoint, lambda: self._authenticate(endpoint, api_key))
                limit = MAX_BODY_BYTES
            if len(body) > limit:
                raise bad_params("body", f"is larger than {limit} bytes")
        return bytes(body)

    def _dispatch(
        self, endpoint: VertexEndpoint, raw_params: Mapping[str, Any], api_key: str, *, wait: bool
    ) -> ResponseBody:
        """Authenticate, validate and run the handler. Raises VertexError or NodeError.

        Without `wait`, a user's handler runs in the background, and the response has only its operation id.
        """
        caller = self._authenticate(endpoint, api_key)
        params = endpoint.params.from_request(raw_params)
        request = VertexRequest(self._service, caller, endpoint.scheme or ECDSA)
        if wait or endpoint.access is not AccessLevel.USER:
            return self._call_handler(endpoint, request, params)

        def run() -> ResponseBody:
            return self._run_guarded(endpoint.path, lambda: self._call_handler(endpoint, request, params))

        return {"operation_id": self._operations.start(caller, run)}

    def _call_handler(
        self, endpoint: VertexEndpoint, request: VertexRequest, params: VertexParams
    ) -> ResponseBody:
        """Call the handler. Raises VertexError executor_result if the user has too many running requests."""
        user_id = request.caller.user_id
        with self._lock:
            if user_id and self._running_by_user[user_id] >= _MAX_RUNNING_PER_USER:
                message = f"You already have {_MAX_RUNNING_PER_USER} requests running. Try again later."
                raise VertexError("executor_result", message)
            self._running_by_user[user_id] += 1
        try:
            if endpoint.access is AccessLevel.ADMIN and endpoint.methods != ("GET",):
                is_revocation = endpoint.handler is user_endpoints.revoke_api_key
                with self._service.access.changing(is_revocation=is_revocation):
                    return endpoint.handler(request, params)
            return endpoint.handler(request, params)
        finally:
            with self._lock:
                self._running_by_user[user_id] -= 1

    def _run_guarded(self, path: str, function: Callable[[], ResponseBody]) -> ResponseBody:
        """Run a function, turn any error into a VertexError, and close this thread's database connection."""
        try:
            return function()
        except (VertexError, NodeError) as error:
            api_error = VertexError.from_error(error)
            if api_error.err_type == INTERNAL_PROBLEM:
                log.error("event=internal_problem path=%s detail=%s", path, api_error.message)
            raise api_error from None
        except Exception as error:
            log.exception("event=crash path=%s error=%s", path, type(error).__name__)
            raise VertexError(
                INTERNAL_PROBLEM, "An internal error occurred. See the node's log for details."
            ) from None
        finally:
            self._service.database.close()

    def _authenticate(self, endpoint: VertexEndpoint, api_key: str) -> VertexCaller:
        """Return the caller if the API key has the endpoint's access level. Raises VertexError."""
        if endpoint.access is AccessLevel.PUBLIC:
            return VertexCaller("")
        # Sodot's clients send the bare key, and other clients put "Bearer" before it.
        caller = self._service.users.authenticate(
            api_key.removeprefix("Bearer ").strip(), self._service.store.now()
        )
        if caller is None:
            raise VertexError(ACCESS_DENIED, "The AUTHORIZATION header does not contain a valid API key.")
        if endpoint.access is AccessLevel.ADMIN and not caller.is_admin:
            raise VertexError("you_have_to_be_admin", "This endpoint requires the admin API key.")
        if endpoint.access is AccessLevel.USER and caller.is_admin:
            raise VertexError(
                ACCESS_DENIED, "This endpoint requires a user's API key, not the admin API key."
            )
        return caller


def _raw_params(endpoint: VertexEndpoint, request: Request, data: bytes) -> dict[str, Any]:
    """Merge query, body and path, because clients differ in where they put a value. Raises VertexError."""
    try:
        body = parse_json(data, max_bytes=MAX_BODY_BYTES) if data.strip() else {}
    except CanonicalError as error:
        raise bad_params(error.field or "body", error.message) from None
    if not isinstance(body, dict):
        raise bad_params("body", "must be a JSON object")
    # A repeated parameter becomes a comma-separated list, which is refused where only one value is allowed.
    query = {name: ",".join(request.query_params.getlist(name)) for name in request.query_params}
    if endpoint.access is not AccessLevel.ADMIN:
        # Some clients add query parameters that only a gateway in front of the node reads.
        query = {name: value for name, value in query.items() if name in endpoint.params.accepted_names()}
    return {**query, **body, **request.path_params}


def _http_response(body: ResponseBody, status: int = 200) -> Response:
    if isinstance(body, str):
        return PlainTextResponse(body, status, _RESPONSE_HEADERS)
    return Response(json.dumps(body, separators=(",", ":")), status, _RESPONSE_HEADERS, "application/json")


def _error_response(error: VertexError) -> Response:
    return _http_response(error.to_json(), error.status)


async def _not_found(request: Request, error: Exception) -> Response:
    # Sodot's API has only five statuses, so an unsupported method gets 404 instead of 405.
    phrase = HTTPStatus(error.status_code).phrase if isinstance(error, HTTPException) else ""
    return _error_response(
        VertexError(NOT_FOUND, f"There is no {request.method} endpoint at this path ({phrase}).")
    )


async def _internal_error(request: Request, error: Exception) -> Response:
    return _error_response(
        VertexError(INTERNAL_PROBLEM, "An internal error occurred. See the node's log for details.")
    )
