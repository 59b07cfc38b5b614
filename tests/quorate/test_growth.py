"""Bulk work, exports and lists cost no task, query or memory for each row."""

import json
import re
from datetime import timedelta
from io import StringIO
from itertools import islice
from secrets import token_hex

import pytest
from django.core.management import call_command
from django.db import connection, transaction
from django.db.models import Q
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from benchmarks.interfaces import _one_connection
from foundation.audit import services as audit
from foundation.audit.sequencer import append_pending
from foundation.events.models import Delivery, OutboxEvent
from foundation.runtime import task_queue
from product import ROOT
from quorate.console.audit.key_report_rows import KeyReport
from quorate.emails import approver_emails
from quorate.payments.models import RestoreCause, VaultRestore
from quorate.restore import state
from quorate.status import vault_health
from quorate.status.api import views
from quorate.status.readiness import Survey
from quorate.vault_setup.key_plans import plan_key
from quorate.webhooks import services as webhooks
from tests.foundation.db.query_plans import MANY, analyse, copy_row, count_pages_read, count_rows_read
from tests.quorate.console.browsing import read_page, submit_form
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.growth import count_queries, subscribe
from tests.quorate.payments.conftest import RECIPIENT, pipeline
from tests.tss.request_helpers import create_member
from tests.tss.simulation import SYSTEM
from tss import metrics
from tss.models import TssRequest
from vaults.models import AccessChange, Holder, Vault
from vaults.services import create_vault

__all__ = ["pipeline"]


@pytest.fixture
def tasks(transactional_db, monkeypatch):
    sent = []
    monkeypatch.setattr(task_queue, "enqueue", lambda *task, **_: sent.append(task))
    return sent


@pytest.mark.core
def test_a_transaction_sends_equal_tasks_once_and_a_rollback_suppresses_none(tasks):
    with transaction.atomic():
        with transaction.atomic():
            task_queue.enqueue_on_commit("a", 1)
            task_queue.enqueue_on_commit("undone")
            transaction.set_rollback(True)
        for number in (1, 2, 1):
            task_queue.enqueue_on_commit("a", number)
    task_queue.enqueue_on_commit("a", 1)
    assert tasks == [("a", 1), ("a", 2), ("a", 1)]


def test_resending_a_thousand_missed_events_needs_one_task_and_few_statements(pipeline, tasks):
    owner, since = pipeline.coordinator.organisation, timezone.now() - timedelta(seconds=1)
    event = {"organisation_id": owner.pk, "type": "mpc_vaults.deleted", "data": {"data_type": "MPCVault"}}
    endpoint = webhooks.create_endpoint(
        actor=SYSTEM, organisation=owner, url="https://hooks.example/", subscribed_events=[event["type"]]
    )
    OutboxEvent.objects.bulk_create(OutboxEvent(**event) for _ in range(1000))
    tasks.clear()
    with CaptureQueriesContext(connection) as queries:
        assert webhooks.resend_since(actor=SYSTEM, endpoint=endpoint, since=since) == 1000
    assert (Delivery.objects.count(), len(tasks), len(queries) < 30) == (1000, 1, True)


@pytest.mark.parametrize("query", ["", "?as=json"])
def test_the_audit_export_reads_the_log_in_pages(pipeline, query):
    owner = create_member(pipeline.coordinator, "ada", "admin").organisation_id
    with transaction.atomic():
        for number in range(450):
            audit.record(
                actor="system:x", act="x", subject=f"row:{number}", detail={}, organisation_id=str(owner)
            )
    append_pending()
    browser = recently_logged_in("ada")
    with CaptureQueriesContext(connection) as queries:
        text = b"".join(browser.get(reverse("desk:log_export", args=[owner]) + query)).decode()
    assert [int(each) for each in re.findall(r"row:(\d+).*\n", text)] == list(range(450))
    reads = [each["sql"] for each in queries if '"audit_auditrow"."detail"' in each["sql"]]
    assert (len(reads) > 2, all(" LIMIT " in each for each in reads)) == (True, True)


def test_no_source_uses_iterator_which_loads_all_rows_without_a_server_side_cursor():
    paths = [
        path for app in ("foundation", "vaults", "tss", "quorate") for path in (ROOT / app).rglob("*.py")
    ]
    assert [x for x in paths if "migrations" not in x.parts and ".iterator(" in x.read_text()] == []


def test_the_list_of_vaults_makes_no_query_for_each_vault(pipeline):
    def serialize():
        assert len(views._serialize_vaults(list(Vault.objects.all()))) == Vault.objects.count()

    counts = []
    for names in ("a", "bcdef"):
        for name in names:
            create_vault(
                actor=SYSTEM, organisation=pipeline.coordinator.organisation, name=name, type="Org-Controlled"
            )
        counts.append(count_queries(serialize))
    assert counts[0] == counts[1]


def add_vaults(coordinator, count):
    """Add vaults whose Main and Signing groups have the first vault's holders."""
    for _ in range(count):
        vault = create_vault(
            actor=SYSTEM, organisation=coordinator.organisation, name=token_hex(4), type="Org-Controlled"
        )
        coordinator.succeeded(main := coordinator.new_group(vault=vault))
        signing = coordinator.new_group(type="SigningGroup", vault=vault)
        coordinator.succeeded(signing, type="KeyGenFromKeyGroup", source_group_id=str(main.pk))


