"""The policy option `erase_after_backup` needs a proved vault, and release 0.6.0 everywhere."""

import pytest

from tests.tss.request_helpers import intent
from tests.tss.simulation import SYSTEM
from tss import freezes
from tss.services.guarded_group_changes import set_first_policy
from vaults import policies, upgrades
from vaults.errors import ServiceError
from vaults.models import Node
from vaults.services import HolderChoice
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
    with pytest.raises(ServiceError, match="needs a proved history"):
        keyed.request(type="PolicyChange", policy=ON)
    assert intent(keyed.request(type="PolicyChange", policy=ON, prove_history=True)).min_software == "0.6.0"


def test_a_first_policy_needs_a_finished_upgrade_and_a_proved_key(coordinator):
    upgrades.reopen(SYSTEM, "0.5.0")
    with pytest.raises(ServiceError, match="upgrade finish"):
        set_first_policy(actor=SYSTEM, vault=coordinator.vault, changes=ON)
    upgrades.finish(SYSTEM)
    set_first_policy(actor=SYSTEM, vault=coordinator.vault, changes=ON)
    with pytest.raises(ServiceError, match="needs a proved history"):
        coordinator.request(type="KeyGen", history="unproved")
    with pytest.raises(ServiceError, match="in the policy of vault"):
        upgrades.reopen(SYSTEM, "0.5.0")


def test_a_change_needs_a_finished_upgrade_and_every_node(keyed):
    upgrades.reopen(SYSTEM, "0.5.0")
    with pytest.raises(ServiceError, match="upgrade finish"):
        keyed.request(type="PolicyChange", policy=ON)
    upgrades.finish(SYSTEM)
    Node.objects.filter(pk=keyed.signers[2].node_id).update(software="0.5.0")
    with pytest.raises(ServiceError, match=r"Holder C \(0.5.0\)"):
        keyed.request(type="PolicyChange", policy=ON)


def test_older_releases_stay_out_once_a_vault_has_the_option(keyed):
    change(keyed, ON)
    [old] = keyed.join("Dora")
    Node.objects.filter(pk=old.node_id).update(software="0.5.0")
    holders = [HolderChoice(each.node_id) for each in (*keyed.signers[:2], old)]
    with pytest.raises(ServiceError, match="has ever had"):
        keyed.request(type="Reshare", holders=holders, threshold=2)
    with pytest.raises(ServiceError, match="erase_after_backup` in request"):
        upgrades.reopen(SYSTEM, "0.5.0")


def test_a_freeze_that_the_coordinator_does_not_know_can_still_be_lifted(keyed, monkeypatch):
    change(keyed, ON)
    monkeypatch.setattr(freezes, "is_reported_by_nodes", lambda vault: True)
    assert not intent(keyed.request(type="PolicyChange", policy={})).names_freezes
