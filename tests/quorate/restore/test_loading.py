"""`restored load` replaces the data with a dump, or else keeps it."""

import os
import subprocess
import sys
from contextlib import suppress
from unittest.mock import Mock, patch

import psycopg
import pytest
import redis
from django.contrib.sessions.backends.db import SessionStore
from django.contrib.sessions.models import Session
from django.core.management import CommandError, call_command
from django.db import ProgrammingError, connection

from foundation.events import event_feed, renumbering
from quickstart.processes import ROOT
from quorate.evm import addresses
from quorate.payments.models import AccessCheck, AddressCounter, CommitCounter, VaultRestore
from quorate.restore import access, detection, guard, loading, state
from tests.quorate.restore.dumps import (
    KILLED_LOAD,
    disconnect,
    load,
    lose_redis,
    manage,
    own_database,
)
from tests.services.migrated_database import client_environment, run_client
from tests.tss.simulation import SYSTEM
from tests.waiting import wait_for
from vaults import services, upgrades
from vaults.errors import ServiceError
from vaults.models import ApiKey, Organisation, ReleaseUpgrade
from vaults.revocations import record


class Database:
    """A database with the organisation Before, a dump of it, and then the organisation After."""

    def __init__(self, url, file):
        self.url, self.file = url, file
        self.organisation = services.create_organisation(actor=SYSTEM, name="Before")
        self.vault = services.create_vault(
            actor=SYSTEM, organisation=self.organisation, name="Treasury", type="Org-Controlled"
        )
        addresses.start_allocation(self.vault.pk)
        self.key = services.generate_api_key(
            actor=SYSTEM, organisation=self.organisation, name="leaked", scopes=[]
        )
        assert not access.find_obstacle()
        detection.count_on_commit()
        self.back_up()
        services.create_organisation(actor=SYSTEM, name="After")

    def back_up(self):
        self.dump = run_client("pg_dump", "--format=custom", self.url)

    def load(self, *options):
        return load(self.file, self.dump, *options)

    def is_record_complete(self):
        """Load the dump, and return whether Redis has proved that it has missed no withdrawal."""
        with patch.object(state, "enter", wraps=state.enter) as enter:
            self.load()
        return enter.call_args.kwargs["is_record_complete"]

    def run(self, query):
        with psycopg.connect(self.url) as own:
            cursor = own.execute(query)
            return [value for (value,) in cursor] if cursor.description else None

    def lose_everything(self, monkeypatch):
        self.run("DROP OWNED BY CURRENT_USER CASCADE")
        lose_redis(monkeypatch)


@pytest.fixture
def database(transactional_db, tmp_path):
    with own_database() as url:
        yield Database(url, tmp_path / "quorate.dump")


def names():
    return sorted(Organisation.objects.values_list("name", flat=True))


@pytest.mark.core
def test_a_dump_replaces_the_data_and_revives_no_key_although_redis_is_empty(database, monkeypatch):
    services.revoke_api_key(actor=SYSTEM, api_key=database.key.api_key)
    AddressCounter.objects.update(next_index=140)
    lose_redis(monkeypatch)
    result = database.load()
    assert (names(), result["restored"], result["withdrawn_again"]) == (["Before"], 1, ["api_key: leaked"])
    assert any("first free index" in each for each in result["next_steps"])
    assert ApiKey.objects.get().revoked_at
    assert state.is_restored(database.vault.pk)
    assert addresses.read_state(database.vault).lowest_free == 140
    assert (access.find_obstacle(), guard.is_loading()) == (access.UNREVIEWED, False)


@pytest.mark.security
@pytest.mark.parametrize("is_record_lost", [True, False])
def test_nothing_is_served_until_the_operator_has_reviewed_access(database, monkeypatch, is_record_lost):
    SessionStore().create()
    database.back_up()
    if is_record_lost:
        database.lose_everything(monkeypatch)
    for _ in range(2):
        result = database.load()
        assert [each["name"] for each in result["access"]["api_keys"]] == ["leaked"]
        assert manage("restored", "access")["obstacle"] == access.UNREVIEWED
        assert not Session.objects.exists()
        assert manage("restored", "access", "--reviewed")["obstacle"] == ""


