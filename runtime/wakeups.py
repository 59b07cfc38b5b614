"""The doorbell of whoever waits: `notify(keys)` after a commit wakes all that subscribed to one of the keys.

It promises nothing: a poll subscribes, reads the database, waits, and reads again, also when nothing rang for
a while. `send` brings a letter with it: what there is to read, for those who take letters (`Letterbox`), so
that nobody reads again what a process has just written. "memory" wakes those of this process; "redis" those
of every web process, over one pub/sub connection per event loop, which comes back by itself. Everybody is
woken when it does, and now and then while it is away.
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
from runtime.redis_client import redis_client

logger = logging.getLogger(__name__)

CHANNEL = "quorate:wakeups"
_RECONNECT_S = 0.5
_SOCKET_TIMEOUT_S = 1.0
# How long somebody may wait in vain for a ring of another process while Redis is away.
_DEAF_S = 2.0
# Of one letter, and how many wait for a reader: beyond that it is told to look for itself.
_MAX_LETTER, _MAX_WAITING = 1 << 18, 256
# A key and what it is sent, "" for a ring alone.
Ring = tuple[str, str]


class Doorbell:
    """Waits for a ring. A ring during `wait` or before it counts once."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._rung = asyncio.Event()
        self.keys: list[str] = []
        self.removed = False

    def listen(self, key: str) -> None:
        """To one more key, from any thread, for as long as it is subscribed."""
        _hub.add((key,), self)

    def ring(self, letter: str = "") -> None:
        """Ring from any thread. letter: for those who take letters."""
        with contextlib.suppress(RuntimeError):  # the loop is closed: nobody waits any more
            self._loop.call_soon_threadsafe(self._rung.set)

    async def wait(self, timeout: float) -> bool:
        """Wait at most `timeout` seconds; whether it rang."""
        try:
            async with asyncio.timeout(timeout):
                await self._rung.wait()
        except TimeoutError:
            return False
        self._rung.clear()
        return True


class Letterbox(Doorbell):
    """A doorbell that takes letters."""

    def __init__(self) -> None:
        super().__init__()
        self._letters: deque[str] = deque()

    def ring(self, letter: str = "") -> None:
        if len(self._letters) >= _MAX_WAITING:
            self._letters.clear()
            letter = ""
        self._letters.append(letter)
        super().ring()

    def take(self) -> list[str]:
        """The letters since the last time, in order; "" where it rang without one."""
        taken = []
        while self._letters:
            taken.append(self._letters.popleft())
        return taken


Bell = TypeVar("Bell", bound=Doorbell)


