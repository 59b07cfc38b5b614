"""A rate limit on audit rows for denials that anybody can trigger: one row a minute per cause and process."""

import threading
import time
from collections.abc import Hashable

_INTERVAL_S = 60.0
_MAX_CAUSES = 10_000

_lock = threading.Lock()
_last_recorded: dict[Hashable, tuple[float, Hashable]] = {}


def should_record(cause: Hashable, state: Hashable = None) -> bool:
    """Return whether an audit row for `cause` should be written now, and if so remember that it was.

    A row is allowed if none was written in the last minute, or if `state` has changed since the last row.
    """
    now = time.monotonic()
    with _lock:
        if cause in _last_recorded:
            recorded_at, previous_state = _last_recorded[cause]
            if state == previous_state and now - recorded_at < _INTERVAL_S:
                return False
        if len(_last_recorded) >= _MAX_CAUSES:
            _last_recorded.clear()
        _last_recorded[cause] = now, state
    return True


def reset() -> None:
    """Clear the throttle. Tests need this because they share a process."""
    with _lock:
        _last_recorded.clear()
