"""The shortest search of the formal model, and the checks that keep the campaign from passing by mistake."""

import pytest

from tests.model.cases import SHORT
from tests.model.replay import replay
from tests.model.spin import HOLDS, INCOMPLETE, read_verdict

FINISHED = "State-vector 212 byte, depth reached 153, errors: 0\n"
FIRST_KEY = "HISTORY 0\nENTRY 0 0 0 0 0 1 0 0 0\nSTATE 1 1 0 0\nSIDE 0 0 0 0 1 0 {obsolete} 0\n"


def test_the_properties_hold_for_two_requests_and_the_code_computes_the_same_states():
    assert SHORT.check(SHORT.search()) > 1000


def test_the_replay_fails_if_the_model_has_another_state():
    assert replay(FIRST_KEY.format(obsolete=0)) == 1
    with pytest.raises(AssertionError, match="obsolete=1"):
        replay(FIRST_KEY.format(obsolete=1))


@pytest.mark.parametrize(
    ("output", "verdict"),
    [
        (FINISHED, HOLDS),
        ("", INCOMPLETE),
        (f"error: max search depth too small\n{FINISHED}", INCOMPLETE),
        (f"pan: reached -DMEMLIM bound\nWarning: Search not completed\n{FINISHED}", INCOMPLETE),
        ("pan:1: assertion violated no_loss (at depth 340)\n", "no_loss"),
    ],
)
def test_only_a_complete_search_without_errors_counts_as_a_proof(output, verdict):
    assert read_verdict(output) == verdict
