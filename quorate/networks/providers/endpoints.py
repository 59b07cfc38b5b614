"""What the coordinator's processes know about each URL of an RPC provider.

The notes are shared through Redis. Without Redis, or while it is down, each process keeps its own. A lost
note costs only a request to a URL that is down or behind, which makes the note again.
"""

import json
import math
import threading
import time
from contextlib import suppress
from typing import Any

from django.utils.crypto import salted_hmac
from redis.exceptions import RedisError

from foundation.app_settings import app_settings
from foundation.runtime.redis_client import redis_client

_PREFIX, _SOCKET_TIMEOUT_S = "quorate:provider:", 0.25
# A URL counts as behind for this long after the last comparison, so a false head loses its effect.
_BEHIND_S = 600.0
# A URL that does not have a method is not asked for it again for this long.
_NO_METHOD_S = 600.0
# The script sets the note ARGV[1] to ARGV[2], or deletes it, and returns all notes. It dates them by the
# clock of Redis, which all processes share. The notes of a URL that nobody uses expire after an hour.
_SCRIPT = """
local clock = redis.call("TIME")
local now = string.format("%d.%06d", clock[1], clock[2])
if ARGV[2] then redis.call("HSET", KEYS[1], ARGV[1], "[" .. now .. "," .. ARGV[2] .. "]")
elseif ARGV[1] then redis.call("HDEL", KEYS[1], ARGV[1]) end
redis.call("EXPIRE", KEYS[1], 3600)
return {now, redis.call("HGETALL", KEYS[1])}
"""


class Endpoint:
    """One URL of a chain, with named notes. A note has an age and a value, which never contains the URL."""

    def __init__(self, chain: int | str, url: str) -> None:
        self.url = url
        # Each process checks the URL's chain for itself, so that Redis cannot vouch for a wrong chain.
        self.verified_until = 0.0
        # The hash is keyed, because a password in the URL could be guessed from a plain hash.
        self._key = _PREFIX + salted_hmac(__name__, f"{chain} {url}", algorithm="sha256").hexdigest()
        self._notes: dict[str, tuple[float, Any]] = {}
        self._lock = threading.Lock()

    def get(self, name: str, default: Any = None) -> Any:
        return self._notes.get(name, (0.0, default))[1]

    def age(self, name: str) -> float:
        """Return the seconds since the note was made, or infinity if there is none."""
        return time.monotonic() - self._notes.get(name, (-math.inf,))[0]

    def note(self, name: str, value: Any = True) -> None:
        with self._lock:
            self._notes[name] = time.monotonic(), value
            self._exchange(name, json.dumps(value))

    def note_once(self, name: str) -> None:
        if name not in self._notes:
            self.note(name)

    def forget(self, *names: str) -> None:
        for name in filter(self._notes.__contains__, names):
            with self._lock:
                self._notes.pop(name, None)
                self._exchange(name)

    def refresh(self) -> None:
        """Load the notes of the other processes."""
        with self._lock:
            self._exchange()

    def _exchange(self, *change: str) -> None:
        if not app_settings.REDIS_URL:
            return
        with suppress(RedisError):
            client: Any = redis_client(app_settings.REDIS_URL, _SOCKET_TIMEOUT_S)
            now, fields = client.eval(_SCRIPT, 1, self._key, *change)
            notes = zip(fields[::2], map(json.loads, fields[1::2]), strict=True)
            # A note from the future means that the clock of Redis was set back.
            self._notes = {
                name.decode(): (time.monotonic() - (float(now) - made_at), value)
                for name, (made_at, value) in notes
                if made_at <= float(now)
            }

    @property
    def is_behind(self) -> bool:
        return self.age("behind") < _BEHIND_S

    @property
    def missed_head(self) -> int:
        """Return the number of the block that the URL had not reached when it was last behind, or 0."""
        return int(self.get("behind", 0))

    def note_behind(self, head: int) -> None:
        self.note("behind", head)

    def note_caught_up(self) -> None:
        self.forget("behind")

    def lacks(self, method: str) -> bool:
        return self.age(f"missing {method}") < _NO_METHOD_S

    def note_served(self, method: str) -> None:
        self.note_once(f"served {method}")
        self.forget(f"denied {method}", f"missing {method}")

    def note_denied(self, method: str) -> None:
        """Stop asking for a method. If the URL has served it before, that takes a long run of denials."""
        if self.get(f"served {method}"):
            self.note_once(f"denied {method}")
        if self.age(f"denied {method}") >= _NO_METHOD_S:
            self.note(f"missing {method}")
