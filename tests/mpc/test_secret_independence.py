"""Tests that the work of signing and of the pairwise setup does not depend on the secrets' values."""

import shutil
import sys
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

from tests.mpc.callgrind import count_instructions
from tests.mpc.secret_steps import STEPS, UNCOUNTED, Call

KINDS = ("small", "large", "short", "random-1", "random-2", "random-3")
needs_valgrind = pytest.mark.skipif(shutil.which("valgrind") is None, reason="valgrind is not installed")


def trace(call: Call) -> list[tuple[str, int, list[int]]]:
    """Return each line of `mpc` that the call executes, with the integers that it names or returns."""
    lines = []

    def record(frame: FrameType, event: str, result: object) -> Any:
        module = frame.f_globals.get("__name__", "")
        if not module.startswith("mpc."):
            return None
        integers = [value for value in (*frame.f_locals.values(), result) if isinstance(value, int)]
        lines.append((module, frame.f_lineno, integers))
        return record

    previous = sys.gettrace()
    sys.settrace(record)
    try:
        call()
    finally:
        sys.settrace(previous)
    return lines


@pytest.mark.security
@pytest.mark.parametrize("step", STEPS)
def test_no_branch_or_python_integer_depends_on_a_secret(step: str) -> None:
    # The first call fills the caches.
    _, first, *others = [trace(STEPS[step](kind)) for kind in ("small", "small", "large", "random-1")]
    assert first
    for other in others:
        for expected, found in zip(first, other, strict=True):
            assert expected == found


@needs_valgrind
@pytest.mark.parametrize(
    "step",
    [
        pytest.param(step, marks=pytest.mark.story if step == "products" else pytest.mark.campaign)
        for step in STEPS
    ],
)
def test_the_instruction_count_does_not_depend_on_the_secrets(step: str, tmp_path: Path) -> None:
    counts = count_instructions([STEPS[step](kind) for kind in KINDS], tmp_path, UNCOUNTED)
    table = ", ".join(f"{kind} {count:,}" for kind, count in zip(KINDS, counts, strict=True))
    print(f"\n{step}: {table}")
    assert len(set(counts)) == 1, f"{table}; callgrind_annotate reads the profiles in {tmp_path}"
    # Even the shortest step multiplies several points.
    assert counts[0] > 10**6


@needs_valgrind
@pytest.mark.story
def test_the_count_shows_one_leading_zero_of_a_python_integer(tmp_path: Path) -> None:
    calls = [partial(int.from_bytes, bytes([first]) + b"\x01" * 31) for first in (1, 1, 0)]
    first, same, shorter = count_instructions(calls, tmp_path, UNCOUNTED)
    assert first == same != shorter
