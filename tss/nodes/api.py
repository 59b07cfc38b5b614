"""The HTTP edge of the node API: plain async views, so that a long poll holds no thread.

One thread hop authenticates, stores and reads; a poll that waits holds no thread and no database connection.
"""

import logging
import time
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from http import HTTPStatus
from typing import Any, TypeAlias

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from runtime import polling, wakeups
from runtime.combined import Combined
from runtime.threads import in_thread
from tss.nodes import calls, inbox
from tss.nodes.calls import Call
from vaults.errors import ErrorCode, ServiceError
from wire import node_request

logger = logging.getLogger(__name__)
View: TypeAlias = Callable[[HttpRequest], Coroutine[Any, Any, HttpResponse]]


def answering(work: Callable[[Call], dict[str, Any]]) -> View:
    """The view of a call that `work` answers at once, in a thread."""
    return _view(lambda call: in_thread(lambda: work(call)))


def _view(answer: Callable[[Call], Awaitable[dict[str, Any] | None]]) -> View:
    @csrf_exempt
    async def view(request: HttpRequest) -> HttpResponse:
        try:
            said = await answer(read_call(request))
        except ServiceError as error:
            return refusal(error)
        return HttpResponse(status=HTTPStatus.NO_CONTENT) if said is None else JsonResponse(said)

    return view


# Nodes are notified at the same time and so respond at the same time: their requests share a transaction.
_submit = Combined(calls.hand_in)


async def _items(call: Call) -> dict[str, Any] | None:
    answer = await _submit(call)
    # A body goes out by itself, and would wake the node a second time.
    return answer if answer["errors"] else None


# A node that listens to its stream hands in what it has to say.
items = _view(_items)


async def _sync(call: Call) -> dict[str, Any]:
    # Subscribed before the rows are read, so that no ring falls in between.
    async with wakeups.subscribe(call.node_id) as doorbell:
        stored = await in_thread(lambda: calls.sync(call))
        news = await polling.wait(
            stored.news,
            lambda: inbox.read(stored.node, stored.ask, again=True),
            caller=call.node_id,
            doorbell=doorbell,
            wait_ms=stored.wait_ms,
        )
    return {
        **news.answer(),
        "errors": stored.errors,
        "audit": stored.audit,
        "server_time": time.time_ns() // 1_000_000,
    }


# A node hands in what it has and takes what there is, waiting for it when it asks to.
sync = _view(_sync)


def read_call(request: HttpRequest) -> Call:
    """The call with its authentication headers. Raises ServiceError 2002, 2022 (names the header) or 2006."""
    if request.method != "POST":
        raise ServiceError(ErrorCode.METHOD_UNSUPPORTED, "only POST is supported here")
    return posted(request.path, request.headers, request.body)


def posted(path: str, headers: Mapping[str, str], body: bytes) -> Call:
    """As `read_call`."""
    node_id = headers.get(node_request.NODE_HEADER, "")
    moment = headers.get(node_request.TIME_HEADER, "")
    if not 0 < len(node_id) <= 64:
        raise _bad_header(node_request.NODE_HEADER)
    # Eight bytes hold it, and int() stays cheap.
    if not (moment.isascii() and moment.isdecimal() and len(moment) <= 16):
        raise _bad_header(node_request.TIME_HEADER)
    try:
        signature = bytes.fromhex(headers.get(node_request.SIGNATURE_HEADER, ""))
    except ValueError:
        raise _bad_header(node_request.SIGNATURE_HEADER) from None
    # config/asgi.py caps what is read at all; what arrives here is in memory.
    if len(body) > settings.MAX_BODY_BYTES:
        raise ServiceError(
            ErrorCode.INVALID, f"the body is larger than {settings.MAX_BODY_BYTES} bytes", "body"
        )
    return Call(node_id, path, int(moment), signature, body)


def refusal(error: ServiceError) -> HttpResponse:
    """The answer to a call that is refused as a whole."""
    return JsonResponse(refused(error), status=error.status)


def refused(error: ServiceError) -> dict[str, Any]:
    """What the answer says."""
    error_id = uuid.uuid4().hex
    logger.info("node call refused: %s %s (%s)", int(error.code), error.message, error_id)
    body: dict[str, Any] = {
        "error_code": int(error.code),
        "error_message": error.message,
        "error_id": error_id,
    }
    if error.field:
        body["field"] = error.field
    return body


def _bad_header(name: str) -> ServiceError:
    return ServiceError(ErrorCode.HEADERS_MISSING, f"{name} is missing or malformed", name)
