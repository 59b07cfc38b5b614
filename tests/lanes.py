"""The process runner of bin/test. A lane runs its stages in sequence, and the lanes run in parallel."""

import contextlib
import ctypes
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from bin._bootstrap import ROOT

# Loaded at import, because a child must not load libraries between fork and exec.
LIBC = ctypes.CDLL(None)


class Stage(NamedTuple):
    """One command of a lane. `arguments` are passed to the Python interpreter."""

    name: str
    arguments: Sequence[str]
    environment: dict[str, str]
    # By default, pytest's exit code 5 (no test at all) is a failure like any other.
    passing_codes: tuple[int, ...] = (0,)


class StageResult(NamedTuple):
    passed: bool
    seconds: float


class Lane:
    """A sequence of stages, all of which run even if an earlier stage failed.

    With `quiet`, their output is buffered until `tell` is called.
    """

    def __init__(self, stages: Iterable[Stage], *, quiet: bool = False) -> None:
        self.results: dict[str, StageResult] = {}
        self._waiting = iter(stages)
        self._kept = tempfile.TemporaryFile("w+") if quiet else None  # noqa: SIM115 - ends with this object
        self._now: tuple[Stage, subprocess.Popen[bytes], float] | None = None

    def go_on(self) -> bool:
        """Start the next stage if the current stage has ended. Return False when all stages have ended."""
        if self._now is not None:
            current, process, began = self._now
            if process.poll() is None:
                return True
            passed = process.returncode in current.passing_codes
            self.results[current.name] = StageResult(passed, time.monotonic() - began)
        stage = next(self._waiting, None)
        self._now = None if stage is None else (stage, self._start(stage), time.monotonic())
        return self._now is not None

    def _start(self, stage: Stage) -> subprocess.Popen[bytes]:
        print(f"\n=== {stage.name}", flush=True, file=self._kept)
        return subprocess.Popen(
            [sys.executable, *stage.arguments],
            cwd=ROOT,
            env=stage.environment,
            stdin=subprocess.DEVNULL,
            stdout=self._kept,
            stderr=subprocess.STDOUT if self._kept else None,
            preexec_fn=_end_with_parent,  # safe: there are no threads here
        )

    def tell(self) -> None:
        """Print the buffered output of a quiet lane."""
        if self._kept is not None:
            self._kept.seek(0)
            print(self._kept.read(), end="", flush=True)

    def end(self) -> None:
        """Interrupt the running stage, and kill it if it has not ended after 30 seconds."""
        if self._now is not None and (process := self._now[1]).poll() is None:
            process.send_signal(signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(30)
            process.kill()


def run(lanes: Sequence[Lane]) -> dict[str, StageResult]:
    """Run all lanes in parallel, and return the result of each stage by name."""
    try:
        while [lane for lane in lanes if lane.go_on()]:
            time.sleep(0.1)
    finally:
        for lane in lanes:
            lane.end()
    for lane in lanes:
        lane.tell()
    return {name: result for lane in lanes for name, result in lane.results.items()}


def _end_with_parent() -> None:
    """Make this child get SIGTERM when bin/test dies, even by SIGKILL (prctl(2), PR_SET_PDEATHSIG = 1)."""
    LIBC.prctl(1, signal.SIGTERM)
