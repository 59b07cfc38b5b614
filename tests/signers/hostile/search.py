"""The search: batches of examples, one theme after another."""

import os
import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from itertools import count
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.internal.conjecture.providers import HypothesisProvider
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

from tests.signers.hostile.themes import Theme

MINUTES = float(os.environ.get("QUORATE_HOSTILE_MINUTES", "10"))
SEED = int(os.environ.get("QUORATE_HOSTILE_SEED") or secrets.randbits(32))
MINUTES_PER_FIX = 15


def mark_unproved(fixes: Iterable[str], *unproved: str) -> list:
    """Return the fixes as parameters of a test, of which the `unproved` ones run on an unproved vault."""
    return [pytest.param(each, marks=[pytest.mark.unproved] * (each in unproved)) for each in fixes]


@dataclass
class Search:
    """One search. It raises the first `Violation`, or the first of the kind `only`."""

    machine: Callable[[Theme, Counter[str], str], RuleBasedStateMachine]
    themes: Mapping[str, Theme]
    seed: int
    only: str = ""
    shrink: bool = False
    counts: Counter[str] = field(default_factory=Counter)
    theme: str = ""

    def __str__(self) -> str:
        rows = (f"{number:>8}  {what}" for what, number in sorted(self.counts.items()) if number)
        return "\n".join([f"seed {self.seed}", *rows])

    def run_batch(self, theme: str, examples: int, number: int = 0) -> None:
        self.theme = theme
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
        """Search for this much processor time, so that a busy machine does not shorten the search."""
        end = time.process_time() + 60 * minutes
        for number in count():
            for theme in self.themes:
                if time.process_time() >= end:
                    return
                self.run_batch(theme, self.themes[theme].examples, number)
