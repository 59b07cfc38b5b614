"""The JSON-RPC 2.0 endpoint, POST /rpc/VAULT/CHAIN."""

import json
import logging
import uuid
from typing import Any

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from quorate.rpc import methods, rpc_keys, submissions, waiting
from quorate.rpc.errors import INTERNAL, INVALID_REQUEST, TOO_MANY, RpcError
from quorate.rpc.submissions import Call
from quorate.runtime.thread_pool import in_thread

logger = logging.getLogger("quorate.rpc")

_MAX_BATCH = 100
_MAX_MARKER = 255


@csrf_exempt
async def endpoint(request: HttpRequest, vault_id: uuid.UUID, chain_id: int) -> HttpResponse:
    """Authenticate the RPC key, and handle a single JSON-RPC request or a batch.

    Errors have status 200, because clients hide the text of any other status. The exceptions are 405, and 429
    for the rate limit.
    """
    if request.method != "POST":
        return HttpResponse(status=405, headers={"Allow": "POST"})
    try:
        token = rpc_keys.basic(request.headers.get("Authorization", ""))
        key = await in_thread(
            lambda: rpc_keys.key_of(token, vault_id, "https://KEY:SECRET@host/rpc/VAULT/CHAIN")
        )
        if seconds := await in_thread(lambda: rpc_keys.seconds_to_wait(key)):
            return HttpResponse(status=429, headers={"Retry-After": str(seconds)})
        context = Call(key, chain_id, request.headers.get("Idempotency-Key", "")[:_MAX_MARKER])
        payload = _read(request.body)
    except RpcError as error:
        return JsonResponse(_answer(None, error=error.to_json()))
    deadline = waiting.end()
    if isinstance(payload, list):
        return JsonResponse(
            [await _carry_out(context, each, deadline, position) for position, each in enumerate(payload)],
            safe=False,
        )
    return JsonResponse(await _carry_out(context, payload, deadline))


def _read(body: bytes) -> Any:
    try:
        payload = json.loads(body)
    except (ValueError, RecursionError):
        raise RpcError(INVALID_REQUEST, "the body is no JSON") from None
    if isinstance(payload, list) and not 0 < len(payload) <= _MAX_BATCH:
        raise RpcError(INVALID_REQUEST, f"a batch has 1 to {_MAX_BATCH} calls")
    return payload


async def _carry_out(context: Call, payload: Any, deadline: float, position: int = 0) -> dict[str, Any]:
    """Run one JSON-RPC request, and return its response object with a result or an error.

    `position` is the request's index in a batch. Every request after the first is counted against the rate
    limit here.
    """
    id = payload.get("id") if isinstance(payload, dict) else None
    try:
        if position and (seconds := await in_thread(lambda: rpc_keys.seconds_to_wait(context.key))):
            raise RpcError(TOO_MANY, f"Too many calls: wait {seconds} s.")
        return _answer(id, result=await _result(context, payload, deadline))
    except RpcError as error:
        return _answer(id, error=error.to_json())
    except Exception:
        error_id = uuid.uuid4().hex
        logger.exception("%s", error_id)
        return _answer(id, error=RpcError(INTERNAL, f"internal error {error_id}").to_json())


async def _result(context: Call, payload: Any, deadline: float) -> Any:
    fields = payload if isinstance(payload, dict) else {}
    method, parameters = fields.get("method"), fields.get("params")
    parameters = [] if parameters is None else parameters
    if not isinstance(method, str) or not isinstance(parameters, list):
        raise RpcError(INVALID_REQUEST, "a call has a method, and params in a list")
    return await waiting.answered(
        context.key, lambda: methods.answer(context, method, parameters), submissions.outcome, deadline
    )


def _answer(id: Any, **content: Any) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": id, **content}
