"""Actions store audit events without a lock, and the sequencer appends each event to the chain once."""

import json
from contextlib import contextmanager
from importlib import import_module
from io import StringIO

import pytest
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction
from django.db.migrations.loader import MigrationLoader
from django.test.utils import CaptureQueriesContext

from foundation.audit import metrics, sequencer, services, tasks
from foundation.audit.models import AuditRow, PendingEvent
from tests.foundation.db.other_sessions import other_session
from wire.codec.canonical_json import CanonicalError

pytestmark = pytest.mark.django_db
on_both_databases = pytest.mark.embedded


def record(*subjects):
    for subject in subjects:
        services.record(actor="user:1", act="thing.done", subject=subject, detail={})


def record_in(session, subject):
    session.execute(
        "INSERT INTO audit_pendingevent (time, organisation_id, actor, act, subject, detail) "
        "VALUES (1, '', 'user:2', 'thing.done', %s, '{}')",
        [subject],
    )


def chained():
    return "".join(AuditRow.objects.order_by("sequence").values_list("subject", flat=True))


def pending():
    return "".join(PendingEvent.objects.order_by("pk").values_list("subject", flat=True))


def delay():
    [metric] = [each for each in metrics.collect() if each.name == "quorate_audit_pending_oldest_seconds"]
    return metric.samples[0].value


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch):
    monkeypatch.setattr(sequencer, "_BATCH_SIZE", 2)


@on_both_databases
def test_the_worker_appends_all_batches_in_order():
    record(*"abcde")
    assert (chained(), pending()) == ("", "abcde")
    tasks.append_audit_events()
    assert (chained(), pending(), services.verify()) == ("abcde", "", None)


@on_both_databases
@pytest.mark.parametrize("statement", ['INSERT INTO "audit_auditrow"', 'DELETE FROM "audit_pendingevent"'])
def test_a_crash_in_a_batch_neither_loses_nor_repeats_an_event(statement):
    def crash_in_the_second_batch(execute, sql, *arguments):
        result = execute(sql, *arguments)
        if sql.startswith(statement) and chained() == "abcd":
            raise DatabaseError("the connection was lost")
        return result

    record(*"abcde")
    with connection.execute_wrapper(crash_in_the_second_batch), pytest.raises(DatabaseError):
        tasks.append_audit_events()
    assert (chained(), pending()) == ("ab", "cde")
    tasks.append_audit_events()
    assert (chained(), pending(), services.verify()) == ("abcde", "", None)


@pytest.mark.django_db(transaction=True)
def test_an_event_that_commits_during_a_batch_is_appended_later_despite_its_lower_id():
    def commit_before_the_delete(execute, sql, *arguments):
        if sql.startswith("DELETE"):
            slow.commit()
        return execute(sql, *arguments)

    with other_session() as slow:
        record_in(slow, "a")
        record("b")
        with connection.execute_wrapper(commit_before_the_delete):
            tasks.append_audit_events()
    assert (chained(), pending()) == ("b", "a")
    assert (services.verify(), chained()) == (None, "ba")


def test_a_frozen_sequencer_blocks_readers_but_no_action_and_no_worker():
    with other_session() as frozen, connection.cursor() as cursor:
        frozen.execute("SELECT pg_advisory_xact_lock(%s)", [sequencer.CHAIN_LOCK])
        cursor.execute("SET LOCAL lock_timeout = 10")
        record("a")
        tasks.append_audit_events()
        assert (chained(), pending()) == ("", "a")
        with pytest.raises(DatabaseError, match="lock timeout"):
            sequencer.current_rows()
    assert sequencer.current_rows().count() == 1


def test_recording_an_event_is_one_insert():
    with CaptureQueriesContext(connection) as queries:
        record("a")
    [query] = queries
    assert query["sql"].startswith('INSERT INTO "audit_pendingevent"')
    assert ";" not in query["sql"]


@on_both_databases
@pytest.mark.parametrize(
    ("subject", "detail"),
    # In the second case, the tilde combines with the "n" of the JSON escape for the line break.
    [("a\u0308", {}), ("a", {"name": "\n\u0303"})],
)
def test_an_event_that_cannot_be_hashed_fails_its_own_action(subject, detail):
    with pytest.raises(CanonicalError):
        services.record(actor="user:1", act="thing.done", subject=subject, detail=detail)
    assert pending() == ""


