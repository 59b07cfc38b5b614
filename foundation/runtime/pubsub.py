"""Publish/subscribe for wake-ups: after a commit, `notify` wakes every request that has subscribed to a key.

Delivery is not guaranteed. A poll therefore subscribes, reads the database, waits, and reads again after a
wake-up or a timeout. `publish` attaches a payload to the wake-up, so that a `PayloadSubscription` need not
read from the database what another process has just written.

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
from weakref import WeakKeyDictionary

from django.db import transaction
from redis.asyncio.client import PubSub
from redis.exceptions import RedisError

from foundation.app_settings import app_settings
from foundation.db import Batched, WriteQueue
from foundation.runtime.redis_client import redis_client, subscriber_client

logger = logging.getLogger(__name__)

CHANNEL = "quorate:wakeups"
_RECONNECT_S = 0.5
_SOCKET_TIMEOUT_S = 1.0
# A subscription sends PING when it has received nothing for the first time, and is replaced after the second.
_PING_AFTER_S, _MAX_SILENCE_S = 2.0, 6.0
# While Redis is down, all subscribers are woken at this interval, because they may have missed a wake-up.
_OUTAGE_WAKE_S = 2.0
# These limit the length of a payload and the queue of one subscriber. Beyond either limit the subscriber gets
# a wake-up without a payload, and must read the database.
_MAX_PAYLOAD_LENGTH, _MAX_QUEUED_PAYLOADS = 1 << 18, 256
# A wake-up is a key and a payload. The payload may be empty.
Wakeup = tuple[str, str]


class Subscription:
    """A subscription to wake-up keys. All wake-ups before or during one `wait` count as a single wake-up."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._woken = asyncio.Event()
        self.keys: list[str] = []
        self.removed = False

    def listen(self, key: str) -> None:
        """Add `key` to this subscription while it is open. This may be called from any thread."""
        _registry.add((key,), self)

    def wake(self, payload: str = "") -> None:
        """Wake the subscriber, from any thread. Only a `PayloadSubscription` uses `payload`."""
        with contextlib.suppress(RuntimeError):  # the event loop is closed, so nothing is waiting
            self._loop.call_soon_threadsafe(self._woken.set)

    async def wait(self, timeout: float) -> bool:
        """Wait for at most `timeout` seconds, and return whether a wake-up arrived."""
        try:
            async with asyncio.timeout(timeout):
                await self._woken.wait()
        except TimeoutError:
            return False
        self._woken.clear()
        return True


class PayloadSubscription(Subscription):
    """A subscription that also queues the payloads of its wake-ups."""

    def __init__(self) -> None:
        super().__init__()
        self._payloads: deque[str] = deque()

    def wake(self, payload: str = "") -> None:
        if len(self._payloads) >= _MAX_QUEUED_PAYLOADS:
            self._payloads.clear()
            payload = ""
        self._payloads.append(payload)
        super().wake()

    def take_payloads(self) -> list[str]:
        """Remove and return the queued payloads, oldest first. A wake-up without a payload appears as ""."""
        payloads = []
        while self._payloads:
            payloads.append(self._payloads.popleft())
        return payloads


class _SubscriptionRegistry:
    """The subscriptions of this process, by key."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._subscriptions: dict[str, set[Subscription]] = {}

    def add(self, keys: tuple[str, ...], subscription: Subscription) -> None:
        with self._lock:
            # A view's thread keeps running after its request was cancelled, and may add a key to a closed
            # subscription.
            for key in () if subscription.removed else keys:
                self._subscriptions.setdefault(key, set()).add(subscription)
                subscription.keys.append(key)

    def remove(self, subscription: Subscription) -> None:
        with self._lock:
            subscription.removed = True
            for key in subscription.keys:
                waiting = self._subscriptions.get(key, set())
                waiting.discard(subscription)
                if not waiting:
                    self._subscriptions.pop(key, None)

    def wake(self, wakeups: Iterable[Wakeup] | None = None) -> None:
        """Deliver `wakeups` to the subscribers of their keys, or wake all subscribers if it is None."""
        with self._lock:
            selected = [(key, "") for key in self._subscriptions] if wakeups is None else wakeups
            waiting = {
                (subscription, text): None
                for key, text in selected
                for subscription in self._subscriptions.get(key, ())
            }
        for subscription, payload in waiting:
            subscription.wake(payload)


_registry = _SubscriptionRegistry()
_listeners: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Task[None]] = WeakKeyDictionary()
_token = secrets.token_hex(8)


def subscribe(*keys: str) -> contextlib.AbstractAsyncContextManager[Subscription]:
    """Open a subscription to `keys`. Subscribe before reading the database, so that no wake-up is lost."""
    return _open_subscription(keys, Subscription)


def subscribe_with_payloads(key: str) -> contextlib.AbstractAsyncContextManager[PayloadSubscription]:
    """Open a subscription to `key` that also receives the payloads."""
    return _open_subscription((key,), PayloadSubscription)


@contextlib.asynccontextmanager
async def _open_subscription[S: Subscription](
    keys: tuple[str, ...], subscription_class: type[S]
) -> AsyncIterator[S]:
    if app_settings.WAKEUPS == "redis":
        _ensure_listener()
    subscription = subscription_class()
    _registry.add(keys, subscription)
    try:
        yield subscription
    finally:
        _registry.remove(subscription)


def notify(keys: Iterable[str]) -> None:
    """Wake the subscribers of `keys` when the current transaction commits, or now if there is none."""
    publish(dict.fromkeys(keys, ""))


def publish(payloads: Mapping[str, str]) -> None:
    """Wake subscribers like `notify`, with a payload for each key. A payload is one line and may be empty."""
    if payloads:
        _PENDING_WAKEUPS.add(
            [(key, text if len(text) <= _MAX_PAYLOAD_LENGTH else "") for key, text in payloads.items()]
        )


def _publish_on_commit(wakeups: list[Sequence[Wakeup]]) -> Batched[None]:
    """Combine all wake-ups of a transaction into one message, which is published after the commit."""
    selected = tuple(dict.fromkeys(chain.from_iterable(wakeups)))
    transaction.on_commit(lambda: _publish_now(selected), robust=True)
    yield []


_PENDING_WAKEUPS = WriteQueue(_publish_on_commit, order=4)


def wake_all() -> None:
    """Wake all subscribers in this process."""
    _registry.wake()


def events_key(organisation_id: str, type: str = "") -> str:
    """Return the wake-up key for new events in an organisation's outbox, or only for events of `type`."""
    return f"events:{organisation_id}:{type}" if type else f"events:{organisation_id}"


