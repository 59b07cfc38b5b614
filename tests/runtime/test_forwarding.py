"""One process asks another through Redis, and is told at once where that one is gone."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest
from pytest_django import Settings
from redis import Redis

from runtime import forwarding
from runtime.forwarding import Forwarding, Gone
from tests.services import provide_redis

PATIENCE = 10.0
Answer = Callable[[bytes], Awaitable[bytes]]


async def echo(question: bytes) -> bytes:
    return b"heard " + question


@asynccontextmanager
async def process(answer: Answer = echo) -> AsyncIterator[tuple[str, Forwarding]]:
    """One that listens, and its name."""
    name = secrets.token_hex(8)
    made = Forwarding(answer, lambda: name)
    made.join()
    try:
        async with asyncio.timeout(PATIENCE):
            while not await made.ask(name, b"are you there?" if answer is echo else b"ping"):
                await asyncio.sleep(0.01)
            yield name, made
    finally:
        await made.leave()


async def silent(question: bytes) -> bytes:
    if question != b"ping":
        await asyncio.sleep(PATIENCE)
    return b"late"


def test_each_question_gets_its_own_answer() -> None:
    questions = [b"one", b"", b"two words\n\xff", b"x" * 300_000]

    async def run() -> list[bytes]:
        async with process() as (_, asker), process() as (name, _):
            return await asyncio.gather(*(asker.ask(name, each) for each in questions))

    assert asyncio.run(run()) == [b"heard " + each for each in questions]


def test_who_can_write_to_redis_answers_for_nobody_and_ends_no_listener(settings: Settings) -> None:
    asked, forged = asyncio.Event(), asyncio.Event()

    async def slow(question: bytes) -> bytes:
        if question != b"ping":
            asked.set()
            await forged.wait()
        return b"true"

    async def run() -> bytes:
        async with process() as (own, asker), process(slow) as (name, _):
            answer = asyncio.create_task(asker.ask(name, b"?"))
            await asked.wait()
            false = [bytes(32) + b"! %b %b false" % (name.encode(), number) for number in asker._waiting]
            with Redis.from_url(settings.QUORATE["REDIS_URL"]) as client:
                for message in (*false, b"x", b"\xff" * 40):
                    assert client.publish(f"quorate:process:{own}", message) == 1
            forged.set()
            return await answer

    assert asyncio.run(run()) == b"true"


def test_what_is_too_large_for_redis_is_not_asked() -> None:
    async def run() -> bytes:
        async with process() as (name, asker):
            return await asker.ask(name, bytes(1 << 20))

    assert asyncio.run(run()) == b""


def test_one_that_does_not_listen_is_gone_without_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(forwarding, "_PATIENCE_S", 10 * PATIENCE)

    async def run() -> None:
        async with process() as (_, asker):
            with pytest.raises(Gone):
                await asker.ask("nobody", b"?")

    asyncio.run(run())


def test_one_that_does_not_answer_is_gone_too(monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        async with process() as (_, asker), process(silent) as (name, _):
            monkeypatch.setattr(forwarding, "_PATIENCE_S", 0.01)
            with pytest.raises(Gone):
                await asker.ask(name, b"?")

    asyncio.run(run())


def test_without_redis_nobody_is_taken_for_gone_and_with_it_all_goes_on(settings: Settings) -> None:
    async def run() -> None:
        async with process() as (name, asker):
            redis.kill()
            assert await asker.ask(name, b"?") == b""
            assert await asker.ask("nobody", b"?") == b""
            await asyncio.to_thread(redis.start)
            while not await heard(asker, name):
                await asyncio.sleep(0.01)

    async def heard(asker: Forwarding, name: str) -> bytes:
        try:
            return await asker.ask(name, b"?")
        except Gone:  # Redis is back, and it does not listen yet
            return b""

    with provide_redis() as redis:
        settings.QUORATE = settings.QUORATE | {"REDIS_URL": redis.url}
        asyncio.run(run())


def test_a_site_without_redis_has_no_other_process(settings: Settings) -> None:
    settings.QUORATE = settings.QUORATE | {"WAKEUPS": "memory"}
    with pytest.raises(Gone):
        asyncio.run(Forwarding(echo).ask("the one before the restart", b"?"))