def change_redis_server(monkeypatch):
    """Let Redis keep its data, but report the new replication id of a restart or a failover."""
    monkeypatch.setattr(type(record._redis()), "info", lambda *_: {"master_replid": "f" * 40})


@pytest.mark.security
@pytest.mark.parametrize(
    "afterwards", ["nothing", "a new coordinator starts", "a snapshot starts", "a dump starts"]
)
def test_a_withdrawal_that_a_restarted_redis_has_missed_makes_the_record_incomplete(
    database, monkeypatch, afterwards
):
    detection.count_on_commit()
    if afterwards == "a snapshot starts":
        CommitCounter.objects.update(count=1)
    elif afterwards == "a dump starts":
        CommitCounter.objects.update(database_identity="another")
    else:
        with monkeypatch.context() as patch:
            patch.setattr(record, "_redis", lambda: record.redis_client("redis://127.0.0.1:1", 1.0))
            services.revoke_api_key(actor=SYSTEM, api_key=database.key.api_key)
    change_redis_server(monkeypatch)
    if afterwards == "nothing":
        database.run("DROP OWNED BY CURRENT_USER CASCADE")
    else:
        if afterwards == "a new coordinator starts":
            call_command("flush", interactive=False)
        assert bool(access.find_obstacle()) == (afterwards == "a snapshot starts")
    assert not database.is_record_complete()


@pytest.mark.security
@pytest.mark.parametrize("record_is", ["lost", "in the snapshot", "kept"])
def test_a_snapshot_does_not_vouch_for_a_record_that_went_back_with_it(database, monkeypatch, record_is):
    AccessCheck.objects.update(instance="before the snapshot was put back")
    if record_is == "lost":
        lose_redis(monkeypatch)
    if record_is != "kept":
        change_redis_server(monkeypatch)
    assert database.is_record_complete() == (record_is == "kept")


def test_a_restart_of_redis_that_the_database_survives_keeps_the_record_complete(database, monkeypatch):
    change_redis_server(monkeypatch)
    assert not access.find_obstacle()
    database.run("DROP OWNED BY CURRENT_USER CASCADE")
    assert database.is_record_complete()


@pytest.mark.security
def test_a_redis_that_refuses_info_keeps_the_record_but_proves_nothing(database, monkeypatch):
    monkeypatch.setattr(type(record._redis()), "info", Mock(side_effect=redis.exceptions.NoPermissionError))
    services.revoke_api_key(actor=SYSTEM, api_key=database.key.api_key)
    assert not database.is_record_complete()
    assert ApiKey.objects.get().revoked_at


def test_a_move_keeps_event_numbers_and_allocation(database, monkeypatch):
    database.lose_everything(monkeypatch)
    assert database.load("--move")["next_steps"] == ["Start the coordinator."]
    state.notice_evidence()
    assert not VaultRestore.objects.exists()
    assert not renumbering.set_last_number.called
    assert event_feed.newest_sequence() < renumbering.FIRST_RENUMBERED
    assert not addresses.read_state(database.vault).problem
    assert not access.find_obstacle()
    detection.count_on_commit()
    database.back_up()
    assert database.is_record_complete(), "the move has refilled the record"


@pytest.mark.security
@pytest.mark.parametrize("is_finished_later", [False, True])
def test_a_backup_from_beside_a_release_that_recorded_no_withdrawals_has_no_complete_record(
    database, is_finished_later
):
    detection.count_on_commit()
    database.back_up()
    assert database.is_record_complete()
    ReleaseUpgrade.objects.create(version="0.7.0")
    detection.count_on_commit()
    database.back_up()
    if is_finished_later:
        upgrades.finish(SYSTEM)
    assert not database.is_record_complete()


@pytest.mark.security
def test_a_mistaken_move_does_not_make_a_lost_record_complete(database, monkeypatch):
    services.revoke_api_key(actor=SYSTEM, api_key=database.key.api_key)
    database.lose_everything(monkeypatch)
    database.load("--move")
    assert not database.is_record_complete()


