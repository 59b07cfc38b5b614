"""Publish/subscribe for wake-ups: after a commit, `notify` wakes every request that has subscribed to a key.

Delivery is not guaranteed. A poll therefore subscribes, reads the database, waits, and reads again after a
wake-up or a timeout. `send` attaches a payload to the wake-up, so that a `Letterbox` need not read from the
database what another process has just written.

The WAKEUPS setting selects the backend. "memory" reaches the subscribers in this process. "redis" reaches all
web processes, over one connection per event loop that reconnects automatically. All subscribers are woken
after a reconnect, and periodically while Redis is down.
"""

import asyncio
import contextlib
import logging
import os
import secrets
import threading
from collections import deque
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from itertools import chain
from typing import TypeVar
from weakref import WeakKeyDictionary

import redis
import redis.asyncio
from django.conf import settings
from django.db import transaction
from redis.exceptions import RedisError

from quorate.db import WriteQueue, WriteSteps
from quorate.runtime.redis_client import redis_client

logger = logging.getLogger(__name__)

CHANNEL = "quorate:wakeups"
_RECONNECT_S = 0.5
_SOCKET_TIMEOUT_S = 1.0
# While Redis is down, all subscribers are woken at this interval, because they may have missed a wake-up.
_DEAF_S = 2.0
# These limit the length of a payload and the queue of one subscriber. Beyond either limit the subscriber gets
# a wake-up without a payload, and must read the database.
_MAX_LETTER, _MAX_WAITING = 1 << 18, 256
# A wake-up is a key and a payload. The payload may be empty.
Ring = tuple[str, str]


class Doorbell:
    """A subscription to wake-up keys. All wake-ups before or during one `wait` count as a single wake-up."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._rung = asyncio.Event()
        self.keys: list[str] = []
        self.removed = False

    def listen(self, key: str) -> None:
        """Add `key` to this subscription while it is open. This may be called from any thread."""
        _hub.add((key,), self)

    def ring(self, payload: str = "") -> None:
        """Wake the subscriber. This may be called from any thread. Only a `Letterbox` uses `payload`."""
        with contextlib.suppress(RuntimeError):  # the event loop is closed, so nothing is waiting
            self._loop.call_soon_threadsafe(self._rung.set)

    async def wait(self, timeout: float) -> bool:
        """Wait for at most `timeout` seconds, and return whether a wake-up arrived."""
        try:
            async with asyncio.timeout(timeout):
                await self._rung.wait()
        except TimeoutError:
            return False
        self._rung.clear()
        return True


class Letterbox(Doorbell):
    """A subscription that also queues the payloads of its wake-ups."""

    def __init__(self) -> None:
        super().__init__()
        self._letters: deque[str] = deque()

    def ring(self, payload: str = "") -> None:
        if len(self._letters) >= _MAX_WAITING:
            self._letters.clear()
            payload = ""
        self._letters.append(payload)
        super().ring()

    def take(self) -> list[str]:
        """Remove and return the queued payloads, oldest first. A wake-up without a payload appears as ""."""
        payloads = []
        while self._letters:
            payloads.append(self._letters.popleft())
        return payloads


S = TypeVar("S", bound=Doorbell)


class _Hub:
    """The subscriptions of this process, by key."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._doorbells: dict[str, set[Doorbell]] = {}

    def add(self, keys: tuple[str, ...], subscription: Doorbell) -> None:
        with self._lock:
            # A view's thread keeps running after its request was cancelled, and may add a key to a closed
            # subscription.
            for key in () if subscription.removed else keys:
                self._doorbells.setdefault(key, set()).add(subscription)
                subscription.keys.append(key)

    def remove(self, subscription: Doorbell) -> None:
        with self._lock:
            subscription.removed = True
            for key in subscription.keys:
                waiting = self._doorbells.get(key, set())
                waiting.discard(subscription)
                if not waiting:
                    self._doorbells.pop(key, None)

    def ring(self, wakeups: Iterable[Ring] | None = None) -> None:
        """Deliver `wakeups` to the subscribers of their keys, or wake all subscribers if it is None."""
        with self._lock:
            selected = [(key, "") for key in self._doorbells] if wakeups is None else wakeups
            waiting = {
                (subscription, text): None
                for key, text in selected
                for subscription in self._doorbells.get(key, ())
            }
        for subscription, payload in waiting:
            subscription.ring(payload)


_hub = _Hub()
_listeners: "WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Task[None]]" = WeakKeyDictionary()
_token = secrets.token_hex(8)


def subscribe(*keys: str) -> contextlib.AbstractAsyncContextManager[Doorbell]:
    """Open a subscription to `keys`. Subscribe before reading the database, so that no wake-up is lost."""
    return _subscribed(keys, Doorbell)


def letters_to(key: str) -> contextlib.AbstractAsyncContextManager[Letterbox]:
    """Open a subscription to `key` that also receives the payloads."""
    return _subscribed((key,), Letterbox)


@contextlib.asynccontextmanager
async def _subscribed(keys: tuple[str, ...], subscription_class: type[S]) -> AsyncIterator[S]:
    if settings.QUORATE["WAKEUPS"] == "redis":
        _listen()
    subscription = subscription_class()
    _hub.add(keys, subscription)
    try:
        yield subscription
    finally:
        _hub.remove(subscription)


