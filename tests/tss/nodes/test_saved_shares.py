"""Real nodes keep an old share for as long as it may be needed, and the coordinator relays what ends that."""

import shutil
from dataclasses import replace
from unittest.mock import Mock

import pytest
from django.db import transaction
from django.utils import timezone

from foundation.audit import throttle
from signers.backups import backup_restore, file_format
from signers.workflow.node import open_store
from tests.signers.backup_files import PASSWORD, confirm_copy
from tests.signers.checks.client_requests import move_clock
from tests.signers.world import CHEAP, DAY, SECRET
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.real_vaults import SIGN, coordinator, current_main_group, upload_history
from tests.tss.restore.helpers import add_nodes, change_policy, deal_group, only, succeed_with_consent, sync
from tss import tasks
from tss.models import PolicyStatement
from tss.nodes import saved_shares
from tss.reports.pending_erasures import list_pending_erasures
from tss.sync import notify_nodes
from vaults import services
from vaults.errors import ServiceError
from vaults.models import Group
from wire.ceremonies.share_set_statement import SignedSetStatement
from wire.policy.policy_statement import SignedPolicyStatement

__all__ = ["coordinator"]


def save(site, name, file=""):
    node, path = site.nodes[name], site.folder / (file or f"{name}.kit")
    confirm_copy(node, backup_restore.create_backup(node, path, PASSWORD).path)
    sync(site, name)


def refresh_after_bobs_backup(site):
    save(site, "Bob", "old.kit")
    site.succeed("Refresh", current_main_group(site))
    sync(site)


def end_grace(site):
    succeed_with_consent(site, "PolicyChange", policy={"erase_grace": 0})


@pytest.fixture
def waiting(db, template, tmp_path):
    throttle.reset()
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes", end_grace, refresh_after_bobs_backup)
    sync(made)
    yield made
    made.close()


def epochs(site, name):
    sync(site, name)
    return {each.epoch for each in site.nodes[name].store.shares.final_of_vault(str(site.vault.pk))}


def lose_two_nodes_and_restore_bob(site):
    for name in ("Bob", "Carol"):
        site.nodes.pop(name).store.close()
    shutil.rmtree(folder := site.folder / "Bob")
    contents = backup_restore.verify_backup(file_format.read(site.folder / "old.kit"), PASSWORD)
    backup_restore.restore_node(contents, store := open_store(folder), SECRET, folder, CHEAP)
    store.close()
    site.open("Bob")
    sync(site)


def exchange(site, name, *saved):
    statement = SignedPolicyStatement.from_json(PolicyStatement.objects.get(node__name=name).statement)
    return site.nodes[name].transport.policies(statement, *saved).saved


def test_a_freeze_keeps_the_share_that_matches_the_only_backup(coordinator, monkeypatch):
    refresh_after_bobs_backup(coordinator)
    lose_two_nodes_and_restore_bob(coordinator)
    alice = coordinator.nodes["Alice"]
    monkeypatch.setattr("signers.workflow.node.HttpTransport.freeze", staticmethod(alice.transport.freeze))
    alice.freeze(str(coordinator.vault.pk), "Two laptops are lost.")
    move_clock(monkeypatch, DAY + 5000)
    assert epochs(coordinator, "Alice") & epochs(coordinator, "Bob") == {1}


def test_the_option_keeps_the_share_that_matches_the_only_backup(waiting, monkeypatch):
    lose_two_nodes_and_restore_bob(waiting)
    save(waiting, "Alice")
    move_clock(monkeypatch, DAY + 5000)
    assert epochs(waiting, "Alice") & epochs(waiting, "Bob") == {1}


def test_the_nodes_that_fetch_a_new_statement_do_not_lock_the_vault(waiting, monkeypatch):
    monkeypatch.setattr(services, "lock_vault", lock := Mock(wraps=services.lock_vault))
    save(waiting, "Bob")
    [saved] = map(SignedSetStatement.from_json, saved_shares.list_statements(waiting.vault))
    assert PolicyStatement.objects.filter(has_news=True).count() == 2
    assert [*exchange(waiting, "Alice"), *exchange(waiting, "Carol"), *exchange(waiting, "Bob", saved)] == [
        saved
    ] * 3
    assert not PolicyStatement.objects.filter(has_news=True).exists()
    assert lock.call_count == 1
    # The coordinator may be publishing the set of this statement.
    exchange(waiting, "Bob", saved, replace(saved, session_id=bytes(len(saved.session_id))))
    assert lock.call_count == 2


