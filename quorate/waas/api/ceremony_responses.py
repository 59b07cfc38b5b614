"""The response to a request that starts a ceremony: JSON or server-sent events, as the Accept header asks.

Dynamic's clients have their own event parser. It expects one `event:` line, one `data:` line and an empty
line, with no other field after `data:`.
"""

import asyncio
import json
import weakref
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any
from uuid import UUID

from django.core.handlers.asgi import ASGIRequest
from django.http import JsonResponse, StreamingHttpResponse
from django.http.response import HttpResponseBase
from django.utils import timezone

from foundation.runtime import long_poll, pubsub
from foundation.runtime.thread_pool import run_in_thread
from quorate.waas.api.errors import error_body
from quorate.waas.errors import WalletError
from quorate.waas.models import Ceremony, CeremonyState, ShareSet
from quorate.waas.representation import serialize_completion, serialize_room
from quorate.waas.services.backups import activation_key
from quorate.waas.services.outcomes import RUNNING_STATES, ceremony_key, expire
from vaults.api.stream_limit import StreamSlot
from wire.wallets.wallet_order import WalletOperation

# Dynamic's clients wait 5 seconds for a JSON response by default.
_SIGNER_WAIT_S = 4.5
_PING_S = 10.0
# A lost notification delays the response by at most this many seconds.
_RECHECK_S = 1.0
_KEY_CREATING_OPERATIONS = (WalletOperation.CREATE, WalletOperation.IMPORT)
_DENIED = "operation_not_allowed"


async def respond(ceremony: Ceremony, request: ASGIRequest, check: Callable[[], object]) -> HttpResponseBase:
    """Wait until the wallet signer has joined the ceremony's room, and return the room's details.

    Raises `WalletError` if the signer refuses or does not join in time. `check` runs before each later event
    of a stream, and raises `WalletError` once the caller's token is no longer valid.
    """
    ceremony = await _wait_for_state_change(ceremony, CeremonyState.WAITING, _SIGNER_WAIT_S)
    if ceremony.state == CeremonyState.WAITING:
        message = "The wallet signer is not responding. Repeat the same request to get the same room."
        raise WalletError(422, "wallet_service_connection_error", message)
    if ceremony.state == CeremonyState.FAILED:
        raise _failure_error(ceremony)
    if "text/event-stream" not in request.headers.get("Accept", ""):
        return JsonResponse(serialize_room(ceremony))
    slot = StreamSlot(f"wallet-user:{ceremony.wallet.user_id}")
    response = StreamingHttpResponse(_stream_events(ceremony, check), content_type="text/event-stream")
    weakref.finalize(response, slot.release)
    # This header stops proxies such as nginx from buffering the events.
    response["X-Accel-Buffering"] = "no"
    return response


async def wait_for_end(ceremony: Ceremony) -> None:
    """Wait for an open ceremony to end, but no longer than a client waits for a response."""
    await _wait_for_state_change(ceremony, CeremonyState.OPEN, _SIGNER_WAIT_S)


async def wait_for_activation(share_set: ShareSet) -> None:
    """Wait for the wallet signer to confirm an activation, but no longer than a client waits."""
    is_seen = ShareSet.objects.filter(pk=share_set.pk, activation_token="").exists
    await _poll(activation_key(share_set.certificate_hash), is_seen, bool, _SIGNER_WAIT_S)


async def _stream_events(ceremony: Ceremony, check: Callable[[], object]) -> AsyncIterator[str]:
    """Yield the event for the open room, then keep-alive pings, and finally the outcome or an error."""
    yield _format_event(
        "keygen_complete" if ceremony.operation in _KEY_CREATING_OPERATIONS else "room_created",
        serialize_room(ceremony),
    )
    while ceremony.state in RUNNING_STATES:
        ceremony = await _wait_for_state_change(ceremony, CeremonyState.OPEN, _PING_S)
        try:
            await run_in_thread(check)
        except WalletError as error:
            yield _format_event("error", error_body(error))
            return
        if ceremony.state in RUNNING_STATES:
            yield ": ping\n\n"
    if ceremony.state == CeremonyState.SUCCEEDED:
        yield _format_event("ceremony_complete", await run_in_thread(partial(serialize_completion, ceremony)))
    else:
        yield _format_event("error", error_body(_failure_error(ceremony)))


def _format_event(name: str, data: Any) -> str:
    return f"event: {name}\ndata: {json.dumps(data, separators=(',', ':'))}\n\n"


def _failure_error(ceremony: Ceremony) -> WalletError:
    if ceremony.code == _DENIED:
        return WalletError(403, _DENIED, ceremony.detail)
    return WalletError(422, ceremony.code, ceremony.detail)


async def _wait_for_state_change(ceremony: Ceremony, state: str, seconds: float) -> Ceremony:
    """Wait until the ceremony leaves `state` or `seconds` have passed, and return the reloaded ceremony."""
    read = partial(_reload_ceremony, ceremony.pk)
    return await _poll(ceremony_key(ceremony), read, lambda found: found.state != state, seconds)


async def _poll[T](key: str, read: Callable[[], T], is_done: Callable[[T], bool], seconds: float) -> T:
    """Call `read` after each notification on `key`, until its result is done or `seconds` have passed."""
    deadline = asyncio.get_running_loop().time() + seconds
    # Subscribe before reading the row, so that no notification is missed in between.
    async with pubsub.subscribe(key) as subscription:
        first = await run_in_thread(read)
        return await long_poll.poll_until(
            is_done, first, read, subscription=subscription, deadline=deadline, recheck_s=_RECHECK_S
        )


def _reload_ceremony(ceremony_id: UUID) -> Ceremony:
    ceremonies = Ceremony.objects.select_related("wallet", "new_set", "share_set")
    ceremony = ceremonies.get(pk=ceremony_id)
    # A signature that is not overdue has nothing to expire, and saves three queries here.
    if ceremony.new_set is None and ceremony.expires_at > timezone.now():
        return ceremony
    expire(pk=ceremony_id)
    return ceremonies.get(pk=ceremony_id)