def notify_event(organisation_id: str, type: str) -> None:
    """Wake the subscribers to an organisation's events of `type` when the current transaction commits."""
    notify([events_key(organisation_id), events_key(organisation_id, type)])


def _publish_now(wakeups: Sequence[Wakeup]) -> None:
    """Wake the subscribers in this process, and publish the wake-ups to the other processes through Redis."""
    _registry.wake(wakeups)
    if app_settings.WAKEUPS == "redis":
        try:
            redis_client(app_settings.REDIS_URL, _SOCKET_TIMEOUT_S).publish(CHANNEL, _encode_message(wakeups))
        except RedisError as error:
            logger.warning(
                "cannot publish a wake-up to Redis; waiting requests fall back to polling: %s", error
            )


def _encode_message(wakeups: Sequence[Wakeup]) -> str:
    """Encode wake-ups as one Redis message, whose lines are the sender's id and each "key payload"."""
    return "\n".join((_process_id(), *(f"{key} {payload}" for key, payload in wakeups)))


def _decode_message(lines: Sequence[str]) -> list[Wakeup]:
    """Decode the lines that follow the sender's id in a message from `_encode_message`."""
    return [(key, payload) for key, _, payload in (line.partition(" ") for line in lines)]


def _process_id() -> str:
    """Return a name that no other process of the coordinator has."""
    return f"{os.getpid()}-{_token}"


def _ensure_listener() -> None:
    """Start the Redis listener task of the current event loop, unless it is already running."""
    loop = asyncio.get_running_loop()
    task = _listeners.get(loop)
    if task is None or task.done():
        _listeners[loop] = loop.create_task(_listen_to_redis())


async def _listen_to_redis() -> None:
    """Deliver other processes' wake-ups to local subscribers until cancelled. Reconnect after errors."""
    clock = asyncio.get_running_loop().time
    woken_at = clock()
    url = app_settings.REDIS_URL
    while not _is_cancelled():
        try:
            async with subscriber_client(url, _SOCKET_TIMEOUT_S) as client, client.pubsub() as pubsub:
                await pubsub.subscribe(CHANNEL)
                await _receive_messages(pubsub)
        except (RedisError, OSError) as error:
            logger.warning("lost the Redis subscription for wake-ups, reconnecting: %s", error)
            if clock() - woken_at > _OUTAGE_WAKE_S:
                woken_at = clock()
                _registry.wake()
            await asyncio.sleep(_RECONNECT_S)


async def _receive_messages(pubsub: PubSub) -> None:
    """Deliver the subscription's messages until cancelled. Raises TimeoutError if Redis falls silent."""
    # Only the time spent waiting for Redis counts, so that a busy event loop does not look like silence.
    silent_s = 0.0
    while not _is_cancelled():
        message = await pubsub.get_message(timeout=_PING_AFTER_S)
        silent_s = 0.0 if message else silent_s + _PING_AFTER_S
        match message:
            case {"type": "subscribe"}:
                # Wake-ups were lost while this process was not subscribed.
                _registry.wake()
            case {"type": "message", "data": data}:
                _deliver_message(data)
            case None if silent_s >= _MAX_SILENCE_S:
                raise TimeoutError(f"Redis has sent nothing for {silent_s:.0f} s")
            case None:
                await pubsub.ping()


def _deliver_message(message: bytes) -> None:
    origin, *lines = message.decode(errors="replace").split("\n")
    # This process has delivered its own wake-ups already.
    if origin != _process_id():
        _registry.wake(_decode_message(lines))


def _is_cancelled() -> bool:
    """Return whether this task is being cancelled, which the Redis client hides while it connects."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0
