"""A limit on how many requests with the same key run at once in this process.

Requests that need the same database lock would otherwise occupy every thread while they wait for it, and
starve the requests of the nodes. A request that waits here holds neither a thread nor a connection.
"""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from weakref import WeakValueDictionary

# A few requests run at once, so that one can use the lock while the others wait for an RPC provider.
MAX_CONCURRENT = 4
_semaphores: WeakValueDictionary[Hashable, asyncio.Semaphore] = WeakValueDictionary()


async def run_limited[T](key: Hashable | None, run: Callable[[], Awaitable[T]]) -> T:
    """Await `run` when it is this request's turn among those with `key`. None means no limit."""
    if key is None:
        return await run()
    semaphore = _semaphores.setdefault((asyncio.get_running_loop(), key), asyncio.Semaphore(MAX_CONCURRENT))
    async with semaphore:
        return await run()
