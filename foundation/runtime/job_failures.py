"""The counts of failed steps, which Redis carries from the workers to /metrics."""

from collections import Counter
from contextlib import suppress

import redis

from foundation.runtime.heartbeats import shared_redis

ERROR, LEASE_LOST, OVERDUE = REASONS = "error", "lease_lost", "overdue"
_KEY = "quorate:job-failures"
_counts = Counter[str]()


def record(kind: str, reason: str) -> None:
    _counts[f"{kind} {reason}"] += 1
    with suppress(redis.RedisError):
        if client := shared_redis():
            client.hincrby(_KEY, f"{kind} {reason}")


def read_counts() -> Counter[str]:
    """Return the counts by "kind reason". Raises RedisError."""
    if client := shared_redis():
        return Counter({name.decode(): int(count) for name, count in client.hgetall(_KEY).items()})
    return _counts
