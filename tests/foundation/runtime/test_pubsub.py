"""Wake-up notifications: which subscribers are woken, from where, and what happens without Redis."""

import asyncio
import subprocess
import threading
from collections.abc import Callable

import pytest
import redis
from django.conf import settings
from django.db import transaction

from foundation.runtime import pubsub
from quickstart.processes import python_command
from tests.tss.simulation import closing_connection

PATIENCE = 5.0


async def is_woken(key: str, act: Callable[[], object], timeout: float = PATIENCE) -> bool:
    """Return whether a subscriber of `key` is woken after `act` runs in another thread."""
    async with pubsub.subscribe(key) as subscription:
        # The relay's own first subscription rings everybody once: that ring is not the one waited for.
        await subscription.wait(0.5)
        await asyncio.to_thread(closing_connection(act))
        return await subscription.wait(timeout)


@pytest.mark.embedded
@pytest.mark.django_db(transaction=True)
def test_notify_wakes_only_the_subscribers_of_its_keys() -> None:
    assert asyncio.run(is_woken("node a", lambda: pubsub.notify(["node a", "node b"])))
    assert not asyncio.run(is_woken("node a", lambda: pubsub.notify(["node b"]), timeout=0.3))


@pytest.mark.embedded
@pytest.mark.django_db(transaction=True)
def test_notify_wakes_subscribers_only_after_the_commit() -> None:
    committed = threading.Event()

    def act() -> None:
        with transaction.atomic():
            pubsub.notify(["node"])
            committed.wait(0.3)

    async def run() -> tuple[bool, bool]:
        async with pubsub.subscribe("node") as subscription:
            await subscription.wait(0.5)
            acting = asyncio.create_task(asyncio.to_thread(closing_connection(act)))
            early = await subscription.wait(0.15)
            committed.set()
            late = await subscription.wait(PATIENCE)
            await acting
            return early, late

    assert asyncio.run(run()) == (False, True)


@pytest.mark.embedded
def test_a_closed_subscription_is_removed_from_the_registry() -> None:
    async def run() -> None:
        async with pubsub.subscribe("node a", "node b"):
            assert set(pubsub._registry._subscriptions) == {"node a", "node b"}

    asyncio.run(run())
    assert pubsub._registry._subscriptions == {}


def test_the_event_loop_ends_even_while_the_redis_listener_is_connecting() -> None:
    """A coordinator that is stopped right after its start must not hang."""

    async def run(steps: int) -> None:
        async with pubsub.subscribe("node"):
            for _ in range(steps):
                await asyncio.sleep(0)

    for steps in range(120):
        asyncio.run(run(steps))


def test_a_notification_from_another_process_wakes_a_subscriber() -> None:
    code = (
        "import django; django.setup(); from foundation.runtime import pubsub;"
        " pubsub._publish_now([('node', '')])"
    )

    def act() -> None:
        subprocess.run(python_command("-c", code), check=True, timeout=60)

    assert asyncio.run(is_woken("node", act))


def test_a_notification_from_the_same_process_is_delivered_only_once() -> None:
    async def run() -> tuple[bool, bool]:
        async with pubsub.subscribe("node") as subscription:
            await subscription.wait(0.5)
            await asyncio.to_thread(pubsub._publish_now, [("node", "")])
            return await subscription.wait(PATIENCE), await subscription.wait(0.3)

    assert asyncio.run(run()) == (True, False)


def test_a_lost_redis_connection_is_restored_and_wakes_the_subscribers() -> None:
    """What was rung meanwhile is lost, so all polls look for themselves once Redis is back."""
    client = redis.Redis.from_url(settings.QUORATE["REDIS_URL"])

    def cut() -> None:
        assert client.client_kill_filter(_type="pubsub") >= 1

    async def run() -> tuple[bool, bool]:
        async with pubsub.subscribe("node") as subscription:
            await subscription.wait(0.5)
            await asyncio.to_thread(cut)
            woken = await subscription.wait(PATIENCE)
            await asyncio.to_thread(client.publish, pubsub.CHANNEL, "another process\nnode")
            return woken, await subscription.wait(PATIENCE)

    assert asyncio.run(run()) == (True, True)


@pytest.mark.django_db(transaction=True)
def test_notify_still_wakes_local_subscribers_while_redis_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(settings.QUORATE, "REDIS_URL", "redis://127.0.0.1:1/0")
    # The poll of this process is rung all the same.
    assert asyncio.run(is_woken("node", lambda: pubsub.notify(["node"])))