def test_the_second_backup_wakes_the_nodes_and_lets_them_erase(waiting, monkeypatch):
    live, woken = current_main_group(waiting).share_sets.get(active=True), set()
    alice, bob, carol = (each.identity.node_id for each in waiting.nodes.values())
    save(waiting, "Bob")
    assert epochs(waiting, "Alice") == {1, 2}
    assert set(saved_shares.list_awaited_nodes(waiting.vault, live)) == {alice, carol}
    with monkeypatch.context() as patch:
        patch.setattr(notify_nodes, "wake_nodes", woken.update)
        save(waiting, "Carol")
    assert woken == {alice, bob}
    assert [epochs(waiting, name) for name in waiting.nodes] == [{2}] * 3
    assert saved_shares.list_awaited_nodes(waiting.vault, live) == []
    sync(waiting)
    assert not list(list_pending_erasures())
    assert not PolicyStatement.objects.filter(has_news=True).exists()
    waiting.succeed("Sign", batch=SIGN)
    waiting.succeed("Refresh", current_main_group(waiting))
    assert exchange(waiting, "Alice") == ()


def test_a_statement_about_an_ended_group_is_relayed_although_its_node_no_longer_repeats_it(waiting):
    save(waiting, "Bob")
    Group.objects.filter(pk=current_main_group(waiting).pk).update(retired_at=timezone.now())
    assert [each.node_id for each in exchange(waiting, "Bob")] == [waiting.nodes["Bob"].identity.node_id]


def test_statements_that_a_restore_has_lost_are_sent_again(waiting):
    dump = transaction.savepoint_create()
    save(waiting, "Bob")
    save(waiting, "Carol")
    transaction.savepoint_rollback(dump)
    assert epochs(waiting, "Alice") == {1, 2}
    tasks.repeat_statements()
    sync(waiting)
    assert epochs(waiting, "Alice") == {2}


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_former_holder_erases_after_a_recovery(coordinator, is_restored):
    site, new = coordinator, ("Dave", "Erin")
    change_policy(site, 0)
    add_nodes(site, *new)
    spare = deal_group(site, *new, type="RecoveryGroup").target_group
    sync(site)
    dump = transaction.savepoint_create()
    with only(site, *new):
        succeed_with_consent(site, "Recovery", site.group(*new), source_group_id=str(spare.pk))
        sync(site)
    if is_restored:
        transaction.savepoint_rollback(dump)
        assert upload_history(site, "Dave") == []
        assert epochs(site, "Alice") == {1}
        PolicyStatement.objects.filter(node__name="Alice").delete()
    assert [len(each.nodes) for each in list_pending_erasures()] == [3]
    for name in new:
        assert epochs(site, "Alice") == {1}
        save(site, name)
    sync(site, *new, "Alice")
    assert epochs(site, "Alice") == set()


def test_only_valid_statements_are_relayed(waiting):
    save(waiting, "Bob")
    [good], sign = exchange(waiting, "Alice"), waiting.nodes["Bob"].identity.sign
    changes = ({"state": "erased"}, {"vault_id": "other"}, {"epoch": 3}, {"node_id": "other"})
    signed = ([replace(good, **each).signed_by(sign)] for each in changes)
    for bad in (*signed, [replace(good, time=1)], [good, good]):
        with pytest.raises(ServiceError, match=r"saved\["):
            exchange(waiting, "Bob", *bad)
    assert exchange(waiting, "Bob", replace(good, session_id=bytes(32)).signed_by(sign), good) == (good,)


def test_a_node_with_many_shares_does_not_crowd_out_another(waiting, monkeypatch):
    deal_group(waiting, "Bob", "Carol")
    save(waiting, "Bob")
    save(waiting, "Carol")
    assert len(exchange(waiting, "Alice")) == 4
    monkeypatch.setattr(saved_shares, "MAX_SAVED_STATEMENTS", 2)
    first, second = exchange(waiting, "Alice")
    assert first.node_id != second.node_id
