"""The thread pool that does the database work of async views, and its connections."""

import asyncio
import threading
from contextvars import ContextVar

import pytest
from django.db import connection, transaction

from foundation.runtime import thread_pool
from foundation.runtime.thread_pool import LifoThreadPool, run_in_thread

pytestmark = pytest.mark.django_db(transaction=True)
postgres = pytest.mark.skipif(connection.vendor != "postgresql", reason="SQLite's stays with its thread")
PATIENCE = 20


@pytest.fixture(autouse=True)
def two_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thread_pool, "POOL", LifoThreadPool(2))


def backend_pid() -> int:
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return int(cursor.fetchone()[0])


def has_connection() -> bool:
    return connection.connection is not None


def test_the_pool_runs_more_jobs_than_threads_and_then_reuses_one_thread() -> None:
    both = threading.Barrier(2, timeout=PATIENCE)

    def meet() -> int:
        both.wait()
        return threading.get_ident()

    async def run() -> tuple[set[int], set[int]]:
        busy = await asyncio.gather(*(run_in_thread(meet) for _ in range(6)))
        return set(busy), {await run_in_thread(threading.get_ident) for _ in range(4)}

    busy, later = asyncio.run(run())
    assert (len(busy), len(later)) == (2, 1)


@pytest.mark.parametrize(("raised", "told"), [(KeyError, KeyError), (StopIteration, RuntimeError)])
def test_errors_reach_the_caller_and_context_variables_reach_the_job(raised: type, told: type) -> None:
    known = ContextVar[str]("known")

    def fail() -> None:
        raise raised

    async def run() -> str:
        with pytest.raises(told):
            await run_in_thread(fail)
        known.set("here")
        return await run_in_thread(known.get)

    assert asyncio.run(run()) == "here"


def test_a_job_that_is_cancelled_while_queued_never_runs() -> None:
    go, done = threading.Event(), list[str]()

    async def run() -> None:
        busy = [asyncio.create_task(run_in_thread(lambda: go.wait(PATIENCE))) for _ in range(2)]
        late = asyncio.create_task(run_in_thread(lambda: done.append("late")))
        await asyncio.sleep(0)
        for each in (busy[0], late):
            each.cancel()
        go.set()
        await busy[1]
        await run_in_thread(lambda: done.append("next"))

    asyncio.run(run())
    assert done == ["next"]


@postgres
def test_a_connection_is_reused_while_jobs_come_unless_it_is_dead(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(thread_pool, "_MAX_IDLE_S", PATIENCE)
    monkeypatch.setattr(thread_pool, "_MAX_HOLD_S", PATIENCE)
    first = asyncio.run(run_in_thread(backend_pid))
    assert asyncio.run(run_in_thread(has_connection))
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_terminate_backend(%s, 10000)", [first])
    assert asyncio.run(run_in_thread(backend_pid)) != first
    asyncio.run(run_in_thread(lambda: transaction.atomic().__enter__()))
    assert not asyncio.run(run_in_thread(has_connection)), "a connection in a transaction is not reused"
    asyncio.run(run_in_thread(lambda: connection.close()))


@postgres
@pytest.mark.parametrize("limit", ["_MAX_IDLE_S", "_MAX_HOLD_S"])
def test_a_connection_is_released_after_its_idle_or_hold_time_limit(
    limit: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("_MAX_IDLE_S", "_MAX_HOLD_S"):
        monkeypatch.setattr(thread_pool, name, 0 if name == limit else 2 * PATIENCE)
    released, release = threading.Event(), thread_pool.release_connection

    def release_and_record() -> None:
        had_connection = has_connection()
        release()
        if had_connection and not has_connection():
            released.set()

    monkeypatch.setattr(thread_pool, "release_connection", release_and_record)
    asyncio.run(run_in_thread(backend_pid))
    assert released.wait(PATIENCE)
