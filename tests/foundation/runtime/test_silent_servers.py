"""Redis clients, the Celery broker and the mail threads when their server falls silent."""

import asyncio
import threading
from types import SimpleNamespace

import pytest
import redis
from kombu.exceptions import OperationalError

from foundation.runtime import circuit_breaker, heartbeats, pubsub, task_queue
from foundation.runtime.circuit_breaker import CircuitBreaker
from foundation.runtime.redis_client import redis_client
from quorate.dashboard import tasks
from quorate.emails import approver_emails
from tests.services.tcp_link import link_to

PATIENCE = 30


@pytest.fixture
def clock(monkeypatch):
    """The clock of all circuit breakers, which only the test advances."""
    clock = SimpleNamespace(now=0.0)
    clock.monotonic = lambda: clock.now
    monkeypatch.setattr(circuit_breaker, "time", clock)
    return clock


def test_after_a_failure_one_caller_at_a_time_tries_the_server(clock):
    breaker = CircuitBreaker(timeout_s=1)
    breaker.failed()
    assert not breaker.allows_call()
    clock.now += 2
    assert [breaker.allows_call() for _ in range(2)] == [True, False]
    breaker.succeeded()
    assert [breaker.allows_call() for _ in range(2)] == [True, True]


def test_commands_skip_a_silent_redis_and_then_reconnect(settings, clock):
    with link_to(settings.REDIS_URL) as (link, url):
        client = redis_client(url, 1.0)
        assert client.ping()
        link.silence()
        with pytest.raises(redis.TimeoutError, match="Timeout reading"):
            client.ping()
        with pytest.raises(redis.TimeoutError, match="skipped"):
            client.ping()
        clock.now += 2
        assert client.ping()


def test_health_checks_and_metrics_do_not_wait_again_for_a_silent_redis(settings, clock):
    with link_to(settings.REDIS_URL) as (link, url):
        settings.QUORATE = settings.QUORATE | {"REDIS_URL": url}
        link.silence(new_connections=True)
        with pytest.raises(redis.TimeoutError, match="Timeout reading"):
            heartbeats.read_ages()
        with pytest.raises(redis.TimeoutError, match="skipped"):
            heartbeats.read_ages()


def test_an_unresponsive_subscription_is_reconnected_but_an_idle_one_is_kept(settings, monkeypatch):
    monkeypatch.setattr(pubsub, "_PING_AFTER_S", 0.05)
    monkeypatch.setattr(pubsub, "_RECONNECT_S", 0)
    pings, ping = [], pubsub.PubSub.ping
    monkeypatch.setattr(pubsub.PubSub, "ping", lambda self: pings.append(1) or ping(self))

    async def run(link):
        async with pubsub.subscribe("node") as subscription, asyncio.timeout(PATIENCE):
            assert await subscription.wait(PATIENCE), "the subscription wakes everybody when it starts"
            while len(pings) < 4:
                await asyncio.sleep(0.05)
            connections = link.accepted
            assert not await subscription.wait(0)
            monkeypatch.setattr(pubsub, "_MAX_SILENCE_S", 0.5)
            link.silence()
            while link.accepted == connections:
                await asyncio.sleep(0.05)
            assert await subscription.wait(PATIENCE)

    with link_to(settings.REDIS_URL) as (link, url):
        settings.QUORATE = settings.QUORATE | {"REDIS_URL": url}
        asyncio.run(run(link))


@pytest.mark.core
def test_callers_do_not_each_wait_for_a_silent_broker(monkeypatch, clock):
    attempts = []

    def time_out(task, **options):
        attempts.append(task)
        clock.now += 3
        raise OperationalError("Timeout reading from socket")

    monkeypatch.setattr(task_queue, "time", clock)
    monkeypatch.setattr(task_queue, "_breaker", CircuitBreaker(timeout_s=5))
    monkeypatch.setattr(task_queue, "current_app", SimpleNamespace(send_task=time_out))
    task_queue.enqueue("first")
    task_queue.enqueue("skipped")
    clock.now += 2
    task_queue.enqueue("later")
    assert attempts == ["first", "later"]


@pytest.mark.core
def test_a_silent_mail_server_occupies_no_thread_of_the_worker(monkeypatch):
    replied, sent = threading.Event(), threading.Event()
    monkeypatch.setattr(approver_emails.JOB._pool, "_run", lambda _: replied.wait(PATIENCE) and sent.set())
    tasks.send_email(1)
    replied.set()
    assert sent.wait(PATIENCE)
