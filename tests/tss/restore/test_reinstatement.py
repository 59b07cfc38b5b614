"""A Recovery group whose id a compromised coordinator has reused can still recover the vault (R40)."""

from unittest.mock import patch

import pytest
from django.core.management import CommandError
from django.db import transaction

from signers.checks.share_sets import certificate_chain, source_and_target
from tests.tss.history.sides import allow
from tests.tss.real_vaults import SIGN, current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    deal_group,
    only,
    restore_accepted,
    run_with_consent,
    settle,
    stored_entry,
    succeed_with_consent,
    sync,
    unproved_vault,
    upload,
    vault_history,
)
from tests.tss.restore.switches import SPARE_HOLDERS, active_set, site, switch
from tests.tss.simulation import SYSTEM, earlier_release
from tss.restore import proved
from vaults import services
from vaults.models import Group

__all__ = ["site", "unproved_vault"]


MAIN, NEWCOMERS = ("Alice", "Bob", "Carol"), ("Gina", "Hugo")


@pytest.mark.parametrize("ending", ["Refresh", "Erase"])
def test_a_reinstated_recovery_group_recovers_the_vault_after_main_is_lost(site, ending):
    add_nodes(site, *NEWCOMERS)
    site.succeed("PolicyChange", policy=allow("Erase", "KeyGenFromKeyGroup", "Recovery", "Sign"))
    sync(site)
    dump = transaction.savepoint_create()
    dealt = deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup")
    group_id = str(dealt.target_group_id)
    sync(site)
    transaction.savepoint_rollback(dump)
    switch(site)
    # This stands for Main holders who never learned of the Recovery group, and for an older release's id.
    with (
        only(site, *MAIN),
        patch.object(certificate_chain, "check_newest"),
        patch.object(source_and_target, "has_derived_id"),
        patch("vaults.services.groups.derive_group_id", return_value=group_id),
    ):
        deal_group(site, "Alice", "Bob")
        succeed_with_consent(site, ending, Group.objects.get(pk=group_id))

    with only(site, *SPARE_HOLDERS, *NEWCOMERS):
        assert upload(site, "Dave", dealt) == ["unproved_request"]
        assert vault_history(site, "--reinstate", group_id)["reinstated"] == [group_id]
        assert upload(site, "Dave", dealt) == ["not_yet"]
        vault_history(site, "--accept", dealt.digest)
        assert upload_history(site, "Dave") == []
        proved.follow_history(SYSTEM, site.vault)
        sync(site)
        recovery = site.ask("Recovery", site.group(*NEWCOMERS), source_group_id=group_id)
        # Each node has two refusals, and shows the second only after the first has been waived.
        for name in SPARE_HOLDERS * 2:
            sync(site)
            site.nodes[name].accept_change(recovery.digest)
        run_with_consent(site, recovery)
        settle(site, 3000)
        site.succeed("Sign", batch=SIGN)


def test_a_recovery_set_that_a_settlement_has_dropped_can_be_reinstated(site):
    def keep_only(*names):
        node_ids = [site.nodes[name].identity.node_id for name in names]
        fields = {"holders": list(map(services.HolderChoice, node_ids)), "source_node_ids": node_ids}
        with only(site, *names):
            site.succeed("Reshare", Group.objects.get(pk=group_id), threshold=2, **fields)

    add_nodes(site, *NEWCOMERS)
    switch(site)
    group_id = str(deal_group(site, *SPARE_HOLDERS, *NEWCOMERS, type="RecoveryGroup").target_group_id)
    sync(site)
    dump = transaction.savepoint_create()
    keep_only(*SPARE_HOLDERS)
    transaction.savepoint_rollback(dump)
    keep_only(*NEWCOMERS)
    with only(site, *MAIN, *SPARE_HOLDERS):
        assert upload_history(site, "Dave") == []
        sync(site)
        settle(site, 3000)
    with only(site, *SPARE_HOLDERS):
        with pytest.raises(CommandError, match="not a dropped Recovery set"):
            vault_history(site, "--reinstate", group_id, "--set", active_set(group_id).certificate_hash)
        (dropped,) = vault_history(site)["dropped_sets"]
        vault_history(site, "--reinstate", group_id, "--set", dropped["hash"][:16])
        recovery = site.ask("Recovery", site.group(*SPARE_HOLDERS), source_group_id=group_id)
        sync(site)
        for node in site.nodes.values():
            node.accept_change(recovery.digest)
        run_with_consent(site, recovery)
        site.succeed("Sign", batch=SIGN)


def test_a_mistaken_reinstatement_is_refused_or_can_be_undone(site):
    switch(site)
    group_id = str(deal_group(site, "Alice", "Bob").target_group_id)
    before = active_set(group_id).certificate_hash
    with pytest.raises(CommandError, match="Neither the Main group"):
        vault_history(site, "--reinstate", str(current_main_group(site).pk))
    with pytest.raises(CommandError, match="not reinstated"):
        vault_history(site, "--end-reinstatement", group_id)
    vault_history(site, "--reinstate", group_id)
    assert Group.objects.get(pk=group_id).retired_at is not None
    assert vault_history(site, "--end-reinstatement", group_id)["reinstated"] == []
    assert active_set(group_id).certificate_hash == before
    assert_vault_works(site)


def test_a_group_that_was_erased_before_the_switch_is_erased_again_after_its_reinstatement(site):
    site.succeed("PolicyChange", policy=allow("Erase", "KeyGenFromKeyGroup"))
    group_id, _ = (deal_group(site, *SPARE_HOLDERS, type="RecoveryGroup").target_group_id for _ in range(2))
    succeed_with_consent(site, "Erase", Group.objects.get(pk=group_id))
    for option, is_in_use in (("--reinstate", True), ("--end-reinstatement", False)):
        vault_history(site, option, str(group_id))
        assert (Group.objects.get(pk=group_id).retired_at is None) == is_in_use


def test_r36_another_vault_cannot_take_a_group_id_by_uploading_first(site):
    first, holders = site.vault, ("Pat", "Quin")
    # Nodes that know the first vault would refuse the id themselves.
    for name in holders:
        site.join(name)
    second = services.create_vault(
        actor=SYSTEM, organisation=site.organisation, name="B", type="Org-Controlled"
    )
    site.vault = second
    with earlier_release():
        site.succeed("KeyGen", main := site.group(*holders))
    dump, site.vault = transaction.savepoint_create(), first
    with only(site, *MAIN):
        dealt = deal_group(site, "Alice", "Bob")
    transaction.savepoint_rollback(dump)
    site.vault = second
    with patch("vaults.services.groups.derive_group_id", return_value=str(dealt.target_group_id)):
        group = site.group(*holders, type="SigningGroup")
    with only(site, *holders):
        copy = site.succeed("KeyGenFromKeyGroup", group, source_group_id=str(main.pk))
    transaction.savepoint_rollback(dump)
    assert upload(site, "Pat", copy) == ["unknown_group"]
    site.vault = first
    restore_accepted(site, "Alice", stored_entry(site, "Alice", dealt))
