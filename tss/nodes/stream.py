"""POST /node/v1/stream: a long-lived response that pushes events to a node as they happen.

A stream holds no thread, no database connection and no state of the node. The node fetches missed events with
a sync request.
"""

import asyncio
import weakref
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import suppress

from django.http import HttpRequest, StreamingHttpResponse
from django.http.response import HttpResponseBase
from django.views.decorators.csrf import csrf_exempt

from foundation.app_settings import app_settings
from foundation.runtime import pubsub, shutdown
from foundation.runtime.thread_pool import run_in_thread
from tss.nodes import handlers
from tss.nodes.http_views import build_error_response, parse_node_request
from tss.nodes.last_seen import refuse_outdated
from tss.sync import push_events
from vaults.errors import ServiceError

# This event tells the node to send a sync request.
_SYNC_EVENT = '{"look":true}\n'
_HEARTBEAT = "{}\n"
# Nodes treat a longer silence as a broken connection (docs/specification/protocol.md).
_HEARTBEAT_S = 15.0
# An event that is not urgent is delayed this long, which is far less than a node waits before it syncs.
_MAX_DELAY_S = 0.2
# A node needs one stream, but a few more may linger on broken connections. Beyond this the oldest is ended.
_MAX_STREAMS = 4
_streams: defaultdict[str, list[_NodeStream]] = defaultdict(list)


@csrf_exempt
async def stream_events(request: HttpRequest) -> HttpResponseBase:
    """Stream events to a node until it disconnects or `STREAM_S` seconds have passed."""
    try:
        node_request = parse_node_request(request)
        refuse_outdated(await run_in_thread(lambda: handlers.authenticate_empty(node_request)))
    except ServiceError as error:
        return build_error_response(error)
    stream = _NodeStream(node_request.node_id)
    response = StreamingHttpResponse(stream.lines(), content_type="application/x-ndjson")
    # This also ends a stream that is never iterated because the node has already disconnected.
    weakref.finalize(response, stream.end)
    response["Cache-Control"] = "no-store"
    # This header stops proxies such as nginx from buffering the events.
    response["X-Accel-Buffering"] = "no"
    return response


class _NodeStream:
    """One open event stream of a node."""

    def __init__(self, node_id: str) -> None:
        self._node_id = node_id
        self._ended = False
        streams = _streams[node_id]
        streams.append(self)
        if len(streams) > _MAX_STREAMS:
            streams[0].end()

    def end(self) -> None:
        """Stop sending events, and remove the stream from the node's list."""
        self._ended = True
        streams = _streams[self._node_id]
        if self in streams:
            streams.remove(self)
        if not streams:
            _streams.pop(self._node_id, None)

    async def lines(self) -> AsyncIterator[str]:
        """Yield JSON lines: a pushed event, an instruction to sync, or an empty object as a heartbeat."""
        clock = asyncio.get_running_loop().time
        end = clock() + app_settings.STREAM_S
        try:
            async with pubsub.subscribe_with_payloads(self._node_id) as event_queue:
                # The node must first fetch what happened before the subscription.
                yield _SYNC_EVENT
                while not (self._ended or shutdown.is_requested()) and (left := end - clock()) > 0:
                    events = await _wait_for_events(event_queue, min(left, _HEARTBEAT_S))
                    yield "".join(f"{event}\n" if event else _SYNC_EVENT for event in events) or _HEARTBEAT
        finally:
            self.end()


async def _wait_for_events(event_queue: pubsub.PayloadSubscription, wait_s: float) -> list[str]:
    """Wait up to `wait_s` seconds for events, and return them.

    Events that are not urgent are briefly held back to go with the next event, because a node writes to its
    disk each time it wakes.
    """
    events = event_queue.take_payloads() if await event_queue.wait(wait_s) else []
    with suppress(TimeoutError):
        async with asyncio.timeout(_MAX_DELAY_S):
            while events and all(map(push_events.can_be_delayed, events)):
                await event_queue.wait(_MAX_DELAY_S)
                events += event_queue.take_payloads()
    return events
