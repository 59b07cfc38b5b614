"""The long-poll endpoint for wallet signers, POST /node/v1/wallets. It works like `tss.nodes.http_views`."""

import time

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from quorate.runtime import long_poll, pubsub
from quorate.runtime.thread_pool import in_thread
from quorate.waas import signer_sync
from quorate.waas.services.start_ceremony import signer_key
from tss.nodes.http_views import read_call, refusal
from vaults.errors import ServiceError


@csrf_exempt
async def sync(request: HttpRequest) -> HttpResponse:
    """Store a wallet signer's reports and return its new work, waiting for work if the signer asks to."""
    try:
        node_request = read_call(request)
        key = signer_key(node_request.node_id)
        # Subscribe before reading the rows, so that no notification is missed in between.
        async with pubsub.subscribe(key) as subscription:
            stored = await in_thread(lambda: signer_sync.take(node_request))
            work = await long_poll.wait(
                await in_thread(stored.read),
                stored.read,
                caller=key,
                doorbell=subscription,
                wait_ms=stored.wait_ms,
            )
    except ServiceError as error:
        return refusal(error)
    return JsonResponse(
        {
            "ceremonies": work.ceremonies,
            "activations": work.activations,
            "errors": stored.errors,
            "server_time": time.time_ns() // 1_000_000,
        }
    )