def test_a_batch_of_transfers_and_its_repetition_make_no_query_for_each_row(pipeline):
    subscribe(pipeline, "quorate.transfer.created")

    def post(name, count):
        rows = [
            {"to": RECIPIENT, "asset": "USDC", "amount": "1", "external_id": f"{name}-{x}"}
            for x in range(count)
        ]
        body = {"chain_id": 1, "from": pipeline.sender, "transfers": rows}
        assert len(pipeline.api.post(f"{pipeline.path}/transfers/batch", body).json["data"]) == count

    post("first", 2)
    for _ in ("creation", "repetition"):
        assert count_queries(lambda: post("few", 2)) == count_queries(lambda: post("many", 9))
    assert Delivery.objects.count() == 13


def test_replacing_a_node_everywhere_makes_no_query_for_each_vault(pipeline):
    subscribe(pipeline, "quorate.group.holder_changed")
    coordinator, counts = pipeline.coordinator, []
    old, [new] = coordinator.signers[0].node_id, coordinator.join("Spare")
    create_member(coordinator, "ada", "admin")
    ada = recently_logged_in("ada")
    submit_form(ada, "replace", old, act="undo")  # The first request of a session makes more queries.
    for count, places in ((1, 3), (2, 7)):
        add_vaults(coordinator, count)
        counts.append(count_queries(lambda: submit_form(ada, "replace", old, new_tss_node_id=new.node_id)))
        assert Holder.objects.filter(replacement=new.node_id, replaced_elsewhere=True).count() == places
        assert AccessChange.objects.filter(entry__endswith=new.node_id).count() == places
        submit_form(ada, "replace", old, act="undo")
        assert not Holder.objects.exclude(replacement=None).exists()
    assert (counts[0], Delivery.objects.count()) == (counts[1], 20)


def test_the_status_of_a_restore_makes_no_query_for_each_vault(pipeline):
    def show_status():
        call_command("restored", "status", stdout=(output := StringIO()))
        vaults = json.loads(output.getvalue())["vaults"]
        assert [len(each["silent_nodes"]) for each in vaults] == [3] * Vault.objects.count()

    counts = []
    for count in (1, 2):
        VaultRestore.objects.all().delete()
        add_vaults(pipeline.coordinator, count)
        state.enter_all(SYSTEM, RestoreCause.LOST_COMMITS)
        show_status()
        counts.append(count_queries(show_status))
    assert counts[0] == counts[1]


def test_the_health_of_vaults_reads_few_columns_and_tables_for_each_holder(pipeline):
    with CaptureQueriesContext(connection) as queries:
        vault_health.assess(Survey(list(Vault.objects.prefetch_related("root_keys"))))
    [sql] = [each["sql"] for each in queries if "tss_sharebackup" in each["sql"]]
    assert (sql.count('"tss_sharebackup"'), sql.count('JOIN "auth_user"')) == (1, 1)
    assert "signing_key" not in sql
    assert not [each for each in queries if each["sql"].endswith("LIMIT 21")]  # This loads a deferred column.


def test_the_overview_reads_the_holders_of_all_vaults_once(pipeline):
    create_member(pipeline.coordinator, "ada", "admin")
    ada = recently_logged_in("ada")
    with _one_connection(), CaptureQueriesContext(connection) as queries:
        assert ada.get(reverse("admin:index")).context["health"].holders == 3
    assert sum('AS "tested_at"' in each["sql"] for each in queries) == 1


@pytest.mark.paired
def test_open_requests_and_key_changes_are_found_without_reading_the_payments(pipeline):
    site, signed = pipeline.coordinator, pipeline.broadcast().attempts.get().request
    numbered = {"id": "lpad(n::text, 32, '0')", "digest": "lpad(n::text, 64, '0')"}
    copy_row("tss_tssrequest", signed.pk, **numbered)
    # Postgres prefers the index of the ids only if it expects to fill a page soon.
    key_gen = TssRequest.objects.get(type="KeyGen")
    copy_row("tss_tssrequest", key_gen.pk, range(MANY + 1, MANY + 400), **numbered)
    analyse()
    report = KeyReport(site.organisation, {"in_vaults": Q(), "since": None, "until": None}, 5)

    def find_open():
        assert not approver_emails.select_subjects()[0].exists()
        list(islice(metrics.collect(), 7))

    def find_key_change():
        assert next(report.sections["Changes of keys and policies"]()).reference == f"{MANY + 1:032}"

    pages = [count for sql, count in count_pages_read(find_open).items() if '"state" IN' in sql]
    assert len(pages) >= 3
    assert max(pages) < 30
    assert max(count_rows_read(find_key_change).values()) < MANY


def test_the_checklist_makes_no_query_for_each_planned_vault_or_holder(pipeline):
    site, counts = pipeline.coordinator, []
    requester, ada = create_member(site, "ada", "admin"), recently_logged_in("ada")
    read_page(ada, "setup")  # The first request of a session makes more queries.
    for names in ("a", "bcd"):
        for name in names:
            vault = create_vault(
                actor=SYSTEM, organisation=site.organisation, name=name, type="Org-Controlled"
            )
            holders = [requester, create_member(site, f"holder-{name}")]
            plan_key(requester=requester, vault=vault, holders=holders, threshold=2, network="")
        counts.append(count_queries(lambda: read_page(ada, "setup")))
    shown = ada.get(reverse("admin:setup")).context["checklists"][:4]
    titles = [[step.title.split()[-1] for step in each.steps[:-2]] for each in shown]
    assert (counts[0], titles) == (counts[1], [["ada", f"holder-{name}"] for name in "abcd"])


def test_too_many_query_values_are_refused_with_the_limit(pipeline):
    reply = pipeline.api.get("/requests", "&".join(["state=Failed"] * 1001))
    assert (reply.status, "more than 1,000 values" in reply.json["error_message"]) == (400, True)
