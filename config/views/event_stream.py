"""GET /v2/events/stream: a live stream of an organisation's events, as server-sent events (SSE).

Each event is signed like a response (docs/reference/rest-api.md). A waiting stream holds neither a thread nor
a database connection.
"""

import asyncio
import json
import re
import time
import weakref
from collections.abc import AsyncIterator

from django.core.handlers.asgi import ASGIRequest
from django.http import StreamingHttpResponse
from django.http.response import HttpResponseBase

from foundation.app_settings import app_settings
from foundation.events import event_feed, subscriptions
from foundation.events.models import OutboxEvent
from foundation.runtime import pubsub, shutdown
from foundation.runtime.thread_pool import run_in_thread
from quorate.webhooks.representation import event_fields
from vaults import limits, signing_keys
from vaults.api import authentication, denial_audit, rate_limit
from vaults.api.async_view import AsyncApiView
from vaults.api.operations import ApiOperation, QueryParameter
from vaults.api.signatures import sign_response
from vaults.api.stream_limit import RETRY_S, StreamSlot
from vaults.errors import ErrorCode, ServiceError, invalid
from vaults.models import ApiKey
from vaults.scopes import has_scope

LAST_EVENT_HEADER = "Last-Event-ID"
_SCOPE = "webhook.read"
_BATCH_SIZE = 100
_MAX_TYPES = 20
_MAX_SEQUENCE = 2**63 - 1
_TYPE = re.compile(r"[a-z0-9_]+(\.[a-z0-9_]+)*(\.\*)?")
# A lost wake-up delays an event by at most the first interval. The shorter interval applies while an event
# waits for an earlier transaction, because that transaction sends no wake-up if it is rolled back.
_RECHECK_S = 2.0
_RECHECK_SOON_S = 0.1


class EventStreamView(AsyncApiView):
    """The view that streams the events of the client's organisation, from now on or after Last-Event-ID."""

    @ApiOperation(
        _SCOPE,
        "Stream events as server-sent events (SSE)",
        tag="Events",
        query=(
            QueryParameter(
                "types",
                {"type": "string", "pattern": f"^{_TYPE.pattern}(,{_TYPE.pattern})*$", "maxLength": 1000},
                f"Filter by event type: at most {_MAX_TYPES}, separated by commas. A type may end in `.*`",
            ),
            QueryParameter(
                "last_event_id",
                {"type": "integer", "minimum": 0, "maximum": _MAX_SEQUENCE},
                f"Overrides the `{LAST_EVENT_HEADER}` header, and is covered by the request's signature",
            ),
        ),
        stream=True,
    )
    async def get(self, request: ASGIRequest, **ids: str) -> HttpResponseBase:
        reader = await run_in_thread(lambda: EventStreamReader(request))
        slot = StreamSlot(str(reader.api_key.id))
        response = StreamingHttpResponse(_stream_events(reader, slot), content_type="text/event-stream")
        # This frees the slot even if the client has already disconnected and the stream is never iterated.
        weakref.finalize(response, slot.release)
        response["Cache-Control"] = "no-store"
        # This header stops proxies such as nginx from buffering the events.
        response["X-Accel-Buffering"] = "no"
        return response


class EventStreamReader:
    """One client's position in the event outbox. Its constructor and `read` must run in a worker thread."""

    def __init__(self, request: ASGIRequest) -> None:
        """Authenticate the request and find the position at which the stream starts.

        Raises ServiceError like `authenticate`, and also 2025 (scope), 2026 (rate limit) or 2006 (invalid
        parameter).
        """
        self._request = request
        self.api_key = authentication.authenticate(request).api_key
        rate_limit.check_rate_limit(self.api_key)
        try:
            self._check_scope(self.api_key)
        except ServiceError as error:
            denial_audit.record(self.api_key, request, error)
            raise
        self.organisation_id = str(self.api_key.organisation_id)
        self._vault_ids = limits.find_visible(self.api_key)
        self._types = _parse_types(",".join(request.GET.getlist("types")))
        self._horizon = event_feed.CommitHorizon()
        final = self._horizon.advance()
        last = _parse_last_event_id(request)
        # This is true while events for this client wait for earlier transactions that are still running.
        self.held = False
        self._position = self._last_sent = final if last is None else last

    def read(self, *, check: bool) -> list[str] | None:
        """Return the next events in SSE format, or None if the API key may no longer read them.

        The key is checked whenever there are events. With `check`, it is also checked when there are none.
        """
        batch = event_feed.read_events(
            organisation_id=self.organisation_id,
            after=self._position,
            until=self._horizon.advance(),
            types=self._types,
            limit=_BATCH_SIZE,
            visible=limits.in_vaults(self._vault_ids, "vault_id"),
        )
        # The key is checked last, so that no event from after its revocation is sent.
        if (batch.events or check) and not self._is_still_allowed():
            return None
        self._position, self.held = batch.reached, batch.held
        return [self._format_event(event) for event in batch.events]

    @property
    def wakeup_keys(self) -> list[str]:
        """Return the wake-up keys of the event types that this client reads."""
        return [
            pubsub.events_key(self.organisation_id, event_type)
            for event_type in subscriptions.expand(self._types or ("*",))
        ]

    @property
    def has_backlog(self) -> bool:
        """Return whether more events can be read without waiting."""
        return self._position < self._horizon.final

    def _is_still_allowed(self) -> bool:
        """Return whether the API key may still read the events of the same vaults."""
        try:
            self._check_scope(current := authentication.reload_api_key(self.api_key, self._request))
        except ServiceError:
            return False
        return limits.find_visible(current) == self._vault_ids

    def _format_event(self, event: OutboxEvent) -> str:
        message = format_signed_event(event, previous=self._last_sent, api_key=self.api_key)
        self._last_sent = event.sequence
        return message

    @staticmethod
    def _check_scope(api_key: ApiKey) -> None:
        if not has_scope(api_key, _SCOPE):
            message = f"The API key does not have the scope {_SCOPE}, or its member's role does not allow it."
            raise ServiceError(ErrorCode.FORBIDDEN, message)


