"""Signs of life of workers, of beat and of the sweeps, for who asks whether jobs are done.

A sign is a key in Redis that ends by itself, and what is left of its time says how old it is: no two
machines' clocks are compared. Where one process does all, its own memory has them.
"""

import contextlib
import time

import redis
from django.conf import settings

from runtime.redis_client import redis_client

WORKER, BEAT, SWEEP = "worker", "beat", "sweep"
EVERY_S = 3.0
# How old a sign may be. A sweep waits in the queue behind other work.
FRESH_S = {WORKER: 10.0, BEAT: 10.0, SWEEP: 30.0}
_KEPT_S = 24 * 3600.0
_PREFIX = "quorate:alive:"
_SOCKET_TIMEOUT_S = 1.0

# When a part of this process has last given its sign, by the monotonic clock.
_given: dict[str, float] = {}


def give(part: str) -> None:
    """Show that `part` lives; asks nothing of Redis where that was shown a moment ago."""
    now = time.monotonic()
    if now - _given.get(part, -EVERY_S) < EVERY_S:
        return
    _given[part] = now
    if url := _redis_url():
        # Without Redis nobody is called, and nobody finds a sign either.
        with contextlib.suppress(redis.RedisError):
            redis_client(url, _SOCKET_TIMEOUT_S).set(f"{_PREFIX}{part}", 1, px=int(_KEPT_S * 1000))


def ages() -> dict[str, float | None]:
    """How many seconds ago each part has given its last sign; None: not within a day.

    Raises RedisError, also where Redis takes no writes: then it has no new signs, and calls nobody.
    """
    if url := _redis_url():
        with redis_client(url, _SOCKET_TIMEOUT_S).pipeline(transaction=False) as pipeline:
            pipeline.set(f"{_PREFIX}probe", 1, px=1000)
            for part in FRESH_S:
                pipeline.pttl(f"{_PREFIX}{part}")
            _, *left = pipeline.execute()
        found = [_KEPT_S - each / 1000 if each >= 0 else None for each in left]
    else:
        now = time.monotonic()
        found = [now - _given[part] if part in _given else None for part in FRESH_S]
    # One from a time to come: the clock of Redis was set back since. Who lives gives another soon.
    known = [age if age is not None and age >= 0 else None for age in found]
    return dict(zip(FRESH_S, known, strict=True))


def alive(found: dict[str, float | None] | None = None) -> dict[str, bool]:
    """Of each part, whether there is one. found: what `ages` has said. Raises RedisError."""
    return {part: age is not None and age < FRESH_S[part] for part, age in (found or ages()).items()}


def _redis_url() -> str:
    return str(settings.QUORATE["REDIS_URL"]) if settings.QUORATE["WAKEUPS"] == "redis" else ""