class _Hub:
    """The doorbells of this process by key."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._doorbells: dict[str, set[Doorbell]] = {}

    def add(self, keys: tuple[str, ...], doorbell: Doorbell) -> None:
        with self._lock:
            # A thread goes on when whoever waited for it has been cancelled.
            for key in () if doorbell.removed else keys:
                self._doorbells.setdefault(key, set()).add(doorbell)
                doorbell.keys.append(key)

    def remove(self, doorbell: Doorbell) -> None:
        with self._lock:
            doorbell.removed = True
            for key in doorbell.keys:
                waiting = self._doorbells.get(key, set())
                waiting.discard(doorbell)
                if not waiting:
                    self._doorbells.pop(key, None)

    def ring(self, rings: Iterable[Ring] | None = None) -> None:
        """Ring these, or everybody."""
        with self._lock:
            chosen = [(key, "") for key in self._doorbells] if rings is None else rings
            waiting = {
                (doorbell, text): None for key, text in chosen for doorbell in self._doorbells.get(key, ())
            }
        for doorbell, letter in waiting:
            doorbell.ring(letter)


_hub = _Hub()
_listeners: "WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Task[None]]" = WeakKeyDictionary()
_token = secrets.token_hex(8)


def subscribe(*keys: str) -> contextlib.AbstractAsyncContextManager[Doorbell]:
    """A doorbell for `keys`; subscribe before reading the database, so that no ring is lost."""
    return _subscribed(keys, Doorbell)


def letters_to(key: str) -> contextlib.AbstractAsyncContextManager[Letterbox]:
    """The same for letters."""
    return _subscribed((key,), Letterbox)


@contextlib.asynccontextmanager
async def _subscribed(keys: tuple[str, ...], bell: type[Bell]) -> AsyncIterator[Bell]:
    if settings.QUORATE["WAKEUPS"] == "redis":
        _listen()
    doorbell = bell()
    _hub.add(keys, doorbell)
    try:
        yield doorbell
    finally:
        _hub.remove(doorbell)


def notify(keys: Iterable[str]) -> None:
    """Ring `keys` once the current transaction has committed (at once outside of one)."""
    send(dict.fromkeys(keys, ""))


def send(letters: Mapping[str, str]) -> None:
    """As `notify`, with a letter for each key: one line, or "" for a ring alone."""
    if letters:
        _RINGS.add([(key, text if len(text) <= _MAX_LETTER else "") for key, text in letters.items()])


def _at_commit(rings: list[Sequence[Ring]]) -> WriteSteps:
    """One message for all that a transaction rings."""
    chosen = tuple(dict.fromkeys(chain.from_iterable(rings)))
    transaction.on_commit(lambda: _ring(chosen), robust=True)
    yield []


_RINGS = WriteQueue(_at_commit, order=4)


def ring_everybody() -> None:
    """Wake all that wait in this process."""
    _hub.ring()


def events_key(organisation_id: str, type: str = "") -> str:
    """What rings when there may be news in the outbox of an organisation; type: only with such an event."""
    return f"events:{organisation_id}:{type}" if type else f"events:{organisation_id}"


def ring_events(organisation_id: str, type: str) -> None:
    """Ring whoever waits for such an event of an organisation, once the current transaction has committed."""
    notify([events_key(organisation_id), events_key(organisation_id, type)])


def _ring(rings: Sequence[Ring]) -> None:
    _hub.ring(rings)
    if settings.QUORATE["WAKEUPS"] == "redis":
        try:
            redis_client(settings.QUORATE["REDIS_URL"], _SOCKET_TIMEOUT_S).publish(CHANNEL, _written(rings))
        except RedisError as error:
            logger.warning("wake-up not published, polls find out by themselves: %s", error)


def _written(rings: Sequence[Ring]) -> str:
    """Processes of 0.1.0 know lines with keys alone, and pass over the others."""
    keys = dict.fromkeys(key for key, _ in rings)
    sent = [f"{key} {letter}" for key, letter in rings if letter]
    # A ring without a letter for whom there is one too.
    both = [
        f"{key} "
        for key, letter in rings
        if not letter and any(key == other for other, text in rings if text)
    ]
    return "\n".join((_process_id(), *keys, *sent, *both))


def _read(lines: Sequence[str]) -> list[Ring]:
    sent = [(key, letter) for key, space, letter in (each.partition(" ") for each in lines) if space]
    with_letter = {key for key, _ in sent}
    return [(each, "") for each in lines if " " not in each and each not in with_letter] + sent


def _process_id() -> str:
    """Return a name that no other process of the coordinator has."""
    return f"{os.getpid()}-{_token}"


def _listen() -> None:
    loop = asyncio.get_running_loop()
    task = _listeners.get(loop)
    if task is None or task.done():
        _listeners[loop] = loop.create_task(_relay())


async def _relay() -> None:
    """Pass on what other processes publish until the task is cancelled. Reconnect while Redis is down."""
    clock = asyncio.get_running_loop().time
    rung_at = clock()
    url = settings.QUORATE["REDIS_URL"]
    while not _ending():
        try:
            # The client writes each message of protocol 3 into a log line that nobody reads.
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
                            rung_at = clock()
                            _hub.ring()
                        case {"type": "message", "data": message}:
                            _pass_on(message)
        except (RedisError, OSError) as error:
            logger.warning("wake-ups interrupted, reconnecting: %s", error)
            if clock() - rung_at > _DEAF_S:
                rung_at = clock()
                _hub.ring()
            await asyncio.sleep(_RECONNECT_S)


def _pass_on(message: bytes) -> None:
    origin, *keys = message.decode(errors="replace").split("\n")
    # This process has delivered its own wake-ups already.
    if origin != _process_id():
        _hub.ring(_read(keys))


def _ending() -> bool:
    """Whether this task is being cancelled: the Redis client swallows a cancellation while it connects."""
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0
