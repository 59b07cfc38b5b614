"""The policy option `erase_after_backup` needs a proved vault, and release 0.6.0 everywhere."""

import pytest

from tests.tss.request_helpers import intent
from tss import freezes
from vaults import policies
from vaults.errors import ServiceError
from wire.policy.default_policy import default_policy

ON = {"erase_after_backup": True}


def change(keyed, policy):
    keyed.start_job(keyed.approved(type="PolicyChange", policy=policy))


@pytest.mark.core
def test_null_keeps_the_option_and_every_value_but_true_is_refused():
    first = default_policy("vault")
    assert policies.apply_changes(first, {"erase_after_backup": None}, predecessor=b"").erase_after_backup
    for value in (False, 0, 1, "false", []):
        with pytest.raises(ServiceError, match="erase_after_backup"):
            policies.apply_changes(first, {"erase_after_backup": value}, predecessor=b"")


def test_an_unproved_vault_gets_the_option_only_with_its_switch(unproved, keyed):
    with pytest.raises(ServiceError, match="has no proved history"):
        keyed.request(type="PolicyChange", policy=ON)
    assert intent(keyed.request(type="PolicyChange", policy=ON, prove_history=True)).history


def test_a_freeze_that_the_coordinator_does_not_know_can_still_be_lifted(keyed, monkeypatch):
    change(keyed, ON)
    monkeypatch.setattr(freezes, "is_reported_by_nodes", lambda vault: True)
    assert not intent(keyed.request(type="PolicyChange", policy={})).names_freezes
