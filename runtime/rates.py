"""How fast one caller may call: a token bucket, kept as the time at which it will be full again (GCRA).

Shared by all web processes in Redis; inside one process where there is no Redis, and while it is away: a
limit protects the site, it must not be what takes it down.
"""

import logging
import math
import threading
import time
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from redis.exceptions import RedisError

from runtime.redis_client import redis_client

logger = logging.getLogger("quorate.api")

_PREFIX = "quorate:rate:"
_SOCKET_TIMEOUT_S = 0.25
# After a failure Redis is left alone for this long, so that calls do not all wait for it.
_PAUSE_S = 2.0
_MAX_LOCAL = 10_000

# KEYS[1]: the key; ARGV: microseconds that one call takes, and that the bucket holds. By the clock of Redis,
# which all processes share. Answers how many microseconds to wait, 0 where the call is allowed.
#
# No bucket is further from full than an empty one: what is stored is, once that clock has been set back.
_SCRIPT = """
local clock = redis.call("TIME")
local now = clock[1] * 1000000 + clock[2]
local stored = tonumber(redis.call("GET", KEYS[1]) or now)
local full = math.min(math.max(stored, now), now + ARGV[2])
local wait = full + ARGV[1] - ARGV[2] - now
if wait > 0 and stored <= full then return math.ceil(wait) end
if wait <= 0 then full = full + ARGV[1] end
redis.call("SET", KEYS[1], string.format("%.0f", full), "PX", math.ceil((full - now) / 1000))
return math.max(math.ceil(wait), 0)
"""


@dataclass(frozen=True)
class _Rate:
    """Microseconds: `each` call takes so much of a bucket of `capacity`."""

    each: int
    capacity: int


class _Local:
    """The buckets of this process: name -> when it is full again, microseconds of the monotonic clock."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._full: dict[str, int] = {}

    def wait(self, name: str, rate: _Rate) -> int:
        now = time.monotonic_ns() // 1000
        with self._lock:
            if len(self._full) >= _MAX_LOCAL:
                self._full = {key: full for key, full in self._full.items() if full > now}
            full = max(self._full.get(name, now), now)
            wait = full + rate.each - rate.capacity - now
            if wait <= 0:
                self._full[name] = full + rate.each
        return max(wait, 0)


_local = _Local()
_redis_away_until = 0.0


def take(name: str, *, per_second: int, burst: int) -> int:
    """Count one call of `name`; how many seconds it has to wait, 0 where the call is allowed.

    per_second: calls for long, 0 for any number; burst: calls at once.
    """
    if per_second == 0:
        return 0
    each = 1_000_000 // per_second
    return math.ceil(_wait(name, _Rate(each, each * burst)) / 1_000_000)


def _wait(name: str, rate: _Rate) -> int:
    global _redis_away_until
    url = settings.QUORATE.get("REDIS_URL", "")
    if url and time.monotonic() >= _redis_away_until:
        try:
            return _counted(url, f"{_PREFIX}{name}", rate)
        except RedisError as error:
            _redis_away_until = time.monotonic() + _PAUSE_S
            logger.warning("each web process counts calls by itself: Redis: %s", error)
    return _local.wait(name, rate)


def _counted(url: str, key: str, rate: _Rate) -> int:
    # By its text: Redis keeps it compiled all the same, and need not have it after a restart.
    wait: Any = redis_client(url, _SOCKET_TIMEOUT_S).eval(_SCRIPT, 1, key, rate.each, rate.capacity)
    return int(wait)
