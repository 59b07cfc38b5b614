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

from quorate.runtime import long_poll, pubsub

logger = logging.getLogger(__name__)

HEADER = "Prefer"
_WAIT = re.compile(r'(?:^|,)\s*wait\s*=\s*"?([0-9]{1,9})"?\s*(?:[,;]|$)', re.IGNORECASE)
_MAX_HEADER = 256
# This limits the waiting requests of one client in one process, because each of them polls the database. If
# there are more, the oldest request gets its response immediately.
MAX_WAITING = 256


@dataclass(frozen=True)
class Look:
    """A response, and whether it is final. The object is truthy if the response is final."""

    response: HttpResponseBase
    final: bool

    def __bool__(self) -> bool:
        return self.final


class Patience:
    """The object through which a view, from its thread, asks for its request to wait for a later response."""

    def __init__(self, subscription: pubsub.Doorbell) -> None:
        self._doorbell = subscription
        self.waits: tuple[str, Callable[[], Look | None]] | None = None

    def listen(self, key: str) -> None:
        """Subscribe to the wake-up `key`. Call this before reading the state or committing what will change
        it.
        """
        self._doorbell.listen(key)

    def wait(self, caller: str, poll: Callable[[], Look | None]) -> None:
        """Make the request wait after the view returns, and call `poll` to get each newer response.

        `caller` identifies the client, for the limit on waiting requests. If `poll` returns None, the wait
        ends with the latest response.
        """
        self.waits = caller, poll


def of(request: HttpRequest) -> Patience | None:
    """Return the request's `Patience`, or None if the client did not ask to wait."""
    return getattr(request, "_prefer_wait", None)


async def answered(request: HttpRequest, view: Callable[[], Awaitable[HttpResponseBase]]) -> HttpResponseBase:
    """Run `view` and return its response, or a later one that is ready within the client's waiting time."""
    match = _WAIT.search(request.META.get("HTTP_PREFER", "")[:_MAX_HEADER])
    if match is None or not int(match[1]):
        return await view()
    async with pubsub.subscribe() as subscription:
        waiter = vars(request)["_prefer_wait"] = Patience(subscription)
        response = await view()
        # A view that asked to wait but then failed does not wait.
        if waiter.waits is None or response.status_code >= 400:
            return response
        return await _last(response, *waiter.waits, subscription, int(match[1]))


async def _last(
    first: HttpResponseBase,
    caller: str,
    poll: Callable[[], Look | None],
    subscription: pubsub.Doorbell,
    seconds: int,
) -> HttpResponseBase:
    """Poll until the response is final or `seconds` have passed, and return the latest response."""
    latest = Look(first, final=False)

    def poll_again() -> Look:
        nonlocal latest
        try:
            result = poll()
        except Exception:
            # An error response would tell the client that nothing changed, although its POST has been
            # committed.
            logger.exception("a call that waits gets the answer that it has")
            result = None
        latest = Look(latest.response, final=True) if result is None else result
        return latest

    await long_poll.wait(
        latest, poll_again, caller=caller, doorbell=subscription, wait_ms=1000 * seconds, most=MAX_WAITING
    )
    return latest.response
