"""Long polling for the result of an RPC request that needs approvals, without occupying a thread."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import TypeVar

from quorate.rpc import submissions
from quorate.rpc.models import Asked, RpcKey
from quorate.runtime import long_poll, pubsub
from quorate.runtime.thread_pool import run_in_thread

T = TypeVar("T")

# The limit stays below the 10 seconds after which viem times out.
MAX_WAIT_S = 8.0
# The state is also polled, because notifications can be lost and the RPC provider can be unavailable.
_RECHECK_S = 1.0


def wait_deadline() -> float:
    """Return the deadline of a request that starts now, on the event loop's clock."""
    return asyncio.get_running_loop().time() + MAX_WAIT_S


async def wait_for_result(
    key: RpcKey, submit: Callable[[], T | Asked], poll: Callable[[Asked], T | None], deadline: float
) -> T:
    """Run `submit` and return its result. If that is an `Asked` record, wait until `poll` has a result.

    Raises `RpcError` if the request fails or is still pending at `deadline`.
    """
    # Subscribe before submitting, so that no notification is missed in between.
    async with pubsub.subscribe(pubsub.events_key(str(key.vault.organisation_id))) as subscription:
        submission = await run_in_thread(submit)
        if not isinstance(submission, Asked):
            return submission
        read = partial(poll, submission)
        result = await long_poll.poll_until(
            lambda found: found is not None,
            await run_in_thread(read),
            read,
            subscription=subscription,
            deadline=deadline,
            recheck_s=_RECHECK_S,
        )
        if result is None:
            raise submissions.pending_error(submission)
        return result