@pytest.mark.security
@pytest.mark.parametrize("loss", ["commit", "address", "revocation"])
def test_a_move_is_refused_if_the_previous_data_proves_a_loss(database, monkeypatch, loss):
    {
        "commit": detection.count_on_commit,
        "address": lambda: AddressCounter.objects.update(next_index=101),
        "revocation": lambda: services.revoke_api_key(actor=SYSTEM, api_key=database.key.api_key),
    }[loss]()
    lose_redis(monkeypatch)
    with pytest.raises(CommandError, match="without --move"):
        database.load("--move")
    assert names() == ["After", "Before"]
    assert not state.is_restored(database.vault.pk)
    assert not addresses.read_state(database.vault).problem


def test_other_programs_keep_their_current_tables(database):
    database.run("CREATE TABLE audit_statements (id serial PRIMARY KEY); CREATE SCHEMA reports")
    database.run("CREATE TABLE reports.vaults_vault (id int)")
    database.back_up()
    database.run("INSERT INTO audit_statements VALUES (7)")
    assert database.load()["skipped_tables"] == ["public.audit_statements", "reports.vaults_vault"]
    assert database.run("SELECT id FROM audit_statements") == [7]


def test_a_foreign_key_of_another_programs_table_is_not_loaded(database, monkeypatch):
    database.run("CREATE TABLE invoices (vault uuid REFERENCES vaults_vault)")
    database.back_up()
    database.lose_everything(monkeypatch)
    assert database.load()["skipped_tables"] == ["public.invoices"]


@pytest.mark.security
@pytest.mark.parametrize(
    ("reason", "options"),
    [
        ("lacks the table accounts_passkey", ["--exclude-table=accounts_passkey*"]),
        ("lacks the rows of accounts_passkey", ["--exclude-table-data=accounts_passkey"]),
        ("no complete dump", ["--section=pre-data", "--section=data"]),
    ],
)
def test_a_partial_dump_does_not_replace_the_data(database, reason, options):
    with pytest.raises(CommandError, match=reason):
        load(database.file, run_client("pg_dump", "--format=custom", *options, database.url))
    assert (names(), guard.is_loading()) == (["After", "Before"], False)


@pytest.mark.security
def test_the_dump_of_an_unused_coordinator_does_not_replace_the_data(transactional_db, tmp_path):
    with own_database() as url:
        unused = run_client("pg_dump", "--format=custom", url)
        with pytest.raises(CommandError, match="has no organisation"):
            load(Database(url, tmp_path / "quorate.dump").file, unused)
        assert names() == ["After", "Before"]


def test_a_refused_load_says_why_and_changes_nothing(database, monkeypatch):
    def refuses(reason, dump=database.dump):
        with pytest.raises(CommandError, match=reason):
            load(database.file, dump)
        assert (names(), guard.is_loading()) == (["After", "Before"], False)

    refuses("no readable dump", b"-- PostgreSQL database dump\n")
    refuses("no readable dump", database.dump[:-200])
    refuses("no readable dump", b"")
    refuses("no readable dump", database.dump[:-3000] + bytes(2000) + database.dump[-1000:])
    refuses("no complete dump", run_client("pg_dump", "--format=custom", "--schema-only", database.url))
    refuses("was not loaded", run_client("pg_dump", "--format=custom", "-T", "vaults_vault", database.url))
    with psycopg.connect(database.url):
        refuses("other sessions")
    with monkeypatch.context() as patch:
        patch.setattr(record, "_redis", lambda: record.redis_client("redis://127.0.0.1:1", 1.0))
        refuses("Start Redis")
    with monkeypatch.context() as patch:
        patch.setattr("shutil.which", lambda _: None)
        refuses("postgresql-client")
    database.run("CREATE VIEW report AS SELECT name FROM vaults_vault")
    refuses("view report depends")
    database.run(
        "DROP VIEW report; INSERT INTO django_migrations VALUES (9999, 'vaults', '0999_later', now())"
    )
    refuses("newer release", run_client("pg_dump", "--format=custom", database.url))
    database.run(f"REVOKE CREATE ON DATABASE {connection.settings_dict['NAME']} FROM CURRENT_USER")
    refuses("privilege CREATE")


