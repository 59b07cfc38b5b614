"""The spacing of requests to a chain's RPC providers, by the operator's rate and by their rate limits."""

import threading
import time
from collections import Counter

# The longest interval lets a worker make hundreds of requests within JOB_STEP_S.
_FIRST_INTERVAL_S, _MAX_INTERVAL_S = 0.05, 1.0
# At a constant limit, about one request in nine is refused, because 1.5 * 0.95 ** 8 is about 1.
_SLOWER, _FASTER = 1.5, 0.95
_POSTPONED_S = 15.0


class Pacer:
    """The schedule that several threads share. `rate` is in requests a second, or 0 for no fixed limit."""

    def __init__(self, rate: int) -> None:
        self._interval = self._min_interval = 1 / rate if rate else 0.0
        self._next = self._slowed_at = 0.0
        self._postponed_until: dict[str, float] = {}
        self._sent = Counter[str]()
        self._lock = threading.Lock()

    def wait(self, method: str) -> None:
        """Count a request, and wait until it may be sent."""
        with self._lock:
            self._sent[method] += 1
            now = time.monotonic()
            start = max(now, self._next)
            self._next = start + self._interval
        time.sleep(start - now)

    def take_counts(self) -> Counter[str]:
        """Return the requests since the last call, by method."""
        with self._lock:
            sent, self._sent = self._sent, Counter()
        return sent

    def slow_down(self, scheduled_at: float) -> None:
        """Record a rate limit. Requests that were scheduled at the same pace slow it down only once."""
        with self._lock:
            if scheduled_at >= self._slowed_at:
                self._interval = min(max(self._interval * _SLOWER, _FIRST_INTERVAL_S), _MAX_INTERVAL_S)
                self._slowed_at = time.monotonic()
                self._next = max(self._next, self._slowed_at + self._interval)

    def speed_up(self) -> None:
        with self._lock:
            self._interval = max(self._interval * _FASTER, self._min_interval)

    def postpone(self, method: str) -> None:
        """Leave out a method that can wait, so that a limit on it alone does not slow down the others."""
        self._postponed_until[method] = time.monotonic() + _POSTPONED_S

    def is_postponed(self, method: str) -> bool:
        return self._postponed_until.get(method, 0.0) > time.monotonic()
