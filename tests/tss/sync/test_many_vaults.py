"""A request costs the same with any number of vaults, and the reports of changes repair themselves."""

import shutil
import time
from collections import Counter
from datetime import timedelta
from uuid import uuid4

import pytest
from django.db import connection, transaction
from django.utils import timezone

from foundation.audit import throttle
from signers.coordinator.transport import TransportError
from signers.store import backup_records
from signers.workflow.sync.outbox import SyncOutbox
from tests.foundation.db.query_plans import MANY, analyse, copy_row
from tests.tss.node_api_client import SYNC, sync_body
from tests.tss.real_nodes import CoordinatorWithRealNodes
from tests.tss.sync.vault_seeding import seed_vaults
from tss.models import NodeEpoch, NodeReport, ReportedSet, ShareBackup, ShareSet, TssRequest
from tss.nodes import handlers, http_views, sync_response
from tss.nodes.sync_rows import SyncCursor
from tss.sync import node_capacity, reported_epochs
from vaults.errors import ServiceError
from vaults.models import Group, Vault
from vaults.services import HolderChoice
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.node_api import open_request_limits
from wire.node_api.node_request_signature import sign_request
from wire.node_api.state_changes import StateChanges

SIGN = SignBatch("ed25519", "none", (BatchItem(b"pay nobody"),))


@pytest.fixture
def real_coordinator(db, template, tmp_path):
    made = CoordinatorWithRealNodes.keyed(template, tmp_path / "nodes")
    yield made
    made.close()


def add_vaults(real_coordinator, count):
    """Add synthetic vaults through other store objects than the nodes' own, as another process would."""
    with connection.cursor() as cursor:
        holders = [(node, node.store.database) for node in real_coordinator.nodes.values()]
        return seed_vaults(cursor, holders, str(real_coordinator.vault.pk), count)


def main_group(real_coordinator):
    return Group.objects.get(vault=real_coordinator.vault)


def settle(*nodes):
    for node in nodes:
        node.sync_once(0)
        assert any(not node.sync_once(0) for _ in range(10))


def record_syncs(node):
    """Return a list that receives the body of each of the node's sync requests."""
    bodies, sync = [], node.transport.sync
    node.transport.sync = lambda body, wait_ms: bodies.append(body) or sync(body, wait_ms)
    return bodies


def copied_epochs(node):
    rows = NodeEpoch.objects.filter(node=node.identity.node_id).exclude(epoch=0)
    return {str(group_id): epoch for group_id, epoch in rows.values_list("group", "epoch")}


def record_backup(node, *other_hashes, event=backup_records.BACKUP):
    hashes = [*ShareSet.objects.values_list("certificate_hash", flat=True), *other_hashes]
    backup_records.record_backup_event(node.store, event, hashes, node.store.now())


def drop_dead_index_entries():
    """Rebuild the indexes, which still have the rows of earlier tests. `rows_read` would count those.

    Postgres never hides a dead entry that it has merged with a live entry for the same key.
    """
    with connection.cursor() as cursor:
        for table in connection.introspection.table_names(cursor):
            cursor.execute(f'REINDEX TABLE "{table}"')


def rows_read():
    """Return how many rows and index entries this transaction has read, by table or index."""
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT relname, pg_stat_get_xact_tuples_returned(oid) FROM pg_class
            WHERE relnamespace = 'public'::regnamespace"""
        )
        return Counter(dict(cursor.fetchall()))


def measure_signature(real_coordinator):
    """Return the cost of one signature, with periodic work: Alice's bytes and SQLite steps, and rows."""
    alice, steps, group = real_coordinator.nodes["Alice"], [], main_group(real_coordinator)
    alice.setup_reporter.send_if_changed(alice.transport)
    real_coordinator.succeed("Sign", group, batch=SIGN)
    throttle.reset()
    carried, rows = alice.transport.carried, rows_read()
    alice.store.database._connection.set_progress_handler(lambda: steps.append(1), 1)
    real_coordinator.succeed("Sign", group, batch=SIGN)
    alice.setup_reporter.send_if_changed(alice.transport)
    alice.deliver()
    alice.store.database._connection.set_progress_handler(None, 1)
    return alice.transport.carried - carried, len(steps), rows_read() - rows


@pytest.mark.story
def test_a_signature_costs_the_same_with_hundreds_of_vaults(real_coordinator):
    drop_dead_index_entries()
    with connection.cursor() as cursor:
        # Postgres rightly reads a table of a few pages in full, which would hide the plans for large tables.
        cursor.execute("SET LOCAL enable_seqscan = off; SET LOCAL statement_timeout = 0")
    settle(*real_coordinator.nodes.values())
    few_bytes, few_steps, few_rows = measure_signature(real_coordinator)
    *_, last = add_vaults(real_coordinator, 600)
    analyse()
    for node in real_coordinator.nodes.values():
        record_backup(node)
    settle(*real_coordinator.nodes.values())
    assert all(copied_epochs(node) == node.store.shares.epochs() for node in real_coordinator.nodes.values())
    assert ShareBackup.objects.count() == NodeEpoch.objects.filter(check_at=None).count() == 3 * 601
    many_bytes, many_steps, many_rows = measure_signature(real_coordinator)
    assert many_bytes < few_bytes + 600
    assert many_steps < few_steps + 600
    # Each node's settled rows leave dead index entries, which only the end of the transaction would hide.
    del many_rows["epoch_to_check"]
    assert {name: count for name, count in (many_rows - few_rows).items() if count >= 300} == {}
    real_coordinator.vault = Vault.objects.get(pk=last.manifest.vault_id)
    real_coordinator.succeed("Sign", main_group(real_coordinator), batch=SIGN)


