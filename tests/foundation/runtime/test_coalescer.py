"""The coalescer batches concurrent calls, and the failure of one call does not affect the others."""

import asyncio
import threading
from collections.abc import Sequence

import pytest
from django.db import OperationalError

from foundation.runtime import coalescer, thread_pool
from foundation.runtime.coalescer import Coalescer

PATIENCE = 10.0


@pytest.fixture(autouse=True)
def _batches_wait_for_each_other(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coalescer, "_MAX_BLOCKING_S", PATIENCE)


class BlockingBatch:
    """A batch function that multiplies each item by ten. It blocks until `go_on` is set."""

    def __init__(self) -> None:
        self.seen: list[list[int]] = []
        self.go_on = threading.Event()

    def __call__(self, asked: Sequence[int]) -> list[int | Exception]:
        self.seen.append(list(asked))
        assert self.go_on.wait(PATIENCE)
        if 2 in asked:
            raise OSError("the disk is full")
        return [ValueError(each) if each == 3 else 10 * each for each in asked]


async def submit_while_busy(
    work: BlockingBatch, combined: Coalescer[int, int], numbers: Sequence[int]
) -> list[object]:
    """Submit 0, submit `numbers` while 0 is being processed, and return all results."""
    first = asyncio.ensure_future(combined(0))
    while not work.seen:
        await asyncio.sleep(0)
    others = [asyncio.ensure_future(combined(each)) for each in numbers]
    await asyncio.sleep(0)
    work.go_on.set()
    async with asyncio.timeout(PATIENCE):
        return await asyncio.gather(first, *others, return_exceptions=True)


def test_calls_that_arrive_during_a_batch_are_combined_up_to_the_limit() -> None:
    work = BlockingBatch()
    combined = Coalescer(work, limit=3)
    answers = asyncio.run(submit_while_busy(work, combined, (1, 4, 3, 5)))
    assert [each for each in answers if not isinstance(each, Exception)] == [0, 10, 40, 50]
    with pytest.raises(ValueError, match="3"):
        raise next(each for each in answers if isinstance(each, Exception))
    assert work.seen == [[0], [1, 4, 3], [5]]
    # Another event loop, later.
    assert asyncio.run(combined(6)) == 60


def test_items_of_a_failed_batch_are_retried_one_by_one() -> None:
    work = BlockingBatch()
    first, good, bad = asyncio.run(submit_while_busy(work, Coalescer(work), (1, 2)))
    assert (first, good) == (0, 10)
    assert isinstance(bad, OSError)
    assert work.seen == [[0], [1, 2], [1], [2]]


def test_a_cancelled_caller_does_not_block_the_other_callers() -> None:
    work = BlockingBatch()
    combined = Coalescer(work)

    async def run() -> int:
        gone = asyncio.ensure_future(combined(0))
        while not work.seen:
            await asyncio.sleep(0)
        gone.cancel()
        other = asyncio.ensure_future(combined(1))
        await asyncio.sleep(0)
        work.go_on.set()
        return await asyncio.wait_for(other, PATIENCE)

    assert asyncio.run(run()) == 10


def test_a_stuck_batch_does_not_block_later_calls(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(coalescer, "_MAX_BLOCKING_S", 0.01)
    work = BlockingBatch()
    combined = Coalescer(lambda items: work(items) if 0 in items else items)

    async def run() -> None:
        stuck = asyncio.ensure_future(combined(0))
        while not work.seen:
            await asyncio.sleep(0)
        assert await combined(7) == 7
        work.go_on.set()
        assert await stuck == 0

    asyncio.run(run())


def test_a_call_that_waited_too_long_for_a_thread_fails_without_running(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(thread_pool, "_MAX_QUEUED_S", -1)
    work = BlockingBatch()
    with pytest.raises(OperationalError, match="no database thread"):
        asyncio.run(asyncio.wait_for(Coalescer(work)(1), PATIENCE))
    assert work.seen == []
