"""A rate limit on audit rows for denials that anybody can trigger: one row a minute per cause and process."""

import threading
import time
from collections.abc import Hashable

_QUIET_S = 60.0
_MAX_KNOWN = 10_000

_lock = threading.Lock()
_last: dict[Hashable, tuple[float, Hashable]] = {}


def due(cause: Hashable, state: Hashable = None) -> bool:
    """Return whether an audit row for `cause` should be written now, and if so remember that it was.

    A row is allowed if none was written in the last minute, or if `state` has changed since the last row.
    """
    now = time.monotonic()
    with _lock:
        if cause in _last:
            recorded_at, previous_state = _last[cause]
            if state == previous_state and now - recorded_at < _QUIET_S:
                return False
        if len(_last) >= _MAX_KNOWN:
            _last.clear()
        _last[cause] = now, state
    return True


def forget() -> None:
    """Clear the throttle. Tests need this because they share a process."""
    with _lock:
        _last.clear()
