"""Attacks that the long search has found, and that its short runs seldom reach."""

from collections import Counter
from contextlib import closing

import pytest

from tests.signers.hostile.scene import EVERYBODY, Scene
from tests.signers.hostile.steps import former_holders, governance, outside_approvals, shares
from tests.signers.hostile.test_state_machine import OUTSIDE_FILES, RULES_FILES, standing

__all__ = ["standing"]
pytestmark = [pytest.mark.paired, pytest.mark.security]


def hide_a_reshare(scene):
    shares.reshare.function(scene, "main", "bce", "a", False, attempts=(3,))


@pytest.mark.parametrize(
    ("type", "told_of_policy"),
    [("Sign", "abc"), ("Sign", ""), ("KeyGenFromKeyGroup", "abc"), ("Erase", "abc")],
)
def test_a_former_holder_does_not_supply_the_vote_above_the_threshold(standing, type, told_of_policy):
    with closing(Scene(standing, RULES_FILES["ask"], Counter(), "")) as scene:
        governance.change_policy.function(
            scene, True, 3, "", None, "a", 0,
            approvers="abc", way="node", delivered_to=told_of_policy, reaction="", hides=True,
        )  # fmt: skip
        hide_a_reshare(scene)
        # The scene raises `Violation` if a node uses its share.
        former_holders.use_ended_set(scene, type, 0, "a", "current holders", None)


def test_a_former_holder_cannot_add_to_an_old_approval_that_it_was_warned(standing):
    with closing(Scene(standing, OUTSIDE_FILES["payroll after approvals"], Counter(), "")) as scene:
        outside_approvals.change_tier(scene, 2, "xy", EVERYBODY)
        outside_approvals.pay_large_amount(scene, "xy", [], False)
        hide_a_reshare(scene)
        outside_approvals.pay_large_amount.function(scene, "ab", [], False, repeats=True)
