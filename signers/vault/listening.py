"""How a running node goes on: it hears what happens in a stream, and asks for the rest now and then.

Where there is no stream, as at an older site or behind a proxy that holds answers back, it waits in `sync`.
"""

import logging
import time
from typing import Protocol

from signers.coordinator.answers import News
from signers.coordinator.stream import ENDED, Stream
from signers.coordinator.transport import HttpTransport, Transport, TransportError
from wire.limits import MAX_WAIT_MS

log = logging.getLogger("quorate.node")

# How long the first line may take; and how long a site that has no stream is not asked for one.
_FIRST_LINE_S, _WITHOUT_S = 5.0, 3600.0
# The site sees by `sync` that the node is there. While something goes on, a line that was lost must not
# delay it for long.
_QUIET_S, _BUSY_S = 25.0, 2.0
# Steps in a row that bring nothing.
_MAX_IDLE = 50


class Exchanging(Protocol):
    """What a node does with what it hears."""

    @property
    def transport(self) -> Transport: ...

    has_more: bool

    @property
    def busy(self) -> bool: ...

    def sync_once(self, wait_ms: int) -> bool: ...

    def hear(self, news: list[News]) -> bool: ...


class Listening:
    """The exchange of one running node."""

    def __init__(self, node: Exchanging) -> None:
        self._node = node
        self._stream: Stream | None = None
        self._try_at = self._opened_at = self._whole_at = 0.0
        self._idle = 0
        # Whether lines bring the node forward, and none has told it to look.
        self._lively = False

    def step(self) -> bool:
        """Wait for something and deal with it; False where that came at once and brought nothing, too often.

        Raises TransportError.
        """
        stream = self._stream or self._opened()
        if stream is None:
            return self._node.sync_once(MAX_WAIT_MS)
        try:
            moved = self._step(stream)
        except TransportError as error:
            self._stream = None
            if error.code != ENDED:
                raise
            # As each does after a while.
            return time.monotonic() - self._opened_at > _FIRST_LINE_S
        self._idle = 0 if moved else self._idle + 1
        return self._idle <= _MAX_IDLE

    def _step(self, stream: Stream) -> bool:
        now = time.monotonic()
        if now >= self._whole_at:
            moved = self._node.sync_once(0)
            # What this has led to is said, and what follows from that heard, at once. Not beside lively
            # lines: each call would overtake one, and so lead to the next.
            busy, self._lively = self._node.busy or self._lively, False
            self._whole_at = now if moved and not busy else now + (_BUSY_S if busy else _QUIET_S)
            if moved:
                self._hear([], now)
            return moved
        heard = stream.take(self._whole_at - now)
        return self._hear(heard, now) or time.monotonic() - now > 0.5

    def _hear(self, news: list[News], now: float) -> bool:
        moved = self._node.hear(news)
        if self._node.has_more or any(each.look for each in news):
            self._whole_at, self._lively = now, False
        elif moved:
            self._whole_at, self._lively = min(self._whole_at, now + _BUSY_S), bool(news)
        return moved

    def _opened(self) -> Stream | None:
        """A stream that says something, if the site has one."""
        transport = self._node.transport
        if time.monotonic() < self._try_at or not isinstance(transport, HttpTransport):
            return None
        stream = Stream(transport.another().listen())
        try:
            heard = stream.take(_FIRST_LINE_S)
        except TransportError as error:
            if not error.status:
                raise
            heard = []  # `sync` will say whether more is wrong than this
        now = time.monotonic()
        if not heard:
            log.info("event=no_stream detail=waiting in calls instead")
            self._try_at = now + _WITHOUT_S
            return None
        self._stream, self._opened_at, self._whole_at, self._lively = stream, now, 0.0, False
        return stream
