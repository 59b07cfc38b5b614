"""Long polling for the result of an RPC request that needs approvals, without occupying a thread."""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable, Hashable
from typing import Any

from foundation.runtime import long_poll, pubsub
from foundation.runtime.concurrency_limit import run_limited
from foundation.runtime.thread_pool import run_in_thread

# The limit stays below the 10 seconds after which viem times out.
MAX_WAIT_S = 8.0
# The state is also polled, because wake-ups can be lost.
_RECHECK_S = 1.0


class PendingResult(ABC):
    """A result that depends on approvals. The methods run in worker threads, and may raise `RpcError`."""

    @abstractmethod
    def wakeup_key(self) -> str:
        """Return the key (`foundation.runtime.pubsub`) that is notified when the result may be ready."""

    @abstractmethod
    def poll(self) -> str | None:
        """Return the result, or None while it is pending."""

    @abstractmethod
    def at_deadline(self) -> str:
        """Return the best result that there is, or raise the error that tells the client what to do next."""


def wait_deadline() -> float:
    """Return the deadline of a request that starts now, on the event loop's clock."""
    return asyncio.get_running_loop().time() + MAX_WAIT_S


async def wait_for_result(
    submit: Callable[[], Any], deadline: float, concurrency_key: Hashable | None = None
) -> Any:
    """Run `submit` and return its result. If that is a `PendingResult`, wait for it until `deadline`."""
    pending = await run_limited(concurrency_key, lambda: run_in_thread(submit))
    if not isinstance(pending, PendingResult):
        return pending
    async with pubsub.subscribe(pending.wakeup_key()) as subscription:
        result = await long_poll.poll_until(
            lambda found: found is not None,
            await run_in_thread(pending.poll),
            pending.poll,
            subscription=subscription,
            deadline=deadline,
            recheck_s=_RECHECK_S,
        )
    return await run_in_thread(pending.at_deadline) if result is None else result
