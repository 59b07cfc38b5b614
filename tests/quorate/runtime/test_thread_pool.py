"""The thread pool that does the database work of async views, and its connections."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar

import pytest
from django.db import connection

from quorate.runtime import thread_pool
from quorate.runtime.thread_pool import run_in_thread

pytestmark = pytest.mark.django_db(transaction=True)
postgres = pytest.mark.skipif(connection.vendor != "postgresql", reason="SQLite's stays with its thread")
PATIENCE = 20


@pytest.fixture(autouse=True)
def two_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thread_pool, "EXECUTOR", ThreadPoolExecutor(2))


def backend_pid() -> int:
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return int(cursor.fetchone()[0])


def has_connection() -> bool:
    return connection.connection is not None


def test_more_work_than_threads_is_all_done() -> None:
    both = threading.Barrier(2, timeout=PATIENCE)

    def meet() -> int:
        both.wait()
        return threading.get_ident()

    async def run() -> set[int]:
        return set(await asyncio.gather(*(run_in_thread(meet) for _ in range(6))))

    assert len(asyncio.run(run())) == 2


@pytest.mark.parametrize(("raised", "told"), [(KeyError, KeyError), (StopIteration, RuntimeError)])
def test_an_error_goes_to_who_asked_and_the_context_to_the_work(raised: type, told: type) -> None:
    known = ContextVar[str]("known")

    def fail() -> None:
        raise raised

    async def run() -> str:
        with pytest.raises(told):
            await run_in_thread(fail)
        known.set("here")
        return await run_in_thread(known.get)

    assert asyncio.run(run()) == "here"


def test_work_that_nobody_waits_for_any_more_is_not_begun() -> None:
    go, done = threading.Event(), list[str]()

    async def run() -> None:
        busy = [asyncio.create_task(run_in_thread(lambda: go.wait(PATIENCE))) for _ in range(2)]
        late = asyncio.create_task(run_in_thread(lambda: done.append("late")))
        await asyncio.sleep(0)
        for each in (busy[0], late):
            each.cancel()
        await asyncio.wait([late])
        go.set()
        await busy[1]
        await run_in_thread(lambda: done.append("next"))

    asyncio.run(run())
    assert done == ["next"]


@postgres
def test_the_connection_returns_to_the_pool_and_a_dead_one_is_not_used(monkeypatch) -> None:
    monkeypatch.setattr(thread_pool, "EXECUTOR", ThreadPoolExecutor(1))
    backend_pid()  # this thread takes its own connection first
    first = asyncio.run(run_in_thread(backend_pid))
    assert not asyncio.run(run_in_thread(has_connection))
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_terminate_backend(%s, 10000)", [first])
    assert first not in {asyncio.run(run_in_thread(backend_pid)) for _ in range(16)}
