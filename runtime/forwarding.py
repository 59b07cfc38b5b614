"""A question of one web process to another, on whatever machine, through Redis.

Each listens on a channel of its own, and Redis tells who publishes whether anybody heard. Nothing rests on
it: who gets no answer does the work itself, so work may also be done twice. Whoever can write to Redis must
not answer in a process's place, so each message has a MAC under the site's secret.
"""

import asyncio
import hmac
import itertools
import logging
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

import redis.asyncio
from django.conf import settings
from django.utils.crypto import salted_hmac
from redis.exceptions import RedisError

from runtime import wakeups

logger = logging.getLogger(__name__)

_PREFIX = "quorate:process:"
_QUESTION, _ANSWER = b"?", b"!"
_MAC_SIZE = 32
# Redis hangs up on a listener for whom some megabytes wait.
_MAX_BYTES = 1 << 19
# One that is killed while it works says nothing.
_PATIENCE_S = 2.0


class Gone(Exception):
    """The process does not listen, or does not answer."""


class Forwarding:
    """answer: what this process does with a question, b"" where it cannot. name: by which it is asked."""

    def __init__(
        self, answer: Callable[[bytes], Awaitable[bytes]], name: Callable[[], str] = wakeups.process
    ) -> None:
        self._answer = answer
        self._name = name
        # There is one while this process hears what it is told.
        self._client: redis.asyncio.Redis | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._numbers = itertools.count()
        self._waiting: dict[bytes, asyncio.Future[bytes]] = {}

    def join(self) -> None:
        """Take part, from the event loop that serves."""
        if _has_redis():
            self._start(wakeups.listen(_PREFIX + self._name(), self._heard, self._connected))

    async def leave(self) -> None:
        """Be gone for the others."""
        self._client = None
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def ask(self, process: str, question: bytes) -> bytes:
        """Its answer; b"" where it has none, or cannot be asked just now. Raises Gone."""
        if not _has_redis():
            raise Gone  # such a site has one process at a time
        if not self._listens() or len(question) > _MAX_BYTES:
            return b""
        number = b"%d" % next(self._numbers)
        answer: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        self._waiting[number] = answer
        try:
            async with asyncio.timeout(_PATIENCE_S):
                if not await self._say(process, _QUESTION, number, question):
                    raise Gone
                return await answer
        except RedisError:
            return b""
        except TimeoutError:
            if not self._listens():
                return b""  # it may have answered
            logger.warning("web process %s does not answer", process)
            raise Gone from None
        finally:
            del self._waiting[number]

    async def _say(self, process: str, kind: bytes, number: bytes, content: bytes) -> bool:
        """Whether anybody heard it. Raises RedisError."""
        if self._client is None:
            raise redis.ConnectionError("not connected")
        message = b" ".join((kind, self._name().encode(), number, content))
        return bool(await self._client.publish(_PREFIX + process, _mac(process, message) + message))

    def _listens(self) -> bool:
        return self._client is not None

    def _connected(self, client: redis.asyncio.Redis | None) -> None:
        self._client = client

    def _heard(self, said: bytes) -> None:
        mac, message = said[:_MAC_SIZE], said[_MAC_SIZE:]
        if not hmac.compare_digest(mac, _mac(self._name(), message)):
            logger.warning("a message for this process is of none of this site: do all have one SECRET_KEY?")
            return
        kind, sender, number, content = message.split(b" ", 3)
        if kind == _QUESTION:
            self._start(self._reply(sender.decode(), number, content))
        elif (waiting := self._waiting.get(number)) is not None and not waiting.done():
            waiting.set_result(content)

    async def _reply(self, process: str, number: bytes, question: bytes) -> None:
        try:
            await self._say(process, _ANSWER, number, await self._answer(question))
        except RedisError as error:
            logger.warning("no answer to web process %s, which does it itself: %s", process, error)

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


def _mac(process: str, message: bytes) -> bytes:
    """Of a message for that process, which is never called so again, nor gives a number twice."""
    return salted_hmac(
        "quorate/forwarding/v1", process.encode() + b" " + message, algorithm="sha256"
    ).digest()


def _has_redis() -> bool:
    return bool(settings.QUORATE["WAKEUPS"] == "redis")
