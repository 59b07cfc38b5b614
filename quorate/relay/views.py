"""The relay's HTTP views. They are async, so that a party's long poll does not occupy a thread."""

import hmac
import logging
import uuid
from collections.abc import Callable, Coroutine
from functools import wraps
from typing import Any

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt

from foundation.app_settings import app_settings
from foundation.runtime import long_poll, pubsub, rate_limiter
from foundation.runtime.thread_pool import run_in_thread
from quorate.relay import services
from quorate.relay.errors import RelayError
from wire.codec.canonical_json import CanonicalError, Json, parse_json
from wire.codec.fields import FieldReader, WireError
from wire.wallets.room import RoomRequest

logger = logging.getLogger(__name__)

type JsonCoroutine = Coroutine[Any, Any, dict[str, Json]]


def _json_post_view(
    handler: Callable[..., JsonCoroutine],
) -> Callable[..., Coroutine[Any, Any, HttpResponse]]:
    """Wrap a handler as a POST view that returns JSON, and reports errors in the format of the node API."""

    @wraps(handler)
    async def view(request: HttpRequest, **ids: uuid.UUID) -> HttpResponse:
        try:
            if request.method != "POST":
                raise RelayError(405, "method_unsupported", "this endpoint supports only POST")
            return JsonResponse(await handler(request, **ids))
        except (CanonicalError, WireError) as error:
            failure = RelayError(400, "malformed", str(error))
        except RelayError as error:
            failure = error
        error_id = uuid.uuid4().hex
        logger.info("relay request refused: %s %s (%s)", failure.code, failure.message, error_id)
        body = {"error_code": failure.code, "error_message": failure.message, "error_id": error_id}
        return JsonResponse(body, status=failure.status)

    return csrf_exempt(view)


@_json_post_view
async def create_room(request: HttpRequest) -> dict[str, Json]:
    """Create a room. The request must carry the relay's token."""
    _check_relay_token(request)
    await _enforce_rate_limit("rooms", app_settings.ROOM_RATE)
    fields = FieldReader(_parse_body(request), "body")
    size = fields.integer("size", low=1)
    fields.end()
    room = await run_in_thread(lambda: services.create_room(size=size))
    return {"room_id": str(room.pk), "expires_at": int(room.expires_at.timestamp() * 1000)}


@_json_post_view
async def join_and_poll(request: HttpRequest, room_id: uuid.UUID) -> dict[str, Json]:
    """Join a party to a room, store its envelopes, and long-poll for the others' (`wire.wallets.room`)."""
    room_request = RoomRequest.parse_and_verify(str(room_id), _parse_body(request))
    key = services.room_key(room_id)
    await _enforce_rate_limit(f"{key}:{room_request.party}", app_settings.ROOM_CALL_RATE)
    # Subscribe before reading the rows, so that no notification is missed in between.
    async with pubsub.subscribe(key) as subscription:
        result = await long_poll.run_long_poll(
            await run_in_thread(lambda: services.join_and_submit(room_id=room_id, request=room_request)),
            lambda: services.read_messages(room_id=room_id, request=room_request),
            caller=f"{key}:{room_request.party}",
            subscription=subscription,
            wait_ms=room_request.wait_ms,
        )
    return result.response.to_json()


@_json_post_view
async def purpose(request: HttpRequest, room_id: uuid.UUID) -> dict[str, Json]:
    """Return a room's purpose, which a party checks before it joins. The room's id is enough to ask."""
    await _enforce_rate_limit(services.room_key(room_id), app_settings.ROOM_CALL_RATE)
    return {"purpose": await run_in_thread(lambda: services.get_room_purpose(room_id=room_id))}


async def health(request: HttpRequest) -> HttpResponse:
    """Return 200 as a liveness check."""
    return HttpResponse("ok\n", content_type="text/plain")


def _check_relay_token(request: HttpRequest) -> None:
    token = app_settings.RELAY_TOKEN
    authorization = request.headers.get("Authorization", "")
    if not token:
        raise RelayError(
            403,
            "rooms_not_offered",
            "this relay does not create rooms over HTTP, because RELAY_TOKEN is not set",
        )
    if not hmac.compare_digest(authorization.encode(), f"Bearer {token}".encode()):
        raise RelayError(401, "bad_token", "the relay token is missing or incorrect")


async def _enforce_rate_limit(name: str, per_second: int) -> None:
    seconds = await run_in_thread(
        lambda: rate_limiter.consume(name, per_second=per_second, burst=10 * per_second)
    )
    if seconds:
        raise RelayError(429, "too_many_calls", f"the relay's rate limit was exceeded; retry in {seconds} s")


def _parse_body(request: HttpRequest) -> Json:
    return parse_json(request.body, max_bytes=settings.MAX_BODY_BYTES)
