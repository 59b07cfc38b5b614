"""The page's calls to other machines, which run in threads of their own.

One thread runs all views, and a Freeze must never queue behind a view that waits for the coordinator. A view
that needs an answer therefore gets the error `NO_ANSWER_YET`, and runs again when the answer has arrived.
"""

import time
from collections.abc import Callable, Hashable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from contextvars import Context
from typing import Any

from signers.coordinator.transport import CALL_RUNNER, TransportError
from signers.threads import start_thread

NO_ANSWER_YET = "no_answer_yet"
# An answer that no view has collected is dropped after this time, or if there are more.
_KEEP_S, _MAX_KEPT = 60, 16


class BackgroundCalls:
    """The calls in progress, at most one for each name, and the answers that wait for their views."""

    def __init__(self) -> None:
        self._latest: dict[str, Future[Any]] = {}
        self._answers: dict[Hashable, tuple[float, Future[Any]]] = {}

    @contextmanager
    def collecting(self) -> Iterator[list[Future[Any]]]:
        """Keep the block's calls from waiting, and yield a list of those whose answers it has lacked."""
        missing: list[Future[Any]] = []
        used = set()

        def run(name: str, arguments: Hashable, call: Callable[[], Any]) -> Any:
            key, latest = (name, arguments), self._latest.get(name)
            if key in self._answers and self._answers[key][1].done():
                used.add(key)
                return self._answers[key][1].result()
            if key not in self._answers and (latest is None or latest.done()):
                self._latest[name] = start_thread(lambda: Context().run(call))
                self._answers[key] = time.time(), self._latest[name]
            missing.append(self._latest[name])
            raise TransportError(NO_ANSWER_YET, "the coordinator has not answered yet")

        self._drop_old_answers()
        token = CALL_RUNNER.set(run)
        try:
            yield missing
        finally:
            CALL_RUNNER.reset(token)
            # A view with several calls needs its earlier answers again.
            for key in () if missing else used:
                del self._answers[key]

    def _drop_old_answers(self) -> None:
        now = time.time()
        self._answers = {
            key: (since if future.done() else now, future)
            for key, (since, future) in list(self._answers.items())[-_MAX_KEPT:]
            if now < since + _KEEP_S
        }
