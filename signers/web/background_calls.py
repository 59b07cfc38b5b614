"""The page's calls to other machines, which run in threads of their own.

One thread runs all views, and a Freeze must never queue behind a view that waits for the coordinator. A view
that needs an answer therefore gets the error `NO_ANSWER_YET`, and runs again when the answer has arrived.
"""

import math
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


class _Call:
    """A call in a thread of its own. Its answer starts to age when it arrives."""

    def __init__(self, function: Callable[[], Any]) -> None:
        self.expires_at = math.inf
        self.future = start_thread(lambda: self._run(function))

    def _run(self, function: Callable[[], Any]) -> Any:
        try:
            return Context().run(function)
        finally:
            self.expires_at = time.time() + _KEEP_S


class BackgroundCalls:
    """The calls in progress, at most one for each name, and the answers that wait for their views."""

    def __init__(self) -> None:
        self._latest: dict[str, Future[Any]] = {}
        self._answers: dict[Hashable, _Call] = {}

    @contextmanager
    def collecting(self) -> Iterator[list[Future[Any]]]:
        """Keep the block's calls from waiting, and yield a list of those whose answers it has lacked."""
        missing: list[Future[Any]] = []
        used = set()

        def run(name: str, arguments: Hashable, call: Callable[[], Any]) -> Any:
            key, latest = (name, arguments), self._latest.get(name)
            if key in self._answers and self._answers[key].future.done():
                used.add(key)
                return self._answers[key].future.result()
            if key not in self._answers and (latest is None or latest.done()):
                self._answers[key] = _Call(call)
                self._latest[name] = self._answers[key].future
            missing.append(self._latest[name])
            raise TransportError(NO_ANSWER_YET, "the coordinator has not answered yet")

        newest = list(self._answers.items())[-_MAX_KEPT:]
        self._answers = {key: call for key, call in newest if time.time() < call.expires_at}
        token = CALL_RUNNER.set(run)
        try:
            yield missing
        finally:
            CALL_RUNNER.reset(token)
            # A view with several calls needs its earlier answers again.
            for key in () if missing else used:
                del self._answers[key]
