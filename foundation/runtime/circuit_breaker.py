"""A circuit breaker, which keeps callers from waiting one after another for a server that is silent."""

import threading
import time

_PAUSE_S = 2.0


class CircuitBreaker:
    """The state of one server. After a failure, one caller per pause may try it, and the others skip it.

    `timeout_s` is how long a call may wait for the server. The pause begins when that call has failed.
    """

    def __init__(self, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._lock = threading.Lock()
        self._skip_until: float | None = None

    def allows_call(self) -> bool:
        """Return whether the caller may use the server. It must then call `succeeded` or `failed`."""
        with self._lock:
            if self._skip_until is None:
                return True
            if (now := time.monotonic()) < self._skip_until:
                return False
            self._skip_until = now + self._timeout_s + _PAUSE_S
            return True

    def succeeded(self) -> None:
        """Let all callers use the server again."""
        with self._lock:
            self._skip_until = None

    def failed(self) -> None:
        """Make callers skip the server for a pause."""
        with self._lock:
            self._skip_until = time.monotonic() + _PAUSE_S
