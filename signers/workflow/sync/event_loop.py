"""The event loop of a running node: it handles pushed events from the stream, and syncs from time to time.

Without a stream, as behind a buffering proxy, the node long-polls with sync requests.
"""

import logging
import time
from http import HTTPStatus
from math import inf
from typing import Protocol

from signers.coordinator.responses import StreamEvent
from signers.coordinator.sleep_watch import call_after_sleep
from signers.coordinator.stream_reader import STREAM_ENDED, StreamReader
from signers.coordinator.transport import CoordinatorTransport, HttpTransport, TransportError
from signers.workflow.sync.sync_schedule import AwaitedEvents, SyncSchedule
from wire.node_api.node_api_limits import MAX_WAIT_MS

log = logging.getLogger("quorate.node")

_FIRST_EVENT_TIMEOUT_S = 5.0
# These are the pauses before the node tries the stream again: after a server error, which usually means a
# restart, and after any other response.
_RETRY_AFTER_ERROR_S, _RETRY_AFTER_REFUSAL_S = 2.0, 60.0
# Behind a buffering proxy, each attempt blocks the node until the timeout. The pause after a silent stream
# therefore doubles from the first value to the second.
_RETRY_AFTER_SILENCE_S, _MAX_RETRY_AFTER_SILENCE_S = 15.0, 300.0
# The node does its local work at this interval while it is busy or events bring progress.
_LOCAL_WORK_S = 2.0
# A long poll for a large round lasts at most this long. After that, the stream announces the round.
_LARGE_ROUND_POLL_MS = 3_000
# After this many steps in a row without progress, the caller is told to back off.
_MAX_IDLE = 50
_HEARTBEAT = StreamEvent()


class SyncingNode(Protocol):
    """The methods of `SignerNode` that the event loop uses."""

    @property
    def transport(self) -> CoordinatorTransport: ...

    has_more: bool
    awaits_large_round: bool

    @property
    def awaited(self) -> AwaitedEvents: ...

    @property
    def wants_sync(self) -> bool: ...

    @property
    def busy(self) -> bool: ...

    def do_local_work(self) -> None: ...

    def sync_once(self, wait_ms: int) -> bool: ...

    def handle_events(self, events: list[StreamEvent]) -> bool: ...


