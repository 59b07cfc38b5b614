"""Support for `Prefer: wait=10` (RFC 7240, 4.3), which delays a response until the awaited result is ready.

The view runs as usual in its thread. If it reports that its response is not final, the request waits without
holding a thread or a database connection. When the time is up, the client gets the latest response.
"""

import logging
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from django.http import HttpRequest
from django.http.response import HttpResponseBase

from foundation.runtime import long_poll, pubsub

logger = logging.getLogger(__name__)

HEADER = "Prefer"
_WAIT = re.compile(r'(?:^|,)\s*wait\s*=\s*"?([0-9]{1,9})"?\s*(?:[,;]|$)', re.IGNORECASE)
_MAX_HEADER = 256
# This limits the waiting requests of one client in one process, because each of them polls the database. If
# there are more, the oldest request gets its response immediately.
MAX_WAITING = 256


@dataclass(frozen=True)
class PollResult:
    """A response, and whether it is final. The object is truthy if the response is final."""

    response: HttpResponseBase
    final: bool

    def __bool__(self) -> bool:
        return self.final


class PreferWait:
    """The object through which a view, from its thread, asks for its request to wait for a later response."""

    def __init__(self, subscription: pubsub.Subscription) -> None:
        self._subscription = subscription
        self.pending_poll: tuple[str, Callable[[], PollResult | None]] | None = None

    def listen(self, key: str) -> None:
        """Subscribe to the wake-up `key`. Call this before reading or changing the awaited state."""
        self._subscription.listen(key)

    def wait(self, caller: str, poll: Callable[[], PollResult | None]) -> None:
        """Make the request wait after the view returns, and call `poll` to get each newer response.

        `caller` identifies the client, for the limit on waiting requests. If `poll` returns None, the wait
        ends with the latest response.
        """
        self.pending_poll = caller, poll


def get_prefer_wait(request: HttpRequest) -> PreferWait | None:
    """Return the request's `PreferWait`, or None if the client did not ask to wait."""
    return getattr(request, "_prefer_wait", None)


async def respond_or_wait(
    request: HttpRequest, view: Callable[[], Awaitable[HttpResponseBase]]
) -> HttpResponseBase:
    """Run `view` and return its response, or a later one that is ready within the client's waiting time."""
    match = _WAIT.search(request.META.get("HTTP_PREFER", "")[:_MAX_HEADER])
    if match is None or not int(match[1]):
        return await view()
    async with pubsub.subscribe() as subscription:
        waiter = vars(request)["_prefer_wait"] = PreferWait(subscription)
        response = await view()
        # A view that asked to wait but then failed does not wait.
        if waiter.pending_poll is None or response.status_code >= 400:
            return response
        return await _poll_for_final_response(response, *waiter.pending_poll, subscription, int(match[1]))


async def _poll_for_final_response(
    first: HttpResponseBase,
    caller: str,
    poll: Callable[[], PollResult | None],
    subscription: pubsub.Subscription,
    seconds: int,
) -> HttpResponseBase:
    """Poll until the response is final or `seconds` have passed, and return the latest response."""
    latest = PollResult(first, final=False)

    def poll_again() -> PollResult:
        nonlocal latest
        try:
            result = poll()
        except Exception:
            # An error response would tell the client that nothing changed, although its POST has been
            # committed.
            logger.exception("polling failed for a waiting request; returning its latest response")
            result = None
        latest = PollResult(latest.response, final=True) if result is None else result
        return latest

    await long_poll.run_long_poll(
        latest,
        poll_again,
        caller=caller,
        subscription=subscription,
        wait_ms=1000 * seconds,
        max_polls=MAX_WAITING,
    )
    return latest.response
