"""The wait loop of long polls. A waiting request holds neither a thread nor a database connection."""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from typing import TypeVar

from django.conf import settings

from quorate.runtime import pubsub, shutdown
from quorate.runtime.thread_pool import in_thread

T = TypeVar("T")

# A lost wake-up (Redis is down, or a process died right after its commit) delays a poll by at most this.
_RECHECK_S = 2.0
# A caller has one poll, and a few more may hang on broken connections. Beyond this number its oldest ends.
_MAX_POLLS = 4
_polls: defaultdict[str, list[pubsub.Doorbell]] = defaultdict(list)


async def poll_until(
    done: Callable[[T], bool],
    value: T,
    read: Callable[[], T],
    *,
    doorbell: pubsub.Doorbell,
    deadline: float,
    recheck_s: float,
) -> T:
    """Return `value`, or the first result of `read` that is `done`, or the last result at the deadline.

    `read` runs in a worker thread after each wake-up, and at least every `recheck_s` seconds. Create
    `subscription` before reading `value`, so that no wake-up is lost. `deadline` is a time of the event loop.
    """
    clock = asyncio.get_running_loop().time
    while not done(value) and (left := deadline - clock()) > 0:
        await doorbell.wait(min(left, recheck_s))
        value = await in_thread(read)
    return value


async def wait(
    value: T,
    read: Callable[[], T],
    *,
    caller: str,
    doorbell: pubsub.Doorbell,
    wait_ms: int,
    most: int = _MAX_POLLS,
) -> T:
    """Run a client's long poll with `poll_until`, until `value` or a result of `read` is truthy.

    The poll lasts at most `wait_ms` and LONG_POLL_S. It also ends when the process shuts down, and when it is
    the oldest of more than `max_polls` polls of the same caller.
    """
    deadline = asyncio.get_running_loop().time() + min(wait_ms / 1000, settings.QUORATE["LONG_POLL_S"])
    polls = _polls[caller]
    polls.append(doorbell)
    if len(polls) > most:
        polls.pop(0).ring()

    def done(result: T) -> bool:
        return bool(result) or shutdown.told() or doorbell not in polls

    try:
        return await poll_until(done, value, read, doorbell=doorbell, deadline=deadline, recheck_s=_RECHECK_S)
    finally:
        if doorbell in polls:
            polls.remove(doorbell)
        if not polls:
            _polls.pop(caller, None)
