"""The rows follow the state of a proved history, in whatever order its entries arrive."""

import shutil
from dataclasses import replace

import pytest
from django.core.management.base import CommandError
from django.db import transaction

from signers.backups import backup_restore, file_format
from signers.workflow.node import open_store
from tests.signers.backup_files import PASSWORD
from tests.signers.world import CHEAP, SECRET
from tests.tss.real_vaults import coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import (
    add_nodes,
    assert_vault_works,
    change_policy,
    deal_group,
    erase_grace,
    only,
    reshare,
    restore_accepted,
    send,
    settle,
    stored_entry,
    succeed_with_consent,
    sync,
    unproved_vault,
    upload,
    vault_history,
)
from tss.models import Ceremony, HistoryEntry, ShareSet, TssRequest
from vaults.models import Group, Vault

__all__ = ["coordinator", "unproved_vault"]


FIRST_PAIR, SECOND_PAIR = ("Alice", "Bob"), ("Carol", "Dave")


def tip_and_conflict(coordinator):
    return Vault.objects.values_list("history_tip", "history_conflict").get(pk=coordinator.vault.pk)


def make_two_quorums(coordinator):
    add_nodes(coordinator, "Dave")
    reshare(coordinator, *FIRST_PAIR, *SECOND_PAIR)
    sync(coordinator)


def test_a_later_holder_uploads_the_entries_newest_first(coordinator):
    add_nodes(coordinator, "Dave")
    old_main, dump = current_main_group(coordinator), transaction.savepoint_create()
    requests = [change_policy(coordinator, 1000), coordinator.succeed("Refresh", old_main)]
    requests.append(deal_group(coordinator, "Dave", "Bob"))
    desk = Group.objects.get(pk=requests[-1].target_group_id)
    requests.append(coordinator.succeed("RoleChange", desk, original_main="retired"))
    requests.append(coordinator.succeed("Refresh", current_main_group(coordinator)))
    sync(coordinator)
    transaction.savepoint_rollback(dump)
    assert upload(coordinator, "Dave", requests[0]) == ["foreign_node"]
    assert upload(coordinator, "Dave", *requests[:0:-1]) == []
    assert current_main_group(coordinator) == old_main
    assert upload(coordinator, "Dave", requests[0]) == []
    old_main.refresh_from_db()
    assert (old_main.status, old_main.share_sets.filter(active=True).count()) == ("Unavailable", 0)
    assert (current_main_group(coordinator), current_main_group(coordinator).epoch) == (desk, 2)
    assert tip_and_conflict(coordinator) == (requests[3].digest, False)
    assert_vault_works(coordinator)


def test_an_entry_without_its_share_proofs_is_refused(coordinator):
    dump = transaction.savepoint_create()
    request = coordinator.succeed("Refresh", current_main_group(coordinator))
    transaction.savepoint_rollback(dump)
    alice = coordinator.nodes["Alice"]
    [entry] = alice.store.history.get([request.digest])
    assert alice.transport.history([request.digest], [replace(entry, proofs=entry.proofs[:1])])
    assert [error["code"] for error in alice.transport.refused] == ["bad_share_proof"]


def test_a_node_that_was_restored_from_its_backup_restores_the_coordinator(coordinator):
    dump = transaction.savepoint_create()
    change_policy(coordinator, 1000)
    coordinator.succeed("Refresh", current_main_group(coordinator))
    path, folder = coordinator.folder / "backup", coordinator.folder / "Bob"
    backup_restore.create_backup(coordinator.nodes["Bob"], path, PASSWORD)
    coordinator.nodes["Bob"].store.close()
    shutil.rmtree(folder)
    store, contents = open_store(folder), backup_restore.verify_backup(file_format.read(path), PASSWORD)
    backup_restore.restore_node(contents, store, SECRET, folder, CHEAP).resume_rules()
    store.close()
    coordinator.open("Bob")
    transaction.savepoint_rollback(dump)
    assert upload_history(coordinator, "Bob") == []
    assert (erase_grace(coordinator), current_main_group(coordinator).epoch) == (1000, 2)
    assert_vault_works(coordinator)


def test_a_dump_from_before_the_switch_is_restored_with_or_without_the_unproved_requests(unproved_vault):
    coordinator, main = unproved_vault, current_main_group(unproved_vault)
    dump = transaction.savepoint_create()
    earlier = [change_policy(coordinator, 1000), *(coordinator.succeed("Refresh", main) for _ in range(2))]
    switch = succeed_with_consent(
        coordinator, "PolicyChange", policy={"erase_grace": 2000}, prove_history=True
    )
    transaction.savepoint_rollback(dump)
    assert set(upload_history(coordinator, "Carol")) == {"not_yet"}
    vault_history(coordinator, "--accept", switch.digest)
    upload_history(coordinator, "Carol")
    assert upload_history(coordinator, "Carol") == []
    assert (tip_and_conflict(coordinator), erase_grace(coordinator)) == ((switch.digest, False), 2000)

    transaction.savepoint_rollback(dump)
    restore_accepted(coordinator, "Alice", stored_entry(coordinator, "Alice", switch))
    assert (current_main_group(coordinator).epoch, erase_grace(coordinator)) == (3, 2000)
    assert_vault_works(coordinator)
    assert upload_history(coordinator, "Bob") == []
    assert TssRequest.objects.filter(digest__in=[each.digest for each in earlier]).count() == 3
    assert Ceremony.objects.get(share_set__active=True).request.digest == earlier[-1].digest
    assert erase_grace(coordinator) == 777_000


