"""POST /node/v1/stream: what a node is to hear, while it happens, in one answer that goes on.

It holds no thread and no connection to the database, and remembers nothing of the node, which finds by `sync`
what it has missed.
"""

import asyncio
import weakref
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import suppress

from django.conf import settings
from django.http import HttpRequest, StreamingHttpResponse
from django.http.response import HttpResponseBase
from django.views.decorators.csrf import csrf_exempt

from runtime import stopping, wakeups
from runtime.threads import in_thread
from tss.nodes import calls, letters
from tss.nodes.api import read_call, refusal
from vaults.errors import ServiceError

# The node is to call `sync`.
_LOOK = '{"look":true}\n'
_ALIVE = "{}\n"
# Nodes take a longer silence for a broken connection (docs/protocol.md).
_ALIVE_S = 15.0
# How long a letter that can wait does: far less than a node waits before it asks.
_HELD_S = 0.2
# A node has one; a few more may hang on connections that broke. Beyond that its oldest one ends.
_MAX_STREAMS = 4
_streams: defaultdict[str, list["_Stream"]] = defaultdict(list)


@csrf_exempt
async def listen(request: HttpRequest) -> HttpResponseBase:
    """Tell a node what there is for it until it goes, or STREAM_S are over."""
    try:
        call = read_call(request)
        await in_thread(lambda: calls.listen(call))
    except ServiceError as error:
        return refusal(error)
    stream = _Stream(call.node_id)
    response = StreamingHttpResponse(stream.lines(), content_type="application/x-ndjson")
    # Also where nobody ever iterates, because the node has gone already.
    weakref.finalize(response, stream.end)
    response["Cache-Control"] = "no-store"
    # For proxies that would hold lines back (nginx).
    response["X-Accel-Buffering"] = "no"
    return response


class _Stream:
    def __init__(self, node_id: str) -> None:
        self._node_id = node_id
        self._ended = False
        streams = _streams[node_id]
        streams.append(self)
        if len(streams) > _MAX_STREAMS:
            streams[0].end()

    def end(self) -> None:
        """Say nothing more."""
        self._ended = True
        streams = _streams[self._node_id]
        if self in streams:
            streams.remove(self)
        if not streams:
            _streams.pop(self._node_id, None)

    async def lines(self) -> AsyncIterator[str]:
        """Each an answer to `sync` with what is new alone, `look`, or nothing as a sign of life."""
        clock = asyncio.get_running_loop().time
        end = clock() + settings.QUORATE["STREAM_S"]
        try:
            async with wakeups.letters_to(self._node_id) as letterbox:
                # What came before.
                yield _LOOK
                while not (self._ended or stopping.told()) and (left := end - clock()) > 0:
                    taken = await _next(letterbox, min(left, _ALIVE_S))
                    yield "".join(f"{each}\n" if each else _LOOK for each in taken) or _ALIVE
        finally:
            self.end()


async def _next(letterbox: wakeups.Letterbox, wait_s: float) -> list[str]:
    """What can wait goes with what follows it: each time that a node wakes, it writes to its disk."""
    taken = letterbox.take() if await letterbox.wait(wait_s) else []
    with suppress(TimeoutError):
        async with asyncio.timeout(_HELD_S):
            while taken and all(map(letters.can_wait, taken)):
                await letterbox.wait(_HELD_S)
                taken += letterbox.take()
    return taken
