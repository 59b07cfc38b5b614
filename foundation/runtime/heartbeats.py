"""Heartbeats of the workers, beat and the sweeper, which show whether background jobs are being run.

A heartbeat is a Redis key with an expiry. Its age is computed from the remaining TTL, so the clocks of
different machines are never compared. A single-process deployment stores the heartbeats in memory.
"""

import contextlib
import time
from typing import Any

import redis

from foundation.app_settings import app_settings
from foundation.runtime.redis_client import redis_client

WORKER, BEAT, SWEEP = "worker", "beat", "sweep"
# Only `is_anything_running` reads the heartbeat of the web processes.
WEB = "web"
INTERVAL_S = 3.0
# An older heartbeat is stale. The sweeper gets more time, because a sweep waits in the queue behind other
# tasks.
MAX_AGE_S = {WORKER: 10.0, BEAT: 10.0, SWEEP: 30.0}
_TTL_S = 24 * 3600.0
_PREFIX = "quorate:alive:"
_SOCKET_TIMEOUT_S = 1.0

# This holds the monotonic time of each component's last heartbeat in this process.
_last_recorded: dict[str, float] = {}


def name_worker(queue: str | None) -> str:
    """Return the component whose heartbeat shows that a queue has a worker."""
    return f"{WORKER}_{queue}" if queue in app_settings.SEPARATE_QUEUES else WORKER


def list_components() -> list[str]:
    return [*MAX_AGE_S, *map(name_worker, app_settings.SEPARATE_QUEUES)]


def record(component: str) -> None:
    """Record a heartbeat of `component`, at most once every `INTERVAL_S` seconds in this process."""
    now = time.monotonic()
    if now - _last_recorded.get(component, -INTERVAL_S) < INTERVAL_S:
        return
    _last_recorded[component] = now
    if client := shared_redis():
        # Errors can be ignored: while Redis is down, no task is delivered and no heartbeat can be read.
        with contextlib.suppress(redis.RedisError):
            client.set(f"{_PREFIX}{component}", 1, px=int(_TTL_S * 1000))


def read_ages() -> dict[str, float | None]:
    """Return the age in seconds of each component's last heartbeat, or None if there was none within a day.

    Raises RedisError if Redis is down or rejects writes, because it can then store neither heartbeats nor
    tasks.
    """
    components = list_components()
    if client := shared_redis():
        # Unlike a pipeline, a single command fails at once while Redis is known to be silent. Otherwise
        # /metrics would be so slow that Prometheus reports the coordinator as down.
        client.set(f"{_PREFIX}probe", 1, px=1000)
        with client.pipeline(transaction=False) as pipeline:
            for component in components:
                pipeline.pttl(f"{_PREFIX}{component}")
            ttls_ms = pipeline.execute()
        raw_ages = [_TTL_S - ttl_ms / 1000 if ttl_ms >= 0 else None for ttl_ms in ttls_ms]
    else:
        now = time.monotonic()
        raw_ages = [
            now - _last_recorded[component] if component in _last_recorded else None
            for component in components
        ]
    # A negative age means that the clock of Redis was set back. A live component will soon write a new
    # heartbeat.
    valid_ages = [age if age is not None and age >= 0 else None for age in raw_ages]
    return dict(zip(components, valid_ages, strict=True))


def check_alive(known_ages: dict[str, float | None] | None = None) -> dict[str, bool]:
    """Return, for each queue's worker, beat and the sweeper, whether its heartbeat is fresh.

    `known_ages` is a result of `read_ages` to reuse. Without it Redis is queried, which may raise RedisError.
    """
    return {
        component: age is not None and age < MAX_AGE_S.get(component, MAX_AGE_S[WORKER])
        for component, age in (known_ages or read_ages()).items()
    }


def is_anything_running() -> bool:
    """Return whether a process of a coordinator uses this Redis. Raises RedisError.

    The last heartbeat of a stopped process stays fresh for a while, so this waits for another one.
    """
    if not (client := shared_redis()):
        return False
    keys = [f"{_PREFIX}{each}" for each in (WEB, *list_components())]
    previous_s = 0.0
    while 0 <= (age_s := _TTL_S - max(map(client.pttl, keys)) / 1000) < MAX_AGE_S[WORKER]:
        if age_s < previous_s:
            return True
        previous_s = age_s
        time.sleep(0.2)
    return False


def shared_redis() -> Any:
    """Return a client of the Redis that all processes share, or None if there is only this process."""
    url = app_settings.REDIS_URL if app_settings.WAKEUPS == "redis" else ""
    return redis_client(url, _SOCKET_TIMEOUT_S) if url else None
