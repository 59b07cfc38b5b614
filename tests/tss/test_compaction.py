"""Shared texts and the compaction of old requests: less is stored, and everything reads as before."""

import json
from datetime import timedelta

import pytest
from celery import current_app
from django.db import connection
from django.db.migrations.executor import MigrationExecutor
from django.utils import timezone

from foundation.runtime import task_queue
from quorate.console.requests.ceremony_progress import load_progress
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import reload_request
from tss import compaction, services, tasks
from tss.ceremonies.evidence import accept_evidence
from tss.models import (
    Approval,
    Ceremony,
    CompactionProgress,
    Participant,
    RequestEvent,
    SharedText,
    TssRequest,
    packing,
    shared_texts,
)
from tss.models.requests import SHARED_DOCUMENTS, VARYING_IN_INTENT
from tss.proofs import to_base64
from tss.reports.timeline import build_timeline
from tss.reports.verification_documents import build_receipt, serialize_decisions
from tss.sync.node_capacity import _documents_size

pytestmark = pytest.mark.embedded


@pytest.fixture
def signed(keyed):
    return keyed.sign(keyed.started(**sign_params(description='Rent "sign":1\\n, März')))


def compact(days=9):
    """Compact as a worker would after this many days, and forget what this process has cached."""
    count = compaction.compact_next_batch(timezone.now() + timedelta(days=days))
    shared_texts._cache.clear()
    return count


def query(sql, *parameters):
    """Return rows as the database has them."""
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return cursor.fetchall()


def stored_texts(request):
    sql = "SELECT intent, manifest, source_manifest, policy FROM tss_tssrequest WHERE id = %s"
    return query(sql, request.pk)[0]


def store_whole(request):
    """Store the documents in the request's row, as earlier releases did."""
    whole = {name: getattr(request, name) for name in SHARED_DOCUMENTS}
    TssRequest.objects.filter(pk=request.pk).update(**whole)
    assert stored_texts(request)[1] == request.manifest


def everything_shown(request):
    fresh = reload_request(request)
    documents = [build_receipt(fresh), build_timeline(fresh), serialize_decisions(fresh)]
    return json.dumps(documents), load_progress(fresh.ceremonies.get()).lanes, fresh.updated_at


@pytest.mark.parametrize(
    "text",
    [
        '{"nonce":"' + "ab" * 32 + '","sign":{"nonce":"x","items":[1,2]},"type":"Sign"}',
        '{"description":"\\"sign\\":1\\n # @ März \u2028","nonce":"' + "AB" * 32 + '"}',
        '{"nonce":"' + "a" * 33 + '","expires":1e3}',
        '{"expires":1,"nonce":"cut off',
        '{"expires":1,\n"nonce":"ab"}',
        '{"expires": 1}',
        "no JSON",
    ],
)
def test_unpacking_gives_exactly_the_packed_text(text):
    packed = packing.pack(text, VARYING_IN_INTENT)
    assert packing.find_key(packed.own) == packed.key
    assert packing.find_key(text) is None
    assert packing.unpack(packed.own, packed.shared) == text


def test_the_stored_format_does_not_change():
    own = "@MMJW4fE5WQyi27KA8tyNDeOcnz3HiUl2\n7\n#q6urq6urq6urq6urq6urqw=="
    text, shared = '{"a":7,"b":true,"c":"' + "ab" * 16 + '"}', '{"a":\n,"b":true,"c":\n}'
    assert packing.unpack(own, shared) == text
    assert packing.pack(text, ("a", "c")) == (own, own[:33], shared)


@pytest.mark.core
def test_a_second_request_reuses_the_stored_shared_documents(keyed, django_assert_num_queries):
    first = keyed.request(**sign_params())
    count = SharedText.objects.count()
    second = keyed.request(**sign_params())
    assert SharedText.objects.count() == count
    assert [len(text) for text in stored_texts(second)[1:]] == [33, 33, 33]
    with django_assert_num_queries(1):
        fresh = TssRequest.objects.get(pk=second.pk)
    keyed.group.refresh_from_db()
    assert fresh.manifest == second.manifest == keyed.group.manifest
    assert (fresh.policy, fresh.new_policy) == (fresh.vault.policy, "")
    store_whole(first)
    assert set(TssRequest.objects.filter(source_manifest=fresh.manifest)) == {first, second}


def test_the_load_of_a_node_counts_whole_documents(keyed):
    requests = [keyed.request(**sign_params()) for _ in range(2)]
    store_whole(requests[0])
    for request in requests:
        whole = sum(len(getattr(request, name)) for name in ("intent", *SHARED_DOCUMENTS))
        assert TssRequest.objects.values_list(_documents_size(), flat=True).get(pk=request.pk) == whole


def test_a_process_stores_its_cached_documents_again_after_a_database_restore(keyed):
    keyed.request(**sign_params())
    SharedText.objects.all().delete()
    request = keyed.request(**sign_params())
    shared_texts._cache.clear()
    assert (reload_request(request).manifest, reload_request(request).policy) == (
        request.manifest,
        request.policy,
    )


