"""A token bucket rate limiter. Each bucket is stored as the time at which it will be full again (GCRA).

All web processes share the buckets in Redis. If Redis is not configured or is down, each process counts by
itself, because a rate limit must not cause an outage.
"""

import logging
import math
import threading
import time
from dataclasses import dataclass
from typing import Any

from redis.exceptions import RedisError

from foundation.app_settings import app_settings
from foundation.runtime.redis_client import redis_client

logger = logging.getLogger("quorate.api")

_PREFIX = "quorate:rate:"
_SOCKET_TIMEOUT_S = 0.25
# After a failure Redis is skipped for this long, so that not every request waits for the timeout.
_PAUSE_S = 2.0
_MAX_LOCAL_BUCKETS = 10_000

# KEYS[1] is the bucket. ARGV holds the cost of one request and the bucket's capacity, both in microseconds.
# The script uses the clock of Redis, which all processes share. It returns the microseconds to wait, or 0 if
# the request is allowed.
#
# If the clock of Redis was set back, the stored time can lie further ahead than that of an empty bucket. The
# script then treats the bucket as empty.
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
    """The cost of one request and the capacity of the bucket, both in microseconds."""

    cost: int
    capacity: int


class _LocalBuckets:
    """The buckets of this process, each stored as the monotonic time (microseconds) when it is full again."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._full_at: dict[str, int] = {}

    def consume(self, name: str, rate: _Rate) -> int:
        """Count one request and return the microseconds to wait, or 0 if the request is allowed."""
        now = time.monotonic_ns() // 1000
        with self._lock:
            if len(self._full_at) >= _MAX_LOCAL_BUCKETS:
                self._full_at = {key: full for key, full in self._full_at.items() if full > now}
            full = max(self._full_at.get(name, now), now)
            wait = full + rate.cost - rate.capacity - now
            if wait <= 0:
                self._full_at[name] = full + rate.cost
        return max(wait, 0)


_local = _LocalBuckets()
_skip_redis_until = 0.0


def consume(name: str, *, per_second: float, burst: int) -> int:
    """Count one request in the bucket `name`, and return the seconds to wait, or 0 if the request is allowed.

    `per_second` is the sustained rate, where 0 means no limit. `burst` is the number of requests allowed at
    once.
    """
    if per_second == 0:
        return 0
    cost = int(1_000_000 / per_second)
    return math.ceil(_consume_shared_or_local(name, _Rate(cost, cost * burst)) / 1_000_000)


def _consume_shared_or_local(name: str, rate: _Rate) -> int:
    """Count one request in Redis, or locally if Redis is unavailable. Return the microseconds to wait."""
    global _skip_redis_until
    url = app_settings.REDIS_URL
    if url and time.monotonic() >= _skip_redis_until:
        try:
            return _consume_in_redis(url, f"{_PREFIX}{name}", rate)
        except RedisError as error:
            _skip_redis_until = time.monotonic() + _PAUSE_S
            logger.warning("Redis is unavailable, so rate limits are counted per web process: %s", error)
    return _local.consume(name, rate)


def _consume_in_redis(url: str, key: str, rate: _Rate) -> int:
    # EVAL is used instead of EVALSHA: Redis caches the compiled script anyway, and may lose it in a restart.
    wait: Any = redis_client(url, _SOCKET_TIMEOUT_S).eval(_SCRIPT, 1, key, rate.cost, rate.capacity)
    return int(wait)
