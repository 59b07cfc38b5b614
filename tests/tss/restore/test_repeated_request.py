"""A database and its nodes go back to snapshots, and complete an open request a second time (R39)."""

import shutil
from contextlib import contextmanager

import pytest
from django.db import transaction

from tests.tss.history.sides import has_conflict
from tests.tss.real_vaults import coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    deal_group,
    only,
    run_with_consent,
    settle,
    sync,
    vault_history,
)
from tss.models import TssRequest

__all__ = ["coordinator"]


MAIN, RECOVERY = ("Alice", "Bob", "Carol"), ("Dave", "Erin")


@contextmanager
def rolled_back(coordinator, *names):
    """Put the database and the folders of these nodes back to their state at the start of the block."""

    def copy_folders(source_suffix, target_suffix):
        for name in names:
            coordinator.nodes[name].store.close()
            target = coordinator.folder / f"{name}{target_suffix}"
            shutil.rmtree(target, ignore_errors=True)
            shutil.copytree(coordinator.folder / f"{name}{source_suffix}", target)
            coordinator.open(name)

    dump = transaction.savepoint_create()
    copy_folders("", ".snapshot")
    yield
    copy_folders(".snapshot", "")
    transaction.savepoint_rollback(dump)


def conflicts(coordinator):
    return {
        node.store.history.status(str(coordinator.vault.id)).conflict for node in coordinator.nodes.values()
    }


@pytest.mark.parametrize("type", ["Refresh", pytest.param("Recovery", marks=pytest.mark.story)])
def test_all_nodes_see_the_two_sets_as_a_conflict_that_the_holders_can_settle(coordinator, type):
    def complete():
        run_with_consent(coordinator, TssRequest.objects.get(pk=request.pk))
        return current_main_group(coordinator).share_sets.get(active=True).certificate_hash

    add_nodes(coordinator, *RECOVERY, "Wanda")
    spare = str(deal_group(coordinator, *RECOVERY, "Wanda", type="RecoveryGroup").target_group_id)
    sync(coordinator)
    if type == "Recovery":
        request = coordinator.ask(type, coordinator.group(*MAIN), source_group_id=spare)
    else:
        request = coordinator.ask(type, current_main_group(coordinator))
    with rolled_back(coordinator, *MAIN, *RECOVERY):
        with only(coordinator, *MAIN, *RECOVERY):
            lost = complete()
        sync(coordinator, "Wanda")
    with only(coordinator, *MAIN, *RECOVERY):
        held = complete()

    assert upload_history(coordinator, "Wanda") == []
    sync(coordinator)
    assert conflicts(coordinator) == {" ".join(sorted((lost, held)))}
    for choice in (lost, held):
        rivals = vault_history(coordinator, "--follow", choice)["rival_sets"]
        assert [each["hash"] for each in rivals if each["followed"]] == [choice]
    settle(coordinator, 3000)
    assert (conflicts(coordinator), has_conflict(coordinator)) == ({""}, False)
    assert_vault_works(coordinator)
