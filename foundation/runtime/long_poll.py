"""The wait loop of long polls. A waiting request holds neither a thread nor a database connection."""

import asyncio
from collections import defaultdict
from collections.abc import Callable

from foundation.app_settings import app_settings
from foundation.runtime import pubsub, shutdown
from foundation.runtime.thread_pool import run_in_thread

# A lost wake-up (Redis is down, or a process died right after its commit) delays a poll by at most this.
_RECHECK_S = 2.0
# A caller needs one poll, but a few more may hang on broken connections. If it opens more polls than this,
# its oldest poll ends.
_MAX_POLLS = 4
_polls: defaultdict[str, list[pubsub.Subscription]] = defaultdict(list)


async def poll_until[T](
    done: Callable[[T], bool],
    value: T,
    read: Callable[[], T],
    *,
    subscription: pubsub.Subscription,
    deadline: float,
    recheck_s: float,
) -> T:
    """Return `value`, or the first result of `read` that is `done`, or the last result at the deadline.

    `read` runs in a worker thread after each wake-up, and at least every `recheck_s` seconds. Create
    `subscription` before reading `value`, so that no wake-up is lost. `deadline` is a time of the event loop.
    """
    clock = asyncio.get_running_loop().time
    while not done(value) and (left := deadline - clock()) > 0:
        await subscription.wait(min(left, recheck_s))
        value = await run_in_thread(read)
    return value


async def run_long_poll[T](
    value: T,
    read: Callable[[], T],
    *,
    caller: str,
    subscription: pubsub.Subscription,
    wait_ms: int,
    max_polls: int = _MAX_POLLS,
) -> T:
    """Run a client's long poll with `poll_until`, until `value` or a result of `read` is truthy.

    The poll lasts at most `wait_ms` and LONG_POLL_S. It also ends when the process shuts down, and when it is
    the oldest of more than `max_polls` polls of the same caller.
    """
    deadline = asyncio.get_running_loop().time() + min(wait_ms / 1000, app_settings.LONG_POLL_S)
    polls = _polls[caller]
    polls.append(subscription)
    if len(polls) > max_polls:
        polls.pop(0).wake()

    def done(result: T) -> bool:
        return bool(result) or shutdown.is_requested() or subscription not in polls

    try:
        return await poll_until(
            done, value, read, subscription=subscription, deadline=deadline, recheck_s=_RECHECK_S
        )
    finally:
        if subscription in polls:
            polls.remove(subscription)
        if not polls:
            _polls.pop(caller, None)
