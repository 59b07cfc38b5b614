"""The state machine: Hypothesis plays the coordinator and the holders against six real nodes."""

import sys
from collections import Counter
from itertools import cycle

from hypothesis import assume
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from tests.signers.hostile import invariants
from tests.signers.hostile.scene import Scene
from tests.signers.hostile.steps.choices import ALL_FILES, any_step
from tests.signers.hostile.themes import Theme
from tests.signers.hostile.vault import StandingVault


class HostileCoordinator(RuleBasedStateMachine):
    """counts: what happened in all examples together; only: the one kind of violation to look for."""

    def __init__(self, vault: StandingVault, theme: Theme, counts: Counter[str], only: str = "") -> None:
        super().__init__()
        self._vault, self._theme, self._counts, self._only = vault, theme, counts, only
        self._stages = cycle(theme.stages)
        self._scene: Scene | None = None

    @initialize(data=st.data())
    def begin(self, data: st.DataObject) -> None:
        # Every batch would otherwise begin with the same example, which has the first choice of everything.
        assume(data.draw(st.integers(0, 99), label="variant"))
        self._counts["examples"] += 1
        file = data.draw(st.sampled_from(self._theme.files), label="rules")
        self._scene = Scene(self._vault, ALL_FILES[file], self._counts, self._only)

    @rule(data=st.data())
    def take_a_step(self, data: st.DataObject) -> None:
        data.draw(any_step(next(self._stages)), label="step")(self._scene)

    @invariant()
    def in_force_is_true(self) -> None:
        invariants.check_in_force(self._scene)

    def teardown(self) -> None:
        """End the example with the invariant of recovery, unless it has already failed."""
        if self._scene is None:
            return
        try:
            if self._theme.ends_honestly and sys.exception() is None:
                invariants.check_recovery(self._scene)
        finally:
            self._scene.close()
