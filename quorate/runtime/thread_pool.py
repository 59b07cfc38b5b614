"""The thread pool in which async views do their database work."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from typing import TypeVar

from django.db import connection

T = TypeVar("T")

# There are as many threads as pooled database connections (config.database).
EXECUTOR = ThreadPoolExecutor(max_workers=16, thread_name_prefix="work")


async def run_in_thread(work: Callable[[], T]) -> T:
    """Run `work` in a worker thread. Afterwards the caller holds neither a thread nor a connection."""
    return await asyncio.get_running_loop().run_in_executor(EXECUTOR, copy_context().run, _run, work)


def _run(work: Callable[[], T]) -> T:
    try:
        return work()
    except StopIteration as error:
        # An asyncio future rejects this exception, and the caller would wait for ever.
        raise RuntimeError(repr(error)) from error
    finally:
        # A SQLite connection stays with its thread, because opening the file reads the whole schema.
        if connection.vendor != "sqlite":
            with suppress(Exception):  # the pool discards a broken connection anyway
                connection.close()