@pytest.mark.story
def test_a_full_node_does_not_read_the_backlog_of_a_vault_without_reserve(real_coordinator):
    drop_dead_index_entries()
    request, alice = (
        real_coordinator.ask("Sign", main_group(real_coordinator), batch=SIGN),
        real_coordinator.nodes["Alice"].identity.node_id,
    )
    number, voter = "lpad(n::text, 32, '0')", request.voters.get(node=alice)
    copy_row("tss_tssrequest", request.pk, id=number, digest="lpad(n::text, 64, '0')")
    copy_row("tss_voter", voter.pk, request_id=number)
    TssRequest.objects.filter(pk__gt="0" * 29 + "600").update(created_at=timezone.now())
    [other] = add_vaults(real_coordinator, 1)
    real_coordinator.vault = Vault.objects.get(pk=other.manifest.vault_id)
    youngest = real_coordinator.ask("Sign", main_group(real_coordinator), batch=SIGN)
    analyse()
    known = frozenset(f"{n:064d}" for n in range(1, open_request_limits.MAX_OPEN_REQUESTS + 1))
    response = sync_response.build_sync_response(voter.node, SyncCursor(known, {}, {}))
    assert [each["documents"]["intent"] for each in response.requests] == [youngest.intent]
    before = rows_read()
    oldest = list(
        TssRequest.objects.filter(pk__range=("0" * 29 + "501", "0" * 29 + "520")).values_list("pk", "vault")
    )
    with connection.cursor() as cursor:
        cursor.execute("SET LOCAL enable_seqscan = off")
    assert node_capacity.choose_requests(voter.node, known, oldest) == [
        (youngest.pk, real_coordinator.vault.pk)
    ]
    assert max((rows_read() - before).values()) < MANY / 2


def test_a_sync_lists_only_the_groups_that_another_process_has_changed(real_coordinator):
    alice = real_coordinator.nodes["Alice"]
    settle(alice)
    bodies = record_syncs(alice)
    added = add_vaults(real_coordinator, 2)
    settle(alice)
    assert [body["epochs"] for body in bodies] == [{each.manifest.group_id: 1 for each in added}, {}]
    assert copied_epochs(alice) == alice.store.shares.epochs()


@pytest.mark.parametrize("arrives", [False, True])
def test_the_coordinators_copy_of_node_epochs_is_repaired_after_a_failed_sync(
    real_coordinator, monkeypatch, arrives
):
    monkeypatch.setattr("signers.workflow.sync.epoch_tracker.MAX_EPOCHS", 1)
    alice = real_coordinator.nodes["Alice"]
    settle(alice)
    add_vaults(real_coordinator, 1)

    def fail(body, wait_ms, sync=alice.transport.sync):
        if arrives:
            sync(body, wait_ms)
        raise TransportError("unreachable", "the response timed out")

    with monkeypatch.context() as patch, pytest.raises(TransportError):  # noqa: PT012
        patch.setattr(alice.transport, "sync", fail)
        alice.sync_once(0)
    alice.store.shares.retire(alice.store.shares.of_vault(str(real_coordinator.vault.pk)), 2**50)
    settle(alice)
    assert len(alice.store.shares.epochs()) == 1
    assert copied_epochs(alice) == alice.store.shares.epochs()


def test_a_restored_database_requests_node_epochs_and_detects_that_it_is_behind(real_coordinator):
    alice = real_coordinator.nodes["Alice"]
    settle(alice)
    dump = transaction.savepoint_create()
    real_coordinator.succeed("Refresh", main_group(real_coordinator))
    settle(alice)
    transaction.savepoint_rollback(dump)
    assert alice.sync_once(0)
    assert alice.transport.answer.changes.epochs_wanted == (str(main_group(real_coordinator).pk),)
    alice.sync_once(0)
    assert reported_epochs.list_nodes_ahead(real_coordinator.vault.pk) == [alice.identity.node_id]


