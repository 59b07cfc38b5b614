"""The limits on concurrent event streams, each of which occupies a socket for minutes."""

from collections import Counter
from typing import ClassVar

from foundation.app_settings import app_settings
from vaults.errors import RateLimitError

# A client whose stream was rejected or closed should reconnect after this many seconds.
RETRY_S = 5


class StreamSlot:
    """A reservation for one open event stream, counted per client and per process.

    `name` identifies the client. The constructor raises `RateLimitError` if either limit is reached.
    """

    _open_streams: ClassVar[Counter[str]] = Counter()

    def __init__(self, name: str) -> None:
        per_caller, all_callers = app_settings.STREAMS_PER_KEY, app_settings.STREAMS
        if self._open_streams[name] >= per_caller:
            raise RateLimitError(
                f"This client already has {per_caller} open event streams. Close a stream first.", RETRY_S
            )
        if self._open_streams.total() >= all_callers:
            raise RateLimitError("The coordinator has too many open event streams. Retry later.", RETRY_S)
        self._name = name
        self._held = True
        self._open_streams[name] += 1

    def release(self) -> None:
        """Free the slot. Further calls do nothing."""
        if self._held:
            self._held = False
            self._open_streams[self._name] -= 1
            if not self._open_streams[self._name]:
                del self._open_streams[self._name]