@pytest.mark.security
def test_an_interrupted_load_serves_nothing_and_can_be_undone(database, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(loading, "_migrate", sys.exit)
        with pytest.raises(SystemExit):
            database.load()
    assert access.find_obstacle() == access.UNFINISHED
    assert state.is_restored(database.vault.pk)
    with pytest.raises(CommandError, match="unfinished"):
        manage("restored", "access", "--reviewed")
    manage("restored", "undo")
    assert (names(), access.find_obstacle()) == (["After", "Before"], "")
    assert not state.is_restored(database.vault.pk)


@pytest.mark.security
@pytest.mark.parametrize("has_counter", [True, False])
def test_a_worker_that_starts_after_an_interrupted_load_opens_nothing(database, monkeypatch, has_counter):
    """A power cut starts the coordinator by itself, and the next attempt would delete what it has done."""
    if not has_counter:
        # Releases before 0.6.0 have no counter.
        CommitCounter.objects.all().delete()
        database.back_up()
    with monkeypatch.context() as patch:
        patch.setattr(loading, "_migrate", sys.exit)
        with pytest.raises(SystemExit):
            database.load()
    with suppress(ServiceError):
        state.notice_evidence()
    access.catch_up()
    assert access.find_obstacle() == access.UNFINISHED
    assert state.is_restored(database.vault.pk)
    assert not VaultRestore.objects.exists(), "the state could end, and would renumber the events"


@pytest.mark.story
@pytest.mark.timeout(600)
def test_a_command_that_is_killed_at_any_step_keeps_the_previous_data_and_can_be_repeated(database):
    database.file.write_bytes(database.dump)
    env = os.environ | client_environment() | {"DATABASE_URL": database.url}
    others = "SELECT pid FROM pg_stat_activity WHERE usename = current_user AND pid <> pg_backend_pid()"
    disconnect()
    for step, schema in (
        ("postgres_dump.read_script", "public"),
        ("loading._migrate", guard.PREVIOUS_SCHEMA),
        ("postgres_dump.read_script", guard.PREVIOUS_SCHEMA),
        ("progress.ask_nodes", guard.PREVIOUS_SCHEMA),
        ("postgres_dump.discard_previous", guard.PREVIOUS_SCHEMA),
    ):
        command = [sys.executable, "-c", KILLED_LOAD, f"quorate.restore.{step}", database.file]
        done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
        assert done.returncode == -9, done.stderr
        wait_for(lambda: not database.run(others), "the end of the killed command's sessions")
        query = f"SET search_path = {schema}; TABLE vaults_organisation"
        assert b"After" in run_client("psql", "-c", query, database.url)
    assert (database.load()["restored"], names(), guard.is_loading()) == (1, ["Before"], False)


@pytest.mark.security
def test_an_unannounced_restore_is_not_served_until_the_record_is_readable(database, monkeypatch):
    services.revoke_api_key(actor=SYSTEM, api_key=database.key.api_key)
    with monkeypatch.context() as patch:
        patch.setattr(record, "_redis", lambda: record.redis_client("redis://127.0.0.1:1", 1.0))
        assert not access.find_obstacle(), "an outage of Redis alone stops nothing"
        run_client("pg_restore", "--clean", "--no-owner", "--dbname", database.url, stdin=database.dump)
        assert access.find_obstacle() == access.UNREADABLE
        AccessCheck.objects.update(awaits_operator=True)
        assert access.find_obstacle() == access.UNREVIEWED, "this obstacle also stops nodes"
        AccessCheck.objects.update(awaits_operator=False)
    assert not access.find_obstacle()
    assert ApiKey.objects.get().revoked_at


@pytest.mark.security
def test_missing_tables_mean_an_unfinished_load_only_beside_the_previous_data(database):
    database.run("DROP TABLE payments_accesscheck")
    with pytest.raises(ProgrammingError):
        access.find_obstacle()
    database.run(f"CREATE SCHEMA {guard.PREVIOUS_SCHEMA}")
    assert access.find_obstacle() == access.UNFINISHED


def test_an_interrupted_load_can_be_repeated(database, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(loading, "_migrate", sys.exit)
        with pytest.raises(SystemExit):
            database.load()
    assert (database.load()["restored"], names(), guard.is_loading()) == (1, ["Before"], False)