def test_a_restored_node_receives_the_certificates_of_vaults_that_it_has_lost(real_coordinator, tmp_path):
    settle(real_coordinator.nodes["Alice"])
    shutil.copytree(real_coordinator.folder / "Alice", tmp_path / "backup")
    [lost] = add_vaults(real_coordinator, 1)
    settle(real_coordinator.nodes["Alice"])
    real_coordinator.nodes["Alice"].store.close()
    shutil.rmtree(real_coordinator.folder / "Alice")
    shutil.copytree(tmp_path / "backup", real_coordinator.folder / "Alice")
    alice = real_coordinator.open("Alice")
    alice.sync_once(0)
    alice.sync_once(0)
    assert alice.transport.answer.certificates == (lost.certificate.encode(),)
    assert list(ReportedSet.objects.values_list("group__vault__groups__epoch", "epoch")) == [(1, 0)]
    # The difference is checked again after a minute, and not with every sync.
    alice.sync_once(0)
    assert not alice.transport.answer.certificates
    NodeEpoch.objects.exclude(check_at=None).update(check_at=timezone.now())
    alice.sync_once(0)
    assert alice.transport.answer.certificates


def test_a_restarted_node_does_not_resend_its_epochs(real_coordinator, monkeypatch):
    monkeypatch.setattr("signers.workflow.sync.epoch_tracker.MAX_EPOCHS", 1)
    add_vaults(real_coordinator, 2)
    settle(real_coordinator.nodes["Alice"])
    real_coordinator.nodes["Alice"].store.close()
    alice = real_coordinator.open("Alice")
    bodies = record_syncs(alice)
    settle(alice)
    assert [body["epochs"] for body in bodies] == [{}, {}]


def test_a_node_that_was_left_out_gets_the_certificate_with_its_next_sync(real_coordinator):
    settle(*real_coordinator.nodes.values())
    carol = real_coordinator.nodes.pop("Carol")
    holders = [HolderChoice(node.identity.node_id) for node in real_coordinator.nodes.values()]
    real_coordinator.succeed("Reshare", main_group(real_coordinator), holders=holders, threshold=2)
    real_coordinator.nodes["Carol"] = carol
    carol.deliver()
    carol.sync_once(0)
    assert carol.transport.answer.certificates == (bytes(ShareSet.objects.get(active=True).certificate),)


@pytest.mark.core
def test_a_backup_is_reported_once_in_pages_and_again_to_a_restored_database(real_coordinator, monkeypatch):
    monkeypatch.setattr(backup_records, "MAX_BACKED_UP", 2)
    alice = real_coordinator.nodes["Alice"]
    add_vaults(real_coordinator, 4)
    settle(alice)
    record_backup(alice)
    bodies, dump = record_syncs(alice), transaction.savepoint_create()
    alice.deliver()
    transaction.savepoint_rollback(dump)
    settle(alice)
    sizes = [len(body["backups"]["backup"]["sets"]) for body in bodies if body["backups"]["backup"]]
    assert sizes == [2, 2, 2, 2, 1]
    assert ShareBackup.objects.count() == 5
    alice.sync_once(0)
    assert bodies[-1]["backups"] == {"backup": None, "drill": None}


@pytest.mark.parametrize(("unknown", "reports"), [((), 1), (("ab" * 32,), 2)])
def test_a_backup_with_an_unknown_set_is_asked_for_again_a_minute_later(real_coordinator, unknown, reports):
    alice = real_coordinator.nodes["Alice"]
    settle(alice)
    record_backup(alice, *unknown)
    bodies = record_syncs(alice)
    settle(alice)
    NodeReport.objects.exclude(backups_retry_at=None).update(
        backups_retry_at=timezone.now() - timedelta(seconds=1)
    )
    settle(alice)
    assert sum(bool(body["backups"]["backup"]) for body in bodies) == reports


@pytest.mark.parametrize(
    ("changes", "field"),
    [({"epochs_to": "ab"}, "epochs_to"), ({"backups_to": "x" * 65}, "backups_to"), ({"more": 1}, "more")],
)
def test_malformed_changes_are_refused(coordinator, changes, field):
    body = sync_body(changes=StateChanges().to_json() | changes)
    with pytest.raises(ServiceError) as refused:
        handlers.handle_sync(signed_request(coordinator.signers[0], body))
    assert refused.value.field == f"changes.{field}"


def test_a_node_cannot_store_epochs_of_invented_groups(coordinator):
    body = sync_body(
        changes=StateChanges(epochs_to=bytes(32)).to_json(), epochs={str(uuid4()): 1, "no id": 2}
    )
    result = handlers.handle_sync(signed_request(coordinator.signers[0], body))
    assert result.response.epochs_wanted == [str(coordinator.group.pk)]
    assert NodeEpoch.objects.count() == 1


def signed_request(signer, body):
    now = time.time_ns() // 1_000_000
    headers = sign_request(signer.sign, node_id=signer.node_id, method="POST", path=SYNC, time=now, body=body)
    return http_views.build_node_request(SYNC, headers, body)


def test_a_difference_in_a_full_report_is_cleared_when_the_node_reports_changes_again(real_coordinator):
    alice = real_coordinator.nodes["Alice"]
    settle(alice)
    # An old copy of the node's store is started once, and then the current store again.
    alice.transport.sync(SyncOutbox().body(alice.store) | {"epochs": {}}, 0)
    assert ReportedSet.objects.exists()
    settle(alice)
    assert not ReportedSet.objects.exists()
