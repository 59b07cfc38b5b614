"""The restore of entries that do more than replace a share set: an Export, an Erase and a new Main group."""

from tests.tss.history.sides import (
    allow,
    change_policy,
    has_conflict,
    lost_changes,
    recover_into_new_group,
    run_key_proof,
    tip_of,
)
from tests.tss.key_transfers import export_params
from tests.tss.request_helpers import apply_change
from tests.tss.simulation import SYSTEM
from tss.models import Erasure
from tss.restore import proved, rebuild
from tss.restore.verification import parse_upload
from vaults.models import Group, Node, Vault
from vaults.representation import exported_at


def restore(coordinator, *entries):
    node = Node.objects.get(pk=coordinator.signers[0].node_id)
    for each in entries:
        rebuild.restore_request(parse_upload(node, each.to_json()))


def main_group(coordinator):
    return Group.objects.get(vault=coordinator.vault, type="MainGroup", status="Valid", retired_at=None)


def test_a_restored_export_marks_the_key_as_exported(keyed):
    change_policy(keyed, **allow("Export", export_approvals=2))
    params = export_params(keyed)
    with lost_changes() as lost:
        run_key_proof(keyed, **params)
    assert not exported_at(Vault.objects.get())
    restore(keyed, *lost)
    assert exported_at(Vault.objects.get())


def test_a_restored_settlement_undoes_the_erase_that_it_overrules(keyed, signing_group):
    change_policy(keyed, **allow("Erase", "RoleChange"))
    with lost_changes() as erase:
        run_key_proof(keyed, signing_group, type="Erase")
    with lost_changes() as later:
        apply_change(keyed, signing_group, type="RoleChange", original_main="retired")
        restore(keyed, *erase)
        apply_change(keyed, signing_group, type="PolicyChange", policy={})
    restore(keyed, *erase)
    assert Erasure.objects.filter(group=signing_group).exists()

    restore(keyed, *later)
    assert (main_group(keyed), has_conflict(keyed), Erasure.objects.count()) == (signing_group, False, 0)
    assert tip_of(keyed) == later[-1].digest
    assert keyed.succeeded(signing_group, type="Refresh").state == "Succeeded"


def test_the_operator_chooses_between_two_main_groups_and_its_holders_settle(keyed, recovery_group):
    params = recover_into_new_group(keyed, recovery_group)
    with lost_changes() as lost:
        keyed.succeeded(**params)
    kept = change_policy(keyed, erase_grace=2000)
    restore(keyed, *lost)
    assert (main_group(keyed), has_conflict(keyed)) == (keyed.group, True)

    proved.follow_side(actor=SYSTEM, vault=keyed.vault, choice=lost[0].intent.digest())
    assert main_group(keyed) == params["group"]
    proved.follow_side(actor=SYSTEM, vault=keyed.vault, choice=bytes.fromhex(kept.digest))
    assert main_group(keyed) == keyed.group
    apply_change(keyed, type="PolicyChange", policy={})
    assert (main_group(keyed), has_conflict(keyed)) == (keyed.group, False)
