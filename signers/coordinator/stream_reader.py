"""The reader of the coordinator's stream of pushed events, which runs in a background thread."""

import time
from collections.abc import Iterator
from queue import Empty, SimpleQueue

from signers import threads
from signers.coordinator.responses import StreamEvent
from signers.coordinator.transport import MAX_RESPONSE_BYTES, TransportError, parse_response
from wire.codec.canonical_json import CanonicalError, parse_json

# This error code means that the coordinator ended the stream normally.
STREAM_ENDED = "stream_ended"
# If more events than this are queued, the node is not consuming them, and the stream is closed.
_MAX_QUEUED = 4096


class StreamReader:
    """A queue of pushed events, filled by a background thread from the lines of a streaming response.

    Only one thread may take events from it.
    """

    def __init__(self, lines: Iterator[bytes]) -> None:
        self._lines: SimpleQueue[bytes | TransportError] = SimpleQueue()
        self._end: TransportError | None = None
        threads.start_thread(lambda: self._read(lines))

    def _read(self, lines: Iterator[bytes]) -> None:
        end = TransportError(STREAM_ENDED, "the coordinator closed the event stream")
        try:
            for line in lines:
                self._lines.put(line)
                if self._lines.qsize() > _MAX_QUEUED:
                    end = TransportError(
                        "too_many_lines", "the coordinator sent events faster than this node can process them"
                    )
                    return
        except TransportError as error:
            end = error
        finally:
            self._lines.put(end)

    def end(self) -> None:
        """End the stream for its consumer, even if the background thread is still blocked in a read."""
        self._lines.put(TransportError(STREAM_ENDED, "this node closed the event stream"))

    def take_events(self, wait_s: float) -> list[StreamEvent]:
        """Return all queued events, waiting up to `wait_s` seconds for the first one.

        Raises TransportError once the stream has ended and no event is left.
        """
        if self._end is not None:
            raise self._end
        events: list[StreamEvent] = []
        deadline = time.monotonic() + wait_s
        while True:
            try:
                line = self._lines.get(timeout=0 if events else max(0.0, deadline - time.monotonic()))
            except Empty:
                return events
            if isinstance(line, TransportError):
                self._end = line
                if events:
                    return events
                raise line
            events.append(_parse_event(line))


def _parse_event(line: bytes) -> StreamEvent:
    try:
        value = parse_json(line, max_bytes=MAX_RESPONSE_BYTES)
    except CanonicalError:
        raise TransportError("bad_answer", "an event from the coordinator is not valid JSON") from None
    return parse_response(value, StreamEvent.from_json)
