"""A vault has gone on without a switch that the coordinator withheld, and a node uploads it later (R39)."""

import pytest
from django.db import transaction

from tests.tss.real_vaults import current_main_group, upload_history
from tests.tss.restore.helpers import (
    accept_uploads,
    add_nodes,
    assert_vault_works,
    deal_group,
    reshare,
    restore_accepted,
    send,
    succeed_with_consent,
    sync,
    unproved_vault,
    upload,
    vault_history,
)
from tests.tss.restore.switches import SPARE_HOLDERS, active_set, invent_dealing, site, withhold_switch
from vaults.models import Group

__all__ = ["site", "unproved_vault"]


def test_former_holders_cannot_lead_the_coordinator_back_to_a_retired_main_group(site):
    entry = withhold_switch(site)
    promoted = Group.objects.get(pk=deal_group(site, *SPARE_HOLDERS).target_group_id)
    succeed_with_consent(site, "RoleChange", promoted, original_main="retired")
    assert [send(site, name, entry) for name in ("Alice", "Bob", "Carol")] == [["not_yet"]] * 3
    assert (current_main_group(site), vault_history(site)["proved"]) == (promoted, False)
    assert_vault_works(site)


@pytest.mark.parametrize("is_restored", [False, True])
def test_an_accepted_switch_does_not_hide_the_later_sets_of_the_main_group(site, is_restored):
    entry, dump = withhold_switch(site), transaction.savepoint_create()
    for _ in range(2):
        site.succeed("Refresh", current_main_group(site))
    sync(site)
    if is_restored:
        transaction.savepoint_rollback(dump)
    restore_accepted(site, "Carol", entry)
    accept_uploads(site, "Alice")
    assert active_set(current_main_group(site)).epoch == 3
    assert_vault_works(site)


def test_the_operator_confirms_a_later_recovery_that_an_accepted_switch_puts_in_doubt(site):
    add_nodes(site, "Fred")
    spare = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup").target_group_id
    sync(site)
    entry = withhold_switch(site)
    site.succeed("Refresh", current_main_group(site))
    sync(site)
    main, (carol, fred) = current_main_group(site), (site.nodes[name].identity for name in ("Carol", "Fred"))
    main.holders.filter(node=carol.node_id).update(status="Changed", replacement=fred.node_id)
    succeed_with_consent(site, "Recovery", main, source_group_id=str(spare))
    restore_accepted(site, "Carol", entry)
    assert (upload_history(site, "Alice"), active_set(main).epoch) == (["not_yet"], 2)
    accept_uploads(site, "Bob")
    assert upload_history(site, "Fred", "Dave") == []
    assert active_set(main).epoch == 3


@pytest.mark.story
def test_the_operator_replaces_a_later_set_that_former_holders_have_uploaded_first(site):
    first = active_set(current_main_group(site))
    entry, dump = withhold_switch(site), transaction.savepoint_create()
    reshared = reshare(site, *SPARE_HOLDERS)
    true_hash = active_set(current_main_group(site)).certificate_hash
    transaction.savepoint_rollback(dump)
    restore_accepted(site, "Alice", entry)
    invented = invent_dealing(site, "Reshare", first, first, reshared, holders=("Alice", "Bob"))
    restore_accepted(site, "Alice", invented)

    assert upload(site, "Dave", reshared) == ["not_yet"]
    vault_history(site, "--accept", reshared.digest)
    assert upload(site, "Dave", reshared) == []
    assert send(site, "Alice", invented) == ["not_yet"]
    assert active_set(current_main_group(site)).certificate_hash == true_hash
