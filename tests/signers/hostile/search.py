"""The search: batches of examples, one theme after another."""

import os
import secrets
import time
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from itertools import count
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.internal.conjecture.providers import HypothesisProvider
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

from tests.signers.hostile.model import Violation
from tests.signers.hostile.themes import Theme

MINUTES = float(os.environ.get("QUORATE_HOSTILE_MINUTES", "10"))
SEED = int(os.environ.get("QUORATE_HOSTILE_SEED") or secrets.randbits(32))
# These narrow a long search to some themes, or to one kind of violation.
CHOSEN_THEMES = [*filter(None, os.environ.get("QUORATE_HOSTILE_THEMES", "").split(","))]
CHOSEN_VIOLATION = os.environ.get("QUORATE_HOSTILE_VIOLATION", "")
# A theme that finds its fault in every third batch misses it in about 3 of 10,000 runs.
BATCHES_PER_FIX = 20


@dataclass(frozen=True)
class Fix:
    """A fix of a past fault.

    `patches` has the attributes that take the fix out, and `violation` the kind of violation that must follow
    in the examples of `theme`. An attribute may be a dotted path, so that the table can also be imported with
    a release that lacks it.
    """

    patches: list[tuple[object, str, object] | tuple[str, object]]
    violation: str
    theme: str

    def take_out(self, monkeypatch: pytest.MonkeyPatch) -> None:
        for each in self.patches:
            monkeypatch.setattr(*each)


def as_parameters(fixes: Mapping[str, Fix]) -> list:
    """Return the fixes as parameters of a test."""
    return [pytest.param(fix, id=name) for name, fix in fixes.items()]


@dataclass
class Search:
    """One search. It raises the first `Violation`, or the first of the kind `only`."""

    machine: Callable[[Theme, Counter[str], str], RuleBasedStateMachine]
    themes: Mapping[str, Theme]
    seed: int
    only: str = ""
    shrink: bool = False
    counts: Counter[str] = field(default_factory=Counter)

    def __str__(self) -> str:
        rows = (f"{number:>8}  {what}" for what, number in sorted(self.counts.items()) if number)
        return "\n".join([f"seed {self.seed}", *rows])

    def run_batch(self, theme: str, examples: int, number: int = 0) -> None:
        options = settings(
            max_examples=examples,
            stateful_step_count=len(self.themes[theme].stages) + 1,
            database=None,
            deadline=None,
            report_multiple_bugs=False,
            phases=[Phase.generate, *([Phase.shrink] if self.shrink else [])],
            suppress_health_check=list(HealthCheck),
        )

        @seed(f"{self.seed} {theme} {number}")
        def machine() -> RuleBasedStateMachine:
            return self.machine(self.themes[theme], self.counts, self.only)

        # Hypothesis also draws constants from the loaded modules, so any edit would change what a seed means.
        with patch.object(HypothesisProvider, "_maybe_draw_constant", lambda *arguments, **options: None):
            run_state_machine_as_test(machine, settings=options)

    def run_for(self, minutes: float) -> None:
        """Search for this much processor time, so that a busy machine does not shorten the search.

        Each theme gets at least one batch.
        """
        end = time.process_time() + 60 * minutes
        if not (themes := [each for each in self.themes if each in (CHOSEN_THEMES or self.themes)]):
            pytest.skip("this search has none of the themes in QUORATE_HOSTILE_THEMES")
        for number in count():
            for theme in themes:
                if number and time.process_time() >= end:
                    return
                self.run_batch(theme, self.themes[theme].examples, number)
            self.counts["rounds of all themes"] += 1

    def expect_violation(self, theme: str) -> None:
        """Fail unless one of the theme's first batches has a violation. `run_for` runs the same batches."""
        for number in range(BATCHES_PER_FIX):
            try:
                self.run_batch(theme, self.themes[theme].examples, number)
            except Violation as error:
                print(f"\nseed {self.seed}: {error.kind} in batch {number + 1} of the theme {theme!r}")
                return
        pytest.fail(f"{BATCHES_PER_FIX} batches of the theme {theme!r} found no {self.only}: {self}")
