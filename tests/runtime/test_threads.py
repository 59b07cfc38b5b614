"""Who does the database work of async views, and with which connection."""

import asyncio
import threading
from contextvars import ContextVar

import pytest
from django.db import connection, transaction

from runtime import threads
from runtime.threads import Workers, in_thread

pytestmark = pytest.mark.django_db(transaction=True)
postgres = pytest.mark.skipif(connection.vendor != "postgresql", reason="SQLite's stays with its thread")
PATIENCE = 20


@pytest.fixture(autouse=True)
def two(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threads, "WORKERS", Workers(2))


def backend() -> int:
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return int(cursor.fetchone()[0])


def holds() -> bool:
    return connection.connection is not None


def test_more_work_than_threads_is_all_done_and_the_last_one_goes_on() -> None:
    both = threading.Barrier(2, timeout=PATIENCE)

    def meet() -> int:
        both.wait()
        return threading.get_ident()

    async def run() -> tuple[set[int], set[int]]:
        busy = await asyncio.gather(*(in_thread(meet) for _ in range(6)))
        return set(busy), {await in_thread(threading.get_ident) for _ in range(4)}

    busy, later = asyncio.run(run())
    assert (len(busy), len(later)) == (2, 1)


@pytest.mark.parametrize(("raised", "told"), [(KeyError, KeyError), (StopIteration, RuntimeError)])
def test_an_error_goes_to_who_asked_and_the_context_to_the_work(raised: type, told: type) -> None:
    known = ContextVar[str]("known")

    def fail() -> None:
        raise raised

    async def run() -> str:
        with pytest.raises(told):
            await in_thread(fail)
        known.set("here")
        return await in_thread(known.get)

    assert asyncio.run(run()) == "here"


def test_work_that_nobody_waits_for_any_more_is_not_begun() -> None:
    go, done = threading.Event(), list[str]()

    async def run() -> None:
        busy = [asyncio.create_task(in_thread(lambda: go.wait(PATIENCE))) for _ in range(2)]
        late = asyncio.create_task(in_thread(lambda: done.append("late")))
        await asyncio.sleep(0)
        for each in (busy[0], late):
            each.cancel()
        go.set()
        await busy[1]
        await in_thread(lambda: done.append("next"))

    asyncio.run(run())
    assert done == ["next"]


@postgres
def test_a_connection_is_kept_while_work_comes_but_not_a_dead_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threads, "_REST_S", PATIENCE)
    monkeypatch.setattr(threads, "_TURN_S", PATIENCE)
    first = asyncio.run(in_thread(backend))
    assert asyncio.run(in_thread(holds))
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_terminate_backend(%s, 10000)", [first])
    assert asyncio.run(in_thread(backend)) != first
    asyncio.run(in_thread(lambda: transaction.atomic().__enter__()))
    assert not asyncio.run(in_thread(holds)), "nor one in a transaction"
    asyncio.run(in_thread(lambda: connection.close()))


@postgres
@pytest.mark.parametrize("limit", ["_REST_S", "_TURN_S"])
def test_it_goes_back_after_a_rest_and_after_a_while(limit: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for each in ("_REST_S", "_TURN_S"):
        monkeypatch.setattr(threads, each, 0 if each == limit else 2 * PATIENCE)
    back, give_back = threading.Event(), threads._give_back

    def noted() -> None:
        held = holds()
        give_back()
        if held and not holds():
            back.set()

    monkeypatch.setattr(threads, "_give_back", noted)
    asyncio.run(in_thread(backend))
    assert back.wait(PATIENCE)
