"""The event loop of a running node: it handles pushed events from the stream, and syncs from time to time.

Without a stream, as with an older coordinator or behind a buffering proxy, the node long-polls with sync
requests.
"""

import logging
import time
from typing import Protocol

from signers.coordinator.responses import News
from signers.coordinator.stream_reader import ENDED, Stream
from signers.coordinator.transport import HttpTransport, Transport, TransportError
from wire.node_api_limits import MAX_WAIT_MS

log = logging.getLogger("quorate.node")

# These are the timeout for the stream's first event, and the pause before the node tries again to open a
# stream that did not work.
_FIRST_LINE_S, _WITHOUT_S = 5.0, 3600.0
# These are the intervals between syncs. The coordinator takes a sync as the node's heartbeat. While the node
# is busy the interval is short, so that a lost event does not delay it for long.
_QUIET_S, _BUSY_S = 25.0, 2.0
# After this many steps in a row without progress, the caller is told to back off.
_MAX_IDLE = 50


class Exchanging(Protocol):
    """The methods of `Node` that the event loop uses."""

    @property
    def transport(self) -> Transport: ...

    has_more: bool

    @property
    def busy(self) -> bool: ...

    def sync_once(self, wait_ms: int) -> bool: ...

    def hear(self, events: list[News]) -> bool: ...


class Listening:
    """The event loop of one running node, which chooses between the stream and sync requests."""

    def __init__(self, node: Exchanging) -> None:
        self._node = node
        self._stream: Stream | None = None
        self._try_at = self._opened_at = self._whole_at = 0.0
        self._idle = 0
        # This is true while pushed events bring progress and none of them has asked for a sync.
        self._lively = False

    def step(self) -> bool:
        """Wait for an event or a sync response, and handle it. Raises TransportError.

        Return False if there was no progress and the caller should consider backing off.
        """
        stream = self._stream or self._opened()
        if stream is None:
            return self._node.sync_once(MAX_WAIT_MS)
        try:
            progressed = self._step(stream)
        except TransportError as error:
            self._stream = None
            if error.code != ENDED:
                raise
            # Every stream ends after a while. Only an early end counts as a failure.
            return time.monotonic() - self._opened_at > _FIRST_LINE_S
        self._idle = 0 if progressed else self._idle + 1
        return self._idle <= _MAX_IDLE

    def _step(self, stream: Stream) -> bool:
        """Sync if that is due, or else handle pushed events until it is. Return False after a quick step
        without progress.
        """
        now = time.monotonic()
        if now >= self._whole_at:
            progressed = self._node.sync_once(0)
            # After progress the node syncs again at once, to send the results and fetch what follows from
            # them. It does not while it is busy or events are flowing: each sync would overtake an event, and
            # so cause the next sync.
            busy, self._lively = self._node.busy or self._lively, False
            self._whole_at = now if progressed and not busy else now + (_BUSY_S if busy else _QUIET_S)
            if progressed:
                self._hear([], now)
            return progressed
        events = stream.take(self._whole_at - now)
        return self._hear(events, now) or time.monotonic() - now > 0.5

    def _hear(self, events: list[News], now: float) -> bool:
        """Pass events to the node, and bring the next sync forward if needed. Return whether there was
        progress.
        """
        progressed = self._node.hear(events)
        if self._node.has_more or any(each.look for each in events):
            self._whole_at, self._lively = now, False
        elif progressed:
            self._whole_at, self._lively = min(self._whole_at, now + _BUSY_S), bool(events)
        return progressed

    def _opened(self) -> Stream | None:
        """Open the event stream and wait for its first event. Return None if no stream is available."""
        transport = self._node.transport
        if time.monotonic() < self._try_at or not isinstance(transport, HttpTransport):
            return None
        stream = Stream(transport.another().listen())
        try:
            events = stream.take(_FIRST_LINE_S)
        except TransportError as error:
            if not error.status:
                raise
            events = []  # The next sync will show whether more than the stream is broken.
        now = time.monotonic()
        if not events:
            log.info("event=no_stream detail=waiting in calls instead")
            self._try_at = now + _WITHOUT_S
            return None
        self._stream, self._opened_at, self._whole_at, self._lively = stream, now, 0.0, False
        return stream
