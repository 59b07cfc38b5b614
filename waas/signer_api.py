"""The long-poll endpoint for wallet signers, POST /node/v1/wallets. It works like `tss.nodes.api`."""

import time

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from runtime import polling, wakeups
from runtime.threads import in_thread
from tss.nodes.api import read_call, refusal
from vaults.errors import ServiceError
from waas import signer_calls
from waas.services.opening import signer_key


@csrf_exempt
async def sync(request: HttpRequest) -> HttpResponse:
    """Store a wallet signer's reports and return its new work, waiting for work if the signer asks to."""
    try:
        node_request = read_call(request)
        key = signer_key(node_request.node_id)
        # Subscribe before reading the rows, so that no notification is missed in between.
        async with wakeups.subscribe(key) as subscription:
            stored = await in_thread(lambda: signer_calls.take(node_request))
            work = await polling.wait(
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
