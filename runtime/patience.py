"""A caller that says `Prefer: wait=10` (RFC 7240, 4.3) is answered when what it waits for has happened.

The view answers as ever, in its thread. Where it says that a better answer is to come, the call waits for
that without a thread or a connection to the database, and gets the last one when the time is over.
"""

import logging
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from django.http import HttpRequest
from django.http.response import HttpResponseBase

from runtime import polling, wakeups

logger = logging.getLogger(__name__)

HEADER = "Prefer"
_WAIT = re.compile(r'(?:^|,)\s*wait\s*=\s*"?([0-9]{1,9})"?\s*(?:[,;]|$)', re.IGNORECASE)
_MAX_HEADER = 256
# Of one caller in one process; each looks again now and then. Beyond that its oldest one is answered.
MAX_WAITING = 256


@dataclass(frozen=True)
class Look:
    """An answer; true where no better one is to come."""

    response: HttpResponseBase
    final: bool

    def __bool__(self) -> bool:
        return self.final


class Patience:
    """What a view tells a call that would wait; from its thread."""

    def __init__(self, doorbell: wakeups.Doorbell) -> None:
        self._doorbell = doorbell
        self.waits: tuple[str, Callable[[], Look | None]] | None = None

    def listen(self, key: str) -> None:
        """To this ring from now on: before the view reads, or commits what leads to it."""
        self._doorbell.listen(key)

    def wait(self, caller: str, look: Callable[[], Look | None]) -> None:
        """A better answer may come, which `look` finds; with None the call gets the one that it has."""
        self.waits = caller, look


def of(request: HttpRequest) -> Patience | None:
    """None where the call does not wait."""
    return getattr(request, "_patience", None)


async def answered(request: HttpRequest, view: Callable[[], Awaitable[HttpResponseBase]]) -> HttpResponseBase:
    """What the view answers, or a better answer that comes within the caller's time."""
    asked = _WAIT.search(request.META.get("HTTP_PREFER", "")[:_MAX_HEADER])
    if asked is None or not int(asked[1]):
        return await view()
    async with wakeups.subscribe() as doorbell:
        patience = vars(request)["_patience"] = Patience(doorbell)
        response = await view()
        # What a view has promised is void where it failed afterwards.
        if patience.waits is None or response.status_code >= 400:
            return response
        return await _last(response, *patience.waits, doorbell, int(asked[1]))


async def _last(
    first: HttpResponseBase,
    caller: str,
    look: Callable[[], Look | None],
    doorbell: wakeups.Doorbell,
    seconds: int,
) -> HttpResponseBase:
    last = Look(first, final=False)

    def again() -> Look:
        nonlocal last
        try:
            found = look()
        except Exception:
            # An error would say that nothing was changed, where a POST has made something.
            logger.exception("a call that waits gets the answer that it has")
            found = None
        last = Look(last.response, final=True) if found is None else found
        return last

    await polling.wait(
        last, again, caller=caller, doorbell=doorbell, wait_ms=1000 * seconds, most=MAX_WAITING
    )
    return last.response