@on_both_databases
@pytest.mark.parametrize(
    ("command", "field"), [("verify", "rows"), ("export", "sequence"), ("checkpoint", "sequence")]
)
def test_the_commands_include_pending_events(command, field):
    record("a")
    output = StringIO()
    call_command("audit", command, stdout=output)
    assert json.loads(output.getvalue())[field] == 1


def test_a_read_only_database_can_be_verified():
    record("a")
    tasks.append_audit_events()
    record("b")
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET TRANSACTION READ ONLY")
        assert (services.verify(), chained(), pending()) == (None, "a", "b")
        transaction.set_rollback(True)


@on_both_databases
def test_an_invalid_last_hash_is_reported_and_does_not_stop_the_log():
    record(*"ab")
    sequencer.current_rows().filter(sequence=2).update(hash="abcd")
    record("c")
    assert (services.verify(), chained()) == (2, "abc")


@on_both_databases
def test_the_metric_shows_the_age_of_the_oldest_pending_event(monkeypatch):
    record(*"ab")
    PendingEvent.objects.filter(subject="a").update(time=1_000_000)
    with monkeypatch.context() as patch:
        patch.setattr(metrics.time, "time", lambda: 1045.0)
        assert delay() == 45
    tasks.append_audit_events()
    assert delay() == 0


@contextmanager
def rolled_back_migration():
    name = "0004_pending_events"
    before = MigrationLoader(None).project_state(("audit", name), at_end=False)
    migration = import_module(f"foundation.audit.migrations.{name}").Migration(name, "audit")
    with connection.schema_editor() as editor:
        migration.unapply(before.clone(), editor)
    with connection.cursor() as cursor:
        yield cursor
    with connection.schema_editor() as editor:
        migration.apply(before, editor)


@pytest.mark.released
def test_the_migration_keeps_pending_events_and_hashes_in_both_directions():
    record("a")
    first_hash = sequencer.current_rows().get().hash
    record(*"bcd")
    with rolled_back_migration() as cursor:
        cursor.execute("SELECT subject, previous_hash FROM audit_auditrow ORDER BY sequence")
        rows = dict(cursor.fetchall())
    assert ("".join(rows), rows["b"], services.verify()) == ("abcd", first_hash, None)
    assert AuditRow.objects.get(hash=first_hash).subject == "a"


@pytest.mark.released
def test_an_altered_hash_does_not_stop_the_migration_and_is_still_found():
    record(*"abc")
    with rolled_back_migration() as cursor:
        cursor.execute("UPDATE audit_auditrow SET hash = repeat('x', 64) WHERE sequence = 2")
    assert services.verify() == 2


def test_postgres_stores_a_hash_in_32_bytes():
    record("a")
    tasks.append_audit_events()
    with connection.cursor() as cursor:
        cursor.execute("SELECT octet_length(previous_hash), octet_length(hash) FROM audit_auditrow")
        assert cursor.fetchall() == [(32, 32)]


@on_both_databases
@pytest.mark.parametrize(
    ("altered", "subject"),
    [({"subject": "a\u0308"}, "ä"), ({"time": 2**60}, "a"), ({"actor": "\u0958" * 120}, "a")],
)
def test_a_stored_event_that_cannot_be_hashed_does_not_stop_the_log(altered, subject, caplog):
    record(*"ab")
    PendingEvent.objects.filter(subject="a").update(**altered)
    tasks.append_audit_events()
    assert (chained(), pending(), services.verify()) == (f"{subject}b", "", None)
    assert "audit row 1 cannot be hashed" in caplog.text


def test_a_role_that_may_only_read_can_verify_and_its_worker_reports_the_missing_privilege():
    record("a")
    tasks.append_audit_events()
    record("b")
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET LOCAL ROLE pg_read_all_data")
        assert (services.verify(), chained(), pending()) == (None, "a", "b")
        with pytest.raises(DatabaseError, match="permission denied"):
            tasks.append_audit_events()
        transaction.set_rollback(True)