@pytest.mark.core
def test_a_changed_shared_text_is_reported_until_it_is_restored(keyed, caplog):
    request = keyed.request(**sign_params())
    key = stored_texts(request)[3]
    SharedText.objects.filter(key=key).update(text="{}")
    shared_texts._cache.clear()
    assert reload_request(request).policy == key
    assert f"cannot unpack a text with the key {key}" in caplog.text
    SharedText.objects.filter(key=key).update(text=request.policy)
    assert reload_request(request).policy == request.policy


@pytest.mark.parametrize("from_earlier_release", [False, True])
def test_a_compacted_signature_is_small_and_reads_as_before(signed, from_earlier_release):
    if from_earlier_release:
        store_whole(signed)
    before = everything_shown(signed)
    assert compact() == 2
    assert everything_shown(signed) == before
    assert TssRequest.objects.get(intent=signed.intent) == signed
    assert sum(map(len, stored_texts(signed))) < 700
    assert len(reload_request(signed).archive) < 150
    decisions = query("SELECT signed FROM tss_approval WHERE request_id = %s", signed.pk)
    assert max(len(text) for (text,) in decisions) < 210
    assert not signed.events.exists()
    assert not Participant.objects.filter(ceremony__request=signed).exists()


def test_compaction_removes_rows_only_of_old_and_finished_sign_requests(keyed, signed):
    keyed.request(**sign_params())
    failed = keyed.started(**sign_params()).request
    TssRequest.objects.filter(pk=failed.pk).update(state="Failed")
    cancelled = keyed.request(**sign_params())
    services.cancel_request(actor=keyed.actor, request=cancelled)
    assert compact(days=7) == 0
    assert compact() == 5
    assert compact() == 0
    assert set(TssRequest.objects.filter(events=None)) == {signed, cancelled}
    assert Ceremony.objects.get(members=None).request == signed


def test_compacting_a_request_twice_keeps_its_archive(signed):
    before = everything_shown(signed)
    compact()
    CompactionProgress.objects.all().delete()
    assert compact() == 2
    assert everything_shown(signed) == before


def test_a_worker_with_an_outdated_position_writes_nothing(signed, monkeypatch):
    before, stale = everything_shown(signed), [reload_request(signed)]
    monkeypatch.setattr(compaction, "BATCH_SIZE", 1)
    assert [compact(), compact(), compact()] == [1, 1, 0]
    assert not compaction._compact_batch(stale, "")
    assert everything_shown(signed) == before


def test_the_task_enqueues_itself_until_the_backlog_is_compacted(signed, monkeypatch):
    queue = ["tss.tasks.compact"]
    monkeypatch.setattr(compaction, "MAX_LIFETIME_MS", -2 * 24 * 3600 * 1000)
    monkeypatch.setattr(compaction, "BATCH_SIZE", 1)
    monkeypatch.setattr(task_queue, "enqueue_next_batch", queue.append)
    for task in queue:
        current_app.tasks[task]()
    assert queue == [tasks.compact_requests.name] * 3
    assert reload_request(signed).archive


@pytest.mark.core
def test_a_participant_can_submit_evidence_about_an_archived_ceremony(keyed, signed):
    ceremony = signed.ceremonies.get()
    reporter, cheat = keyed.participants(ceremony)
    first, second = (to_base64(cheat.envelope(ceremony, 0, body)) for body in (b"one", b"two"))
    compact()
    evidence = {"session_id": ceremony.pk, "kind": "equivocation", "first": first, "second": second}
    accept_evidence(node=reporter.row, value=evidence)
    fresh = reload_request(signed)
    versions = [entry["version"] for entry in build_timeline(fresh)["entries"] if "version" in entry]
    assert versions == list(range(signed.version + 2))


@pytest.mark.core
@pytest.mark.released
def test_the_reverse_migration_restores_what_earlier_releases_read(signed):
    def rows():
        tables = [list(model.objects.values()) for model in (RequestEvent, Participant, Approval)]
        return [sorted(repr(row | {"id": 0}) for row in table) for table in tables]

    before = rows()
    compact()
    assert rows() != before
    loader = MigrationExecutor(connection).loader
    migration = loader.get_migration_by_prefix("tss", "0026_packed_columns")
    state = loader.project_state(("tss", migration.name), at_end=False)
    for _ in range(2):
        migration.operations[0].reverse_code(state.apps, None)
    SharedText.objects.all().delete()
    shared_texts._cache.clear()
    assert rows() == before
    assert stored_texts(signed) == (signed.intent, signed.manifest, signed.source_manifest, signed.policy)


def test_the_operator_can_postpone_compaction(signed, settings):
    events = signed.events.count()
    settings.QUORATE = settings.QUORATE | {"COMPACTION_DELAY_S": 3_153_600_000}
    assert compact(days=99 * 365) == 0
    assert signed.events.count() == events > 0
    assert compact(days=101 * 365) > 0
