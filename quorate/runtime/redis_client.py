"""The Redis clients that the threads of a process share."""

from functools import cache

import redis


@cache
def redis_client(url: str, timeout_s: float) -> redis.Redis:
    """Return the client for this address. `timeout_s` limits connecting and each command."""
    return redis.Redis.from_url(url, socket_connect_timeout=timeout_s, socket_timeout=timeout_s)
