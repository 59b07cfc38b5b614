"""Only a vault whose first key was unproved reaches the package for unproved vaults."""

import pytest

from tests.tss.request_helpers import apply_change
from tss import unproved_gate
from vaults.models import Vault


def is_open():
    return unproved_gate.open_unproved_past(Vault.objects.get()) is not None


def test_the_gate_is_shut_before_and_after_a_proved_key_and_the_guard_is_on(coordinator):
    assert not is_open()
    coordinator.succeeded()
    assert not is_open()
    with pytest.raises(pytest.fail.Exception, match="has entered"):
        unproved_gate._enter(coordinator.vault)


def test_the_gate_is_open_before_and_after_a_switch(keyed, unproved):
    assert is_open()
    assert apply_change(keyed, type="PolicyChange", prove_history=True).state == "Succeeded"
    assert is_open()
