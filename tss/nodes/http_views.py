"""HTTP views of the node API. They are plain async views, so that a long poll holds no thread.

Authentication, writes and reads happen in a single hop to a thread. A waiting poll holds no database
connection.
"""

import logging
import time
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from http import HTTPStatus
from typing import Any

import msgspec
from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from foundation.runtime import long_poll, pubsub
from foundation.runtime.coalescer import Coalescer
from foundation.runtime.thread_pool import run_in_thread
from tss.nodes import handlers, sync_response
from tss.nodes.handlers import NodeRequest
from vaults.errors import ErrorCode, ServiceError
from wire.node_api import node_request_signature

logger = logging.getLogger(__name__)
type View = Callable[[HttpRequest], Coroutine[Any, Any, HttpResponse]]


def make_threaded_view(handler: Callable[[NodeRequest], dict[str, Any]]) -> View:
    """Return a view that runs `handler` in a thread and responds with its result as JSON."""
    return _make_view(lambda node_request: run_in_thread(lambda: handler(node_request)))


def _make_view(handler: Callable[[NodeRequest], Awaitable[dict[str, Any] | None]]) -> View:
    @csrf_exempt
    async def view(request: HttpRequest) -> HttpResponse:
        try:
            body = await handler(parse_node_request(request))
        except ServiceError as error:
            return build_error_response(error)
        if body is None:
            return HttpResponse(status=HTTPStatus.NO_CONTENT)
        # A response can have megabytes of Base64, for which Python's encoder takes eight times as long.
        return HttpResponse(msgspec.json.encode(body), content_type="application/json")

    return view


# Nodes are notified at the same time and so respond at the same time: their requests share a transaction.
_submit = Coalescer(handlers.handle_submissions)


async def _handle_items(request: NodeRequest) -> dict[str, Any] | None:
    response = await _submit(request)
    # The response has a body only for errors, because a body is sent separately and would wake the node
    # twice.
    return response if response["errors"] else None


# A node that listens to its event stream submits its decisions and messages here.
items = _make_view(_handle_items)


async def _handle_sync(request: NodeRequest) -> dict[str, Any]:
    # The subscription starts before the rows are read, so that no wake-up is missed.
    async with pubsub.subscribe(request.node_id) as subscription:
        stored = await run_in_thread(lambda: handlers.handle_sync(request))
        stored.response = await long_poll.run_long_poll(
            stored.response,
            lambda: sync_response.build_sync_response(stored.node, stored.cursor, again=True),
            caller=request.node_id,
            subscription=subscription,
            wait_ms=stored.wait_ms,
        )
    return {**stored.to_json(), "server_time": time.time_ns() // 1_000_000}


# A node submits its items and fetches its updates here, and long-polls for them if it sets `wait_ms`.
sync = _make_view(_handle_sync)


def parse_node_request(request: HttpRequest) -> NodeRequest:
    """Parse a node's HTTP request and its authentication headers, without verifying the signature.

    Raises ServiceError 2002 for a wrong method, 2022 for a bad header, or 2006 for an oversized body.
    """
    if request.method != "POST":
        raise ServiceError(ErrorCode.METHOD_UNSUPPORTED, "This endpoint supports only POST.")
    return build_node_request(request.path, request.headers, request.body)


def build_node_request(path: str, headers: Mapping[str, str], body: bytes) -> NodeRequest:
    """Build a `NodeRequest` from the parts of a POST request. Raises ServiceError 2022 or 2006."""
    node_id = headers.get(node_request_signature.NODE_HEADER, "")
    timestamp = headers.get(node_request_signature.TIME_HEADER, "")
    if not 0 < len(node_id) <= 64:
        raise _bad_header(node_request_signature.NODE_HEADER)
    # Sixteen digits fit into eight bytes, and keep `int()` cheap.
    if not (timestamp.isascii() and timestamp.isdecimal() and len(timestamp) <= 16):
        raise _bad_header(node_request_signature.TIME_HEADER)
    try:
        signature = bytes.fromhex(headers.get(node_request_signature.SIGNATURE_HEADER, ""))
    except ValueError:
        raise _bad_header(node_request_signature.SIGNATURE_HEADER) from None
    # config/asgi.py limits how much is read at all. This body is already in memory.
    if len(body) > settings.MAX_BODY_BYTES:
        raise ServiceError(
            ErrorCode.INVALID, f"The request body is larger than {settings.MAX_BODY_BYTES} bytes.", "body"
        )
    return NodeRequest(node_id, path, int(timestamp), signature, body)


def build_error_response(error: ServiceError) -> HttpResponse:
    """Return the HTTP response for a node request that is refused as a whole."""
    return JsonResponse(serialize_error(error), status=error.status)


def serialize_error(error: ServiceError) -> dict[str, Any]:
    """Log the error under a new error id, and return the JSON body that reports it."""
    error_id = uuid.uuid4().hex
    logger.info("node request refused: %s %s (%s)", int(error.code), error.message, error_id)
    body: dict[str, Any] = {
        "error_code": int(error.code),
        "error_message": error.message,
        "error_id": error_id,
    }
    if error.field:
        body["field"] = error.field
    return body


def _bad_header(name: str) -> ServiceError:
    return ServiceError(ErrorCode.HEADERS_MISSING, f"The header {name} is missing or malformed.", name)
