"""A coalescer that combines concurrent async calls into one batch, which runs in a worker thread."""

import asyncio
from collections.abc import Callable, Sequence
from weakref import WeakKeyDictionary

from django.db import OperationalError

from foundation.runtime.thread_pool import run_in_thread

# The next batch starts without waiting for a batch that takes this long. That batch is waiting for a lock or
# a silent connection, which must not delay all other callers.
_MAX_BLOCKING_S = 2.0


class _PendingCalls[T, R]:
    """The calls that are waiting on one event loop, and the task that processes them."""

    def __init__(self) -> None:
        self.waiting: list[tuple[T, asyncio.Future[R]]] = []
        self.worker: asyncio.Task[None] | None = None
        # The event loop keeps only weak references to tasks.
        self.batches: set[asyncio.Task[None]] = set()


class Coalescer[T, R]:
    """An async callable that collects the calls that arrive during one batch and runs them as the next batch.

    `work` takes up to `limit` items and returns one result for each. A result that is an exception is raised
    to the caller of that item only. `work` must allow concurrent calls.
    """

    def __init__(self, work: Callable[[Sequence[T]], Sequence[R | Exception]], limit: int = 64) -> None:
        self._work = work
        self._limit = limit
        self._queues: WeakKeyDictionary[asyncio.AbstractEventLoop, _PendingCalls[T, R]] = WeakKeyDictionary()

    async def __call__(self, item: T) -> R:
        loop = asyncio.get_running_loop()
        queue = self._queues.setdefault(loop, _PendingCalls())
        future: asyncio.Future[R] = loop.create_future()
        queue.waiting.append((item, future))
        if queue.worker is None or queue.worker.done():
            queue.worker = loop.create_task(self._drain(queue))
        return await future

    async def _drain(self, queue: _PendingCalls[T, R]) -> None:
        """Run batches until no call is waiting."""
        while queue.waiting:
            batch, queue.waiting = queue.waiting[: self._limit], queue.waiting[self._limit :]
            task = asyncio.create_task(self._process(batch))
            queue.batches.add(task)
            task.add_done_callback(queue.batches.discard)
            await asyncio.wait([task], timeout=_MAX_BLOCKING_S)

    async def _process(self, batch: list[tuple[T, asyncio.Future[R]]]) -> None:
        """Run one batch in a thread, and give each caller its result."""
        items = [item for item, _ in batch]
        try:
            results = await run_in_thread(lambda: self._run_batch(items))
        except OperationalError as error:  # no thread became free
            results = [error] * len(items)
        for (_, future), result in zip(batch, results, strict=True):
            if future.done():
                continue  # the caller was cancelled
            if isinstance(result, BaseException):
                future.set_exception(result)
            else:
                future.set_result(result)

    def _run_batch(self, items: Sequence[T]) -> Sequence[R | BaseException]:
        """Return one result or exception for each item."""
        try:
            return self._work(items)
        except BaseException as error:  # noqa: BLE001 - the exception is passed to the caller
            if len(items) == 1:
                return [error]
            # One item may have failed the whole batch, so each item is retried alone.
            return [self._run_batch([item])[0] for item in items]
