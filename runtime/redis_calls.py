"""Commands to Redis on the way of a call, over connections that rest between them.

The library's client tries each one that it takes from its pool, which took longer than the command.
"""

import os
from collections import defaultdict
from contextlib import suppress
from typing import Any

import redis

# By address, time-out and process: after a fork they are the parent's.
_resting: defaultdict[tuple[str, float, int], list[Any]] = defaultdict(list)


def say(url: str, timeout_s: float, *command: str | int) -> Any:
    """The answer, from any thread. It may be done twice where the connection broke. Raises RedisError."""
    resting = _resting[url, timeout_s, os.getpid()]
    # There may be none, and the server may have ended it long ago.
    with suppress(IndexError, redis.ConnectionError):
        return _said(resting.pop(), command, resting)
    pool = redis.ConnectionPool.from_url(url, socket_connect_timeout=timeout_s, socket_timeout=timeout_s)
    return _said(pool.make_connection(), command, resting)


def _said(connection: Any, command: tuple[str | int, ...], resting: list[Any]) -> Any:
    try:
        connection.send_command(*command, check_health=False)
        answer = connection.read_response()
    except BaseException:
        connection.disconnect()
        raise
    resting.append(connection)
    return answer