def notify(keys: Iterable[str]) -> None:
    """Wake the subscribers of `keys` when the current transaction commits, or immediately outside a
    transaction.
    """
    send(dict.fromkeys(keys, ""))


def send(payloads: Mapping[str, str]) -> None:
    """Wake subscribers like `notify`, with a payload for each key. A payload is a single line and may be
    empty.
    """
    if payloads:
        _RINGS.add([(key, text if len(text) <= _MAX_LETTER else "") for key, text in payloads.items()])


def _at_commit(wakeups: list[Sequence[Ring]]) -> WriteSteps:
    """Combine all wake-ups of a transaction into one message, which is published after the commit."""
    selected = tuple(dict.fromkeys(chain.from_iterable(wakeups)))
    transaction.on_commit(lambda: _ring(selected), robust=True)
    yield []


_RINGS = WriteQueue(_at_commit, order=4)


def ring_everybody() -> None:
    """Wake all subscribers in this process."""
    _hub.ring()


def events_key(organisation_id: str, type: str = "") -> str:
    """Return the wake-up key for new events in an organisation's outbox, or only for events of `type`."""
    return f"events:{organisation_id}:{type}" if type else f"events:{organisation_id}"


def ring_events(organisation_id: str, type: str) -> None:
    """Wake the subscribers to an organisation's events of `type` when the current transaction commits."""
    notify([events_key(organisation_id), events_key(organisation_id, type)])


def _ring(wakeups: Sequence[Ring]) -> None:
    """Wake the subscribers in this process, and publish the wake-ups to the other processes through Redis."""
    _hub.ring(wakeups)
    if settings.QUORATE["WAKEUPS"] == "redis":
        try:
            redis_client(settings.QUORATE["REDIS_URL"], _SOCKET_TIMEOUT_S).publish(CHANNEL, _written(wakeups))
        except RedisError as error:
            logger.warning("wake-up not published, polls find out by themselves: %s", error)


def _written(wakeups: Sequence[Ring]) -> str:
    """Encode wake-ups as a Redis message: the sender's id, a line per key, and a "key payload" line per
    payload.

    Processes of version 0.1.0 understand the lines that have only a key, and ignore the others.
    """
    keys = dict.fromkeys(key for key, _ in wakeups)
    with_payload = [f"{key} {payload}" for key, payload in wakeups if payload]
    # If a key has wake-ups both with and without a payload, the empty payload needs a line of its own.
    empty_payloads = [
        f"{key} "
        for key, payload in wakeups
        if not payload and any(key == other for other, text in wakeups if text)
    ]
    return "\n".join((_process_id(), *keys, *with_payload, *empty_payloads))


def _read(lines: Sequence[str]) -> list[Ring]:
    """Decode the lines that follow the sender's id in a message from `_written`."""
    with_payload = [
        (key, payload) for key, space, payload in (line.partition(" ") for line in lines) if space
    ]
    keys_with_payload = {key for key, _ in with_payload}
    return [(line, "") for line in lines if " " not in line and line not in keys_with_payload] + with_payload


def _process_id() -> str:
    """Return a name that no other process of the coordinator has."""
    return f"{os.getpid()}-{_token}"


def _listen() -> None:
    """Start the Redis listener task of the current event loop, unless it is already running."""
    loop = asyncio.get_running_loop()
    task = _listeners.get(loop)
    if task is None or task.done():
        _listeners[loop] = loop.create_task(_relay())


async def _relay() -> None:
    """Pass on what other processes publish until the task is cancelled. Reconnect while Redis is down."""
    clock = asyncio.get_running_loop().time
    woken_at = clock()
    url = settings.QUORATE["REDIS_URL"]
    while not _ending():
        try:
            # Protocol 2 is used because, with protocol 3, the Redis client formats a log line for every
            # message.
            async with (
                redis.asyncio.Redis.from_url(
                    url, socket_connect_timeout=_SOCKET_TIMEOUT_S, health_check_interval=5, protocol=2
                ) as client,
                client.pubsub() as pubsub,
            ):
                await pubsub.subscribe(CHANNEL)
                while not _ending():
                    match await pubsub.get_message(timeout=_SOCKET_TIMEOUT_S):
                        case {"type": "subscribe"}:
                            # Wake-ups were lost while this process was not subscribed.
                            woken_at = clock()
                            _hub.ring()
                        case {"type": "message", "data": message}:
                            _pass_on(message)
        except (RedisError, OSError) as error:
            logger.warning("wake-ups interrupted, reconnecting: %s", error)
            if clock() - woken_at > _DEAF_S:
                woken_at = clock()
                _hub.ring()
            await asyncio.sleep(_RECONNECT_S)


def _pass_on(message: bytes) -> None:
    origin, *keys = message.decode(errors="replace").split("\n")
    # This process has delivered its own wake-ups already.
    if origin != _process_id():
        _hub.ring(_read(keys))


def _ending() -> bool:
    """Return whether this task is being cancelled. The Redis client swallows a cancellation while it
    connects.
    """
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0
