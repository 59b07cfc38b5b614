"""Commands to Redis on the way of a call: each thread says them over a connection of its own.

The library's client takes one from its pool, tries it and counts, which took longer than the command.
"""

import os
import threading
from typing import Any

import redis

_own = threading.local()


def say(url: str, timeout_s: float, *command: str | int) -> Any:
    """The answer. It may be done twice where the connection broke. Raises RedisError."""
    # After a fork they are the parent's.
    key = url, timeout_s, os.getpid()
    known: dict[Any, Any] = vars(_own)
    if key in known:
        try:
            return _said(known[key], command)
        except redis.ConnectionError:
            pass  # the server may have ended it long ago
    pool = redis.ConnectionPool.from_url(url, socket_connect_timeout=timeout_s, socket_timeout=timeout_s)
    known.pop(key, None)
    made: Any = pool.make_connection()
    made.connect()
    known[key] = made
    return _said(made, command)


def _said(connection: Any, command: tuple[str | int, ...]) -> Any:
    connection.send_command(*command, check_health=False)
    return connection.read_response()
