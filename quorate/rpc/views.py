"""The JSON-RPC 2.0 endpoint, POST /rpc/VAULT/CHAIN."""

import json
import uuid
from typing import Any

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from foundation.runtime.thread_pool import run_in_thread
from quorate.rpc import methods, rpc_keys, waiting
from quorate.rpc.context import RpcContext
from quorate.rpc.errors import INVALID_REQUEST, RATE_LIMITED, RpcError, as_rpc_error
from wire.codec.canonical_json import CanonicalError, reject_duplicate_keys

_MAX_BATCH = 100
_MAX_IDEMPOTENCY_KEY = 255


@csrf_exempt
async def endpoint(request: HttpRequest, vault_id: uuid.UUID, chain_id: int) -> HttpResponse:
    """Authenticate the RPC key, and handle a single JSON-RPC request or a batch.

    Errors have status 200, because clients hide the text of any other status. The exceptions are 405, and 429
    for the rate limit.
    """
    if request.method != "POST":
        return HttpResponse(status=405, headers={"Allow": "POST"})
    try:
        token = rpc_keys.parse_basic_auth(request.headers.get("Authorization", ""))
        key = await run_in_thread(
            lambda: rpc_keys.authenticate_key(
                token, vault_id, "Use a URL of the form https://KEY:SECRET@host/rpc/VAULT/CHAIN."
            )
        )
        if seconds := await run_in_thread(lambda: rpc_keys.consume_rate_limit(key)):
            return HttpResponse(status=429, headers={"Retry-After": str(seconds)})
        context = RpcContext(key, chain_id, request.headers.get("Idempotency-Key", ""))
        if len(context.idempotency_key) > _MAX_IDEMPOTENCY_KEY:
            raise RpcError(
                INVALID_REQUEST, f"Idempotency-Key must have at most {_MAX_IDEMPOTENCY_KEY} characters."
            )
        if request.META.get("QUERY_STRING"):
            raise RpcError(INVALID_REQUEST, "The URL must have no query parameters. Remove them.")
        payload = _parse_body(request.body)
    except RpcError as error:
        return JsonResponse(_response_object(None, error=error.to_json()))
    deadline = waiting.wait_deadline()
    if isinstance(payload, list):
        return JsonResponse(
            [
                await _handle_request(context, batch_item, deadline, position)
                for position, batch_item in enumerate(payload)
            ],
            safe=False,
        )
    return JsonResponse(await _handle_request(context, payload, deadline))


def _parse_body(body: bytes) -> Any:
    """Parse a request body. `parse_json` would refuse quantities above 2^53, and texts that are not NFC."""
    try:
        payload = json.loads(body, object_pairs_hook=reject_duplicate_keys)
        # Python's parser accepts NaN and lone surrogates, which can be neither signed nor forwarded.
        json.dumps(payload, allow_nan=False, ensure_ascii=False).encode()
    except CanonicalError as error:
        raise RpcError(INVALID_REQUEST, f"The field {error.field!r} appears twice. Send it once.") from None
    except ValueError, RecursionError:
        raise RpcError(INVALID_REQUEST, "The request body is not valid JSON.") from None
    if isinstance(payload, list) and not 0 < len(payload) <= _MAX_BATCH:
        raise RpcError(INVALID_REQUEST, f"A batch must have 1 to {_MAX_BATCH} requests.")
    return payload


async def _handle_request(
    context: RpcContext, payload: Any, deadline: float, position: int = 0
) -> dict[str, Any]:
    """Run one JSON-RPC request, and return its response object with a result or an error.

    `position` is the request's index in a batch. Every request after the first is counted against the rate
    limit here.
    """
    id = payload.get("id") if isinstance(payload, dict) else None
    try:
        if position and (seconds := await run_in_thread(lambda: rpc_keys.consume_rate_limit(context.key))):
            raise RpcError(RATE_LIMITED, f"Too many requests. Try again in {seconds} s.")
        return _response_object(id, result=await _run_method(context, payload, deadline))
    except Exception as error:  # noqa: BLE001 - `as_rpc_error` logs it
        return _response_object(id, error=as_rpc_error(error).to_json())


async def _run_method(context: RpcContext, payload: Any, deadline: float) -> Any:
    fields = payload if isinstance(payload, dict) else {}
    method, parameters = fields.get("method"), fields.get("params")
    parameters = [] if parameters is None else parameters
    if not isinstance(method, str) or not isinstance(parameters, list):
        raise RpcError(INVALID_REQUEST, "A request must have a method name, and its params must be a list.")
    # Payments take the lock of their account.
    queue = (context.key.vault_id, context.chain_id) if method == "eth_sendTransaction" else None
    return await waiting.wait_for_result(
        lambda: methods.dispatch(context, method, parameters), deadline, queue
    )


def _response_object(id: Any, **content: Any) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": id, **content}
