"""The factory for all Redis clients of the coordinator, with timeouts and TCP keepalives.

Keepalives find an idle connection whose peer has vanished. A frozen server or a proxy still acknowledges TCP,
so every command also has a timeout, and a subscriber must send PING and wait for the reply.

With Sentinel, a client asks for the master's address whenever it connects. So the same timeouts that end a
dead connection also lead the client to the new master.
"""

import socket
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import cache, cached_property
from typing import Any

import redis
import redis.asyncio
from redis.connection import DefaultParser
from redis.sentinel import MasterNotFoundError

from foundation.runtime.circuit_breaker import CircuitBreaker
from foundation.runtime.redis_sentinel import SentinelAddress

# The first probe is sent after 5 idle seconds, and the connection is dropped 6 seconds later. macOS has no
# TCP_KEEPIDLE.
_KEEPALIVE = {
    getattr(socket, name): value
    for name, value in {"TCP_KEEPIDLE": 5, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 3}.items()
    if hasattr(socket, name)
}
# A silent Sentinel delays the question to the next Sentinel by at most this.
_SENTINEL_TIMEOUT_S = 1.0


class DemotedError(redis.ReadOnlyError, redis.ConnectionError):
    """The reply of a server that has become a replica. As a connection error, it closes its connection.

    A pool would otherwise keep that connection for ever, although the host name or the proxy in REDIS_URL
    already leads to the new master.
    """


# Kombu builds its own clients, so only the table that all parsers share reaches every connection.
DefaultParser.EXCEPTION_CLASSES["READONLY"] = DemotedError


def socket_options(timeout_s: float) -> dict[str, Any]:
    """Return the connection options for redis-py and Kombu. `timeout_s` limits connecting and each reply."""
    return {
        "socket_connect_timeout": timeout_s,
        "socket_timeout": timeout_s,
        "socket_keepalive": True,
        "socket_keepalive_options": _KEEPALIVE,
    }


class FailFastRedis(redis.Redis):
    """A client whose commands fail immediately for a short time after a command has timed out.

    Without this, a silent Redis would add a timeout to every request and occupy all threads.
    """

    @cached_property
    def _breaker(self) -> CircuitBreaker:
        return CircuitBreaker(self.get_connection_kwargs()["socket_timeout"])

    def execute_command(self, *args: Any, **options: Any) -> Any:
        if not self._breaker.allows_call():
            raise redis.TimeoutError("Redis is skipped, because a recent command timed out")
        report = self._breaker.succeeded
        try:
            return super().execute_command(*args, **options)  # type: ignore[no-untyped-call]
        except redis.TimeoutError, MasterNotFoundError:
            report = self._breaker.failed
            raise
        finally:
            report()


@cache
def redis_client(url: str, timeout_s: float) -> redis.Redis:
    """Return the client that the threads of this process share for this URL and timeout."""
    if not url:
        raise redis.ConnectionError("this process must not use Redis")
    if (address := SentinelAddress.parse(url)) is None:
        return FailFastRedis.from_url(url, **socket_options(timeout_s))
    sentinel_class: Any = redis.Sentinel
    sentinel = sentinel_class(address.sentinels, sentinel_kwargs=_sentinel_options(address, timeout_s))
    client: redis.Redis = sentinel.master_for(
        address.master_name, FailFastRedis, **address.master_options(), **socket_options(timeout_s)
    )
    return client


@asynccontextmanager
async def subscriber_client(url: str, timeout_s: float) -> AsyncIterator[redis.asyncio.Redis]:
    """Open a new asyncio client for a subscription."""
    # With protocol 3, the client would format a log line for every message.
    options: dict[str, Any] = socket_options(timeout_s) | {"protocol": 2}
    async with AsyncExitStack() as clients:
        if (address := SentinelAddress.parse(url)) is None:
            client = redis.asyncio.Redis.from_url(url, **options)
        else:
            sentinel_class: Any = redis.asyncio.Sentinel
            sentinel = sentinel_class(
                address.sentinels, sentinel_kwargs=_sentinel_options(address, timeout_s)
            )
            for each in sentinel.sentinels:
                clients.push_async_callback(each.aclose)
            client = sentinel.master_for(address.master_name, **address.master_options(), **options)
        yield await clients.enter_async_context(client)


def broker_settings(
    url: str, transport_options: dict[str, Any]
) -> tuple[str, dict[str, Any], dict[str, Any] | bool]:
    """Return Celery's `broker_url`, `broker_transport_options` and `broker_use_ssl` for REDIS_URL."""
    if (address := SentinelAddress.parse(url)) is None:
        return url, transport_options, False
    sentinel_options = {
        "master_name": address.master_name,
        "sentinel_kwargs": _sentinel_options(address, _SENTINEL_TIMEOUT_S),
    }
    return address.broker_url(), transport_options | sentinel_options, address.tls or False


def _sentinel_options(address: SentinelAddress, timeout_s: float) -> dict[str, Any]:
    return address.sentinel_options() | socket_options(min(timeout_s, _SENTINEL_TIMEOUT_S))