def test_an_unproved_change_beside_the_switch_does_not_outlast_it(unproved_vault):
    coordinator = unproved_vault
    make_two_quorums(coordinator)
    dump = transaction.savepoint_create()
    with only(coordinator, *FIRST_PAIR):
        unproved = change_policy(coordinator, 1000)
        sync(coordinator)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *SECOND_PAIR):
        switch = succeed_with_consent(
            coordinator, "PolicyChange", policy={"erase_grace": 2000}, prove_history=True
        )
    for name in FIRST_PAIR:
        assert upload(coordinator, name, unproved) == ["unproved_request"]
    transaction.savepoint_rollback(dump)
    restore_accepted(coordinator, "Alice", stored_entry(coordinator, "Alice", unproved))
    restore_accepted(coordinator, "Carol", stored_entry(coordinator, "Carol", switch))
    assert erase_grace(coordinator) == 2000


def test_the_database_keeps_its_side_until_the_operator_or_a_settlement_chooses_another(coordinator):
    make_two_quorums(coordinator)
    with pytest.raises(CommandError, match="has no conflict"):
        vault_history(coordinator, "--follow", "ab" * 32)
    dump = transaction.savepoint_create()
    with only(coordinator, *FIRST_PAIR):
        first = change_policy(coordinator, 1000)
        sync(coordinator)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *SECOND_PAIR):
        second = change_policy(coordinator, 2000)
        sync(coordinator)
    losing_dump = transaction.savepoint_create()
    assert upload_history(coordinator, "Alice") == []
    assert (tip_and_conflict(coordinator), erase_grace(coordinator)) == ((second.digest, True), 2000)
    with pytest.raises(CommandError, match="neither a side nor a share set"):
        vault_history(coordinator, "--follow", "ab" * 32)
    sides = vault_history(coordinator, "--follow", first.digest)["sides"]
    assert {each["tip"]: each["followed"] for each in sides} == {first.digest: True, second.digest: False}
    assert erase_grace(coordinator) == 1000
    sync(coordinator)
    settlement = settle(coordinator, 3000)

    transaction.savepoint_rollback(losing_dump)
    assert upload_history(coordinator, "Dave") == []
    assert (tip_and_conflict(coordinator), erase_grace(coordinator)) == ((settlement.digest, False), 3000)
    assert_vault_works(coordinator)


def test_a_losing_share_set_in_the_dump_is_replaced_by_its_rival(coordinator):
    make_two_quorums(coordinator)
    dump = transaction.savepoint_create()
    with only(coordinator, *FIRST_PAIR):
        winner = reshare(coordinator, *FIRST_PAIR)
    transaction.savepoint_rollback(dump)
    with only(coordinator, *SECOND_PAIR):
        reshare(coordinator, *SECOND_PAIR)
        coordinator.succeed("Refresh", current_main_group(coordinator))
    losing_dump = transaction.savepoint_create()
    with only(coordinator, *FIRST_PAIR):
        assert upload_history(coordinator) == []
        assert (current_main_group(coordinator).epoch, tip_and_conflict(coordinator)[1]) == (4, True)
        set_hash = HistoryEntry.objects.get(digest=winner.digest).set_hash
        rivals = vault_history(coordinator, "--follow", set_hash)["rival_sets"]
        assert [each["hash"] for each in rivals if each["followed"]] == [set_hash]
        sync(coordinator)
        settle(coordinator, 3000)

        transaction.savepoint_rollback(losing_dump)
        assert upload_history(coordinator) == []
        main = current_main_group(coordinator)
        assert ShareSet.objects.get(group=main, active=True).certificate_hash == set_hash
        assert [each.name for each in main.holders.order_by("index")] == list(FIRST_PAIR)
        assert not tip_and_conflict(coordinator)[1]
        assert_vault_works(coordinator)


@pytest.mark.parametrize("is_known_before", [False, True])
def test_a_losing_set_whose_predecessor_is_lost_does_not_undo_the_settlement(coordinator, is_known_before):
    make_two_quorums(coordinator)
    dump = transaction.savepoint_create()
    with only(coordinator, *SECOND_PAIR):
        rival = reshare(coordinator, *SECOND_PAIR)
        _, newest = (coordinator.succeed("Refresh", current_main_group(coordinator)) for _ in range(2))
    rival, newest = (stored_entry(coordinator, "Carol", each) for each in (rival, newest))
    transaction.savepoint_rollback(dump)
    with only(coordinator, *FIRST_PAIR):
        winner = reshare(coordinator, *FIRST_PAIR)
        if is_known_before:
            assert send(coordinator, "Alice", newest) == []
            sync(coordinator)
            assert current_main_group(coordinator).epoch == 3
        assert send(coordinator, "Alice", rival) == []
        vault_history(coordinator, "--follow", HistoryEntry.objects.get(digest=winner.digest).set_hash)
        sync(coordinator)
        settle(coordinator, 3000)
        assert send(coordinator, "Alice", newest) == []
        assert not tip_and_conflict(coordinator)[1]
        assert_vault_works(coordinator)
