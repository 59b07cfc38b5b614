"""A long poll that waits for news holds no thread and no database connection."""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from typing import TypeVar

from django.conf import settings

from runtime import stopping, wakeups
from runtime.threads import in_thread

T = TypeVar("T")

# A ring that was lost (Redis away, a process killed between commit and ring) delays a poll by this at most.
_RECHECK_S = 2.0
# A caller polls once; a few more may hang on connections that broke. Beyond that its oldest poll is answered.
_MAX_POLLS = 4
_polls: defaultdict[str, list[wakeups.Doorbell]] = defaultdict(list)


async def wait(
    news: T,
    read: Callable[[], T],
    *,
    caller: str,
    doorbell: wakeups.Doorbell,
    wait_ms: int,
    most: int = _MAX_POLLS,
) -> T:
    """`news` if it is true, else what `read` finds as soon as that is true, or when the time is over.

    doorbell: subscribed before `news` was read, so that no ring falls in between; most: how many polls the
    caller may have.
    """
    clock = asyncio.get_running_loop().time
    end = clock() + min(wait_ms / 1000, settings.QUORATE["LONG_POLL_S"])
    polls = _polls[caller]
    polls.append(doorbell)
    if len(polls) > most:
        polls.pop(0).ring()
    try:
        while not (news or stopping.told()) and doorbell in polls and (left := end - clock()) > 0:
            await doorbell.wait(min(left, _RECHECK_S))
            news = await in_thread(read)
        return news
    finally:
        if doorbell in polls:
            polls.remove(doorbell)
        if not polls:
            _polls.pop(caller, None)
