"""Helpers that run blocking functions in daemon threads, so that they never delay a node's shutdown."""

from collections.abc import Callable, Sequence
from concurrent.futures import Future
from threading import Thread


def start_thread[T](function: Callable[[], T]) -> Future[T]:
    """Run `function` in a new daemon thread, and return a future for its result."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:  # noqa: BLE001 - the future passes it to the caller
            future.set_exception(error)

    Thread(target=run, daemon=True).start()
    return future


def run_concurrently[T](functions: Sequence[Callable[[], T]]) -> list[Future[T]]:
    """Run all `functions` concurrently, and return their futures once all have finished."""
    futures = [start_thread(function) for function in functions]
    for future in futures:
        future.exception()
    return futures