class NodeEventLoop:
    """The event loop of one running node, which chooses between the stream and sync requests."""

    def __init__(self, node: SyncingNode) -> None:
        self._node = node
        self._stream: StreamReader | None = None
        self._stream_transport: HttpTransport | None = None
        self._next_stream_attempt_at = self._opened_at = 0.0
        self._silence_pause_s = _RETRY_AFTER_SILENCE_S
        self._is_long_polling = False
        self._idle = 0
        self._schedule = SyncSchedule()
        self._next_local_work_at = inf
        self._must_sync, self._has_just_synced = True, False

    @property
    def may_block(self) -> bool:
        """Return whether this is a good moment for a request that no ceremony waits for.

        That is so while the node is quiet. It is also so after a sync, because the node may never be quiet.
        """
        return self._stream is None or self._has_just_synced or time.monotonic() >= self._schedule.quiet_at

    def step(self) -> bool:
        """Wait for an event or a sync response, and handle it. Raises TransportError.

        Return False if there was no progress and the caller should consider backing off.
        """
        stream = self._stream or self._open_stream()
        if stream is None:
            return self._long_poll()
        try:
            progressed = self._step_with_stream(stream)
        except TransportError as error:
            self._stream = None
            if error.code != STREAM_ENDED:
                raise
            # Every stream ends after a while. Only an early end counts as a failure.
            return time.monotonic() - self._opened_at > _FIRST_EVENT_TIMEOUT_S
        self._idle = 0 if progressed else self._idle + 1
        return self._idle <= _MAX_IDLE

    def _long_poll(self) -> bool:
        try:
            return self._node.sync_once(MAX_WAIT_MS)
        except TransportError:
            # The coordinator is down, so the stream's failure says nothing about a proxy.
            self._silence_pause_s = _RETRY_AFTER_SILENCE_S
            soon = time.monotonic() + _RETRY_AFTER_ERROR_S
            self._next_stream_attempt_at = min(self._next_stream_attempt_at, soon)
            raise

    def _step_with_stream(self, stream: StreamReader) -> bool:
        """Sync if something waits for that, or else handle pushed events and then do what is due. Return
        False after a quick step without progress.
        """
        schedule, began = self._schedule, time.monotonic()
        self._has_just_synced = False
        if self._must_sync:
            return self._sync()
        events = stream.take_events(min(schedule.next_sync_at, self._next_local_work_at) - began)
        # An event that arrives while these are handled is not overdue, so the time is taken first.
        taken_at = time.monotonic()
        progressed = self._handle_events(events)
        if taken_at >= schedule.next_sync_at:
            progressed = self._sync() or progressed
        elif taken_at >= self._next_local_work_at:
            progressed = self._do_local_work() or progressed
        return progressed or time.monotonic() - began > 0.5

    def _sync(self) -> bool:
        """Send a sync request, and submit what its response causes. Return whether there was progress."""
        progressed = self._node.sync_once(_LARGE_ROUND_POLL_MS if self._node.awaits_large_round else 0)
        now = time.monotonic()
        self._schedule.note_sync(now, progressed=progressed, routine=not self._must_sync)
        self._must_sync, self._has_just_synced = False, True
        self._next_local_work_at = now + _LOCAL_WORK_S if progressed or self._node.busy else inf
        if progressed:
            self._handle_events([])
        else:
            self._schedule.note_awaited(self._node.awaited, now)
        return progressed

    def _do_local_work(self) -> bool:
        """Do the node's local work, and submit its results. Return whether there was progress."""
        self._node.do_local_work()
        now = time.monotonic()
        self._next_local_work_at = now + _LOCAL_WORK_S if self._node.busy else inf
        if self._node.wants_sync:
            self._schedule.sync_soon(now)
        return self._handle_events([])

    def _handle_events(self, events: list[StreamEvent]) -> bool:
        """Pass events to the node, and update the schedule. Return whether there was progress."""
        progressed = self._node.handle_events(events)
        now = time.monotonic()
        self._schedule.note_awaited(self._node.awaited, now)
        if any(event != _HEARTBEAT for event in events):
            self._schedule.note_events()
        if self._node.has_more or any(event.look for event in events):
            self._must_sync = True
        if progressed:
            self._next_local_work_at = min(self._next_local_work_at, now + _LOCAL_WORK_S)
        return progressed

    def _open_stream(self) -> StreamReader | None:
        """Open the event stream and wait for its first event. Return None if no stream is available."""
        transport = self._node.transport
        if time.monotonic() < self._next_stream_attempt_at or not isinstance(transport, HttpTransport):
            return None
        # The next stream uses the connection of the last, which saves the TCP and TLS handshakes.
        if self._stream_transport is None:
            self._stream_transport = transport.clone()
            call_after_sleep(self._reconnect)
        stream = StreamReader(self._stream_transport.listen())
        try:
            events = stream.take_events(_FIRST_EVENT_TIMEOUT_S)
        except TransportError as error:
            if not error.status:
                raise
            # The next sync will show whether more than the stream is broken.
            is_transient = error.status >= 500 or error.status == HTTPStatus.TOO_MANY_REQUESTS
            self._postpone_stream(_RETRY_AFTER_ERROR_S if is_transient else _RETRY_AFTER_REFUSAL_S)
            return None
        if not events:
            self._postpone_stream(self._silence_pause_s)
            self._silence_pause_s = min(2 * self._silence_pause_s, _MAX_RETRY_AFTER_SILENCE_S)
            return None
        if self._is_long_polling:
            log.info("event=stream_restored detail=the node receives pushed events again")
        self._is_long_polling, self._silence_pause_s = False, _RETRY_AFTER_SILENCE_S
        self._stream, self._opened_at = stream, time.monotonic()
        self._must_sync = True
        return stream

    def _reconnect(self) -> None:
        """Interrupt the current step from another thread, so that the next step connects anew and syncs."""
        log.info("event=woke_up detail=this computer has slept or its clock was set, so the node reconnects")
        stream = self._stream
        for transport in (self._node.transport, self._stream_transport):
            if isinstance(transport, HttpTransport):
                transport.disconnect()
        if stream is not None:
            stream.end()

    def _postpone_stream(self, pause_s: float) -> None:
        """Use long polling for at least `pause_s` seconds."""
        if not self._is_long_polling:
            log.info("event=no_stream detail=the event stream is unavailable, so the node uses long polling")
        self._is_long_polling, self._next_stream_attempt_at = True, time.monotonic() + pause_s