async def _stream_events(reader: EventStreamReader, slot: StreamSlot) -> AsyncIterator[str]:
    """Yield events and heartbeats until the time is up, the key loses access or the process stops."""
    clock = asyncio.get_running_loop().time
    heartbeat_s = app_settings.STREAM_HEARTBEAT_S
    end, heartbeat = clock() + app_settings.STREAM_S, clock() + heartbeat_s
    try:
        # Subscribe before reading the outbox, so that no wake-up is lost in between.
        async with (
            pubsub.subscribe(*reader.wakeup_keys) as matching_events,
            pubsub.subscribe(pubsub.events_key(reader.organisation_id)) as all_events,
        ):
            yield f"retry: {RETRY_S * 1000}\n\n"
            while clock() < end and not shutdown.is_requested():
                heartbeat_due = clock() >= heartbeat
                events = await run_in_thread(lambda check=heartbeat_due: reader.read(check=check))  # type: ignore[misc]
                if events is None:
                    return
                for event in events:
                    yield event
                if heartbeat_due:
                    yield ": heartbeat\n\n"
                    heartbeat = clock() + heartbeat_s
                if not reader.has_backlog:
                    subscription, seconds = (
                        (all_events, _RECHECK_SOON_S) if reader.held else (matching_events, _RECHECK_S)
                    )
                    await subscription.wait(max(0.0, min(seconds, heartbeat - clock(), end - clock())))
    finally:
        slot.release()


def format_signed_event(event: OutboxEvent, *, previous: int, api_key: ApiKey) -> str:
    """Return the event as a signed SSE message.

    `previous` is the sequence number of the preceding event in this stream, or the position at which the
    stream began.
    """
    body = json.dumps({**event_fields(event), "previous": previous}, separators=(",", ":"))
    timestamp = str(time.time_ns() // 1_000_000)
    key = signing_keys.find_response_key(api_key, body.encode())
    signature = sign_response(key, body.encode(), timestamp)
    data = json.dumps({"body": body, "timestamp": timestamp, "signature": signature}, separators=(",", ":"))
    return f"id: {event.sequence}\nevent: {event.type}\ndata: {data}\n\n"


def _parse_types(text: str) -> tuple[str, ...]:
    """Parse the comma-separated event types and patterns of the `types` parameter. Raises ServiceError."""
    if not text:
        return ()
    types = tuple(event_type.strip() for event_type in text.split(","))
    if len(types) > _MAX_TYPES or len(text) > 1000 or not all(map(_TYPE.fullmatch, types)):
        raise invalid("types", f"must be at most {_MAX_TYPES} event types, separated by commas")
    return types


def _parse_last_event_id(request: ASGIRequest) -> int | None:
    """Return the sequence number after which the client resumes, or None. Raises ServiceError 2006."""
    text = request.GET.get("last_event_id") or request.headers.get(LAST_EVENT_HEADER, "")
    if not text:
        return None
    if not (text.isascii() and text.isdecimal() and len(text) <= 19 and int(text) <= _MAX_SEQUENCE):
        raise invalid(LAST_EVENT_HEADER, "must be the sequence number of an event")
    # This id is from another coordinator, or from before a restore. The client would wait for ever.
    if int(text) > event_feed.newest_sequence():
        raise invalid(LAST_EVENT_HEADER, "is higher than the sequence number of the newest event")
    return int(text)
