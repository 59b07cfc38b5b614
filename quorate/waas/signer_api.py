"""The endpoints for wallet signers, below /node/v1/wallets. They work like `tss.nodes.http_views`."""

import time
from collections.abc import Callable

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from foundation.runtime import long_poll, pubsub
from foundation.runtime.thread_pool import run_in_thread
from quorate.waas import signer_sync
from quorate.waas.services.start_ceremony import signer_key
from tss.nodes.handlers import NodeRequest
from tss.nodes.http_views import build_error_response, parse_node_request
from vaults.errors import ServiceError
from wire.codec.canonical_json import Json


@csrf_exempt
async def sync(request: HttpRequest) -> HttpResponse:
    """Store a wallet signer's reports and return its new work, waiting for work if the signer asks to."""
    try:
        node_request = parse_node_request(request)
        key = signer_key(node_request.node_id)
        # Subscribe before reading the rows, so that no notification is missed in between.
        async with pubsub.subscribe(key) as subscription:
            stored = await run_in_thread(lambda: signer_sync.store_reports(node_request))
            work = await long_poll.run_long_poll(
                await run_in_thread(stored.read_work),
                stored.read_work,
                caller=key,
                subscription=subscription,
                wait_ms=stored.wait_ms,
            )
    except ServiceError as error:
        return build_error_response(error)
    return JsonResponse(
        {
            "ceremonies": work.ceremonies,
            "activations": work.activations,
            "errors": stored.errors,
            "server_time": time.time_ns() // 1_000_000,
        }
    )


@csrf_exempt
async def states(request: HttpRequest) -> HttpResponse:
    """Store a wallet signer's records in the coordinator's copy."""
    return await _respond(request, signer_sync.store_wallets)


@csrf_exempt
async def copies(request: HttpRequest) -> HttpResponse:
    """Exchange the second copy of a wallet's backup files with a wallet signer."""
    return await _respond(request, signer_sync.exchange_copy)


async def _respond(request: HttpRequest, handler: Callable[[NodeRequest], dict[str, Json]]) -> HttpResponse:
    try:
        node_request = parse_node_request(request)
        return JsonResponse(await run_in_thread(lambda: handler(node_request)))
    except ServiceError as error:
        return build_error_response(error)
