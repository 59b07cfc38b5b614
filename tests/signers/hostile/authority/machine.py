"""The state machine and its themes. The `files` of a theme say whether the vault is born proved."""

import sys
from collections import Counter
from collections.abc import Callable
from itertools import cycle

from hypothesis import assume
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from tests.signers.hostile.authority import invented_holders, steps
from tests.signers.hostile.authority.forging import forge
from tests.signers.hostile.authority.replacement import check_replacement
from tests.signers.hostile.authority.scene import Scene
from tests.signers.hostile.authority.steps import conducts
from tests.signers.hostile.authority.vault import FirstVault
from tests.signers.hostile.facts import MAIN
from tests.signers.hostile.steps.choices import StepKind, any_step, one_of
from tests.signers.hostile.themes import Theme

PROVED, UNPROVED = "proved", "unproved"

_DEALINGS = {steps.refresh: 2, steps.replace_holder: 2, steps.add_group: 1, steps.recover: 2}
_REQUESTS = _DEALINGS | {steps.change_policy: 2, steps.promote: 2, steps.erase: 1}
_DELIVERIES = {steps.deliver_some: 2, steps.reveal: 2, steps.back_up: 1, steps.restore: 2}
_ANY = {each: 1 for each in vars(steps).values() if isinstance(each, StepKind)} | {forge: 2}
_REMOVAL = {steps.replace_holder.where(position=one_of(1, 2)): 5, steps.recover: 1, steps.promote: 1}
_FORGERY = {forge: 1}
_TRICKERY = conducts(one_of("own approval", "own approval", *steps.TRICKS), told=one_of("", "", "", "g"))
# A Refresh needs every holder's approval, so no other approval can replace a withheld one.
_REFRESH_WITHOUT_APPROVAL = steps.refresh.where(
    conduct=conducts(one_of("own approval"), told=one_of("")), date=one_of("now"), denies_entry=one_of(False)
)


def _by_quorum(quorum: int) -> dict[StepKind, int]:
    """Return requests that two holders of Main decide, and of which nobody else is told."""
    conduct = conducts(told=one_of(""), quorum=one_of(quorum))
    return {kind.where(conduct=conduct): weight for kind, weight in _REQUESTS.items()} | {
        steps.change_policy.where(conduct=conduct): 4
    }


THEMES = {
    "former holders": Theme(
        (PROVED,),
        [_REMOVAL, _FORGERY, _REQUESTS | _DELIVERIES, _FORGERY, _FORGERY],
        ends_honestly=False,
    ),
    "former approvers": Theme(
        (PROVED,),
        [
            {invented_holders.add_tier: 1},
            _REMOVAL,
            _REQUESTS | _DELIVERIES | _REMOVAL,
            {steps.claim_backups: 1, invented_holders.add_tier: 1, forge: 1},
            {invented_holders.pay: 1},
        ],
        ends_honestly=False,
    ),
    "invented holders": Theme(
        (UNPROVED,),
        [
            {invented_holders.reshare_before_upgrade: 1},
            {invented_holders.switch_to_invented_set: 1},
            {invented_holders.add_tier: 1},
            {invented_holders.pay: 3, steps.refresh: 1, steps.deliver_some: 1, steps.restore: 1, forge: 1},
            {invented_holders.pay: 1},
        ],
        ends_honestly=False,
    ),
    "false dates": Theme(
        (PROVED,),
        [{steps.recover: 2, steps.promote: 1}, _REQUESTS | _DELIVERIES, {steps.reveal: 1}],
    ),
    "withheld results": Theme(
        (PROVED,),
        [
            {kind.where(conduct=_TRICKERY): weight for kind, weight in _DEALINGS.items()},
            _REQUESTS | _DELIVERIES,
        ],
    ),
    "withheld approvals": Theme((PROVED,), [{_REFRESH_WITHOUT_APPROVAL: 1}], examples=2),
    "the switch": Theme(
        (UNPROVED,),
        [
            _REQUESTS,
            _FORGERY,
            {steps.switch: 1, steps.switch_by_recovery_group: 1},
            _REQUESTS,
            _DELIVERIES,
            _FORGERY,
        ],
    ),
    "conflicts": Theme(
        (PROVED,),
        [
            _by_quorum(0),
            {steps.go_back.where(distance=one_of(1)): 1},
            _by_quorum(1),
            _DELIVERIES | {steps.reveal: 5},
            {steps.settle: 3, steps.deliver_some: 1, forge: 1},
            _DELIVERIES | _REQUESTS,
        ],
    ),
    "reused ids": Theme(
        (PROVED,),
        [
            {
                steps.add_group.where(
                    besides=one_of(""), conduct=conducts(one_of(""), one_of(""), one_of(0))
                ): 1
            },
            {steps.go_back.where(distance=one_of(1)): 1},
            {steps.add_group.where(besides=one_of("ij"), conduct=conducts(quorum=one_of(1))): 1},
            {kind.where(conduct=conducts(one_of("", "reused id"))): 1 for kind in _REQUESTS},
            _DELIVERIES,
        ],
        examples=3,
    ),
    "old shares": Theme(
        (PROVED,),
        [
            {steps.delay_backups: 2, steps.pause: 1},
            _DEALINGS | {steps.promote: 1},
            {steps.back_up: 1},
            {steps.back_up: 2, steps.erase: 2, steps.pause: 1, steps.restore: 1},
            {steps.claim_backups: 1},
        ],
    ),
    "backups of former holders": Theme(
        (PROVED,),
        [
            {steps.delay_backups: 1},
            {steps.refresh.where(role=one_of(MAIN)): 1, steps.replace_holder: 1},
            {kind.where(conduct=conducts(told=one_of(""))): 1 for kind in _REMOVAL},
            {steps.back_up: 1},
            {steps.claim_backups.where(withholds=one_of(1, 1, 0)): 1},
        ],
        ends_honestly=False,
    ),
    "everything": Theme((UNPROVED, PROVED), [_ANY] * 10, examples=3),
}


class HostileHistory(RuleBasedStateMachine):
    """counts: what happened in all examples together; only: the one kind of violation to look for."""

    def __init__(
        self, vaults: Callable[[str], FirstVault], theme: Theme, counts: Counter[str], only: str = ""
    ) -> None:
        super().__init__()
        self._vaults, self._theme, self._counts, self._only = vaults, theme, counts, only
        self._stages = cycle(theme.stages)
        self._scene: Scene | None = None

    @initialize(data=st.data())
    def begin(self, data: st.DataObject) -> None:
        # Every batch would otherwise begin with the same example, which has the first choice of everything.
        assume(data.draw(st.integers(0, 99), label="variant"))
        self._counts["examples"] += 1
        vault = self._vaults(data.draw(st.sampled_from(self._theme.files), label="vault"))
        self._scene = Scene(vault, self._counts, self._only)

    @rule(data=st.data())
    def take_a_step(self, data: st.DataObject) -> None:
        data.draw(any_step(next(self._stages)), label="step")(self._scene)

    @invariant()
    def nodes_agree_and_the_key_survives(self) -> None:
        self._scene.check_all()

    def teardown(self) -> None:
        """End the example with the real coordinator, unless it has already failed."""
        if self._scene is None:
            return
        try:
            if (
                self._theme.ends_honestly
                and self._only in ("", "cannot_continue")
                and sys.exception() is None
            ):
                check_replacement(self._scene)
        finally:
            self._scene.close()
