"""`backup make` and `backup test`, and the ordinary dumps and mistakes that `restored load` meets."""

import gzip
import os
import threading
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch
from urllib.parse import urlsplit

import psycopg
import pytest
import redis
from django.core.management import CommandError
from django.db import connection
from django.utils import timezone

from config.database import postgres_settings
from foundation.runtime import heartbeats
from quorate.restore import databases, detection, guard, metrics
from tests.quorate.restore.dumps import HEARTBEATS, load, manage, own_database
from tests.services import provide_pgbouncer
from tests.services.migrated_database import client_environment, run_client
from tests.tss.simulation import SYSTEM, SimulatedCoordinator
from vaults import services
from vaults.models import Organisation, ReleaseUpgrade, Vault

# A row's text must never be taken for a part of the script.
HOSTILE = "ü's\n\\.\n-- Name: x; Type: TABLE; Schema: o; Owner: y\n-- PostgreSQL database dump complete\n"


@pytest.fixture
def url(transactional_db, monkeypatch):
    for name, value in (client_environment() | {"DATABASE_ADMIN_URL": os.environ["DATABASE_URL"]}).items():
        monkeypatch.setenv(name, value)
    with own_database() as url:
        services.create_organisation(actor=SYSTEM, name="Acme")
        detection.count_on_commit()
        yield url


def administer(url, query):
    with psycopg.connect(
        urlsplit(os.environ["DATABASE_URL"])._replace(path=urlsplit(url).path).geturl()
    ) as own:
        cursor = own.execute(query)
        return cursor.fetchall() if cursor.description else None


def backup_age():
    return next(metrics.collect()).samples[0].value


def wrap_program(folder, monkeypatch, name, script):
    (folder / name).write_text(f"#!/bin/sh\n{script}\n")
    (folder / name).chmod(0o700)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")


@pytest.mark.core
def test_a_backup_is_private_and_is_tested_without_the_database_or_redis(url, tmp_path):
    vault = SimulatedCoordinator.make().succeeded().vault
    # `migrate` writes to the record of withdrawn access when it finishes this upgrade.
    ReleaseUpgrade.objects.create(version="0.7.0")
    administer(
        url, "CREATE TABLE of_another_role (id serial); CREATE SCHEMA private; CREATE TABLE private.t ()"
    )
    Organisation.objects.update(created_at=timezone.now() - timedelta(days=2))
    assert backup_age() >= 2 * 86400
    file = Path(manage("backup", "make", tmp_path / "backups")["file"])
    assert backup_age() < 86400
    assert (file.stat().st_mode & 0o777, list(file.parent.iterdir())) == (0o600, [file])
    Vault.objects.update(name="Later")
    with patch.object(redis.Connection, "send_packed_command") as sent:
        result = manage("backup", "test", file.parent)
    assert not sent.called
    assert [(each["name"], len(each["root_keys"])) for each in result["vaults"]] == [(vault.name, 2)]
    assert (result["secret_key"], Vault.objects.get().name) == ("same", "Later")
    assert not administer(url, "SELECT 1 FROM pg_database WHERE datname LIKE 'quorate\\_test\\_%'")
    file.write_bytes(file.read_bytes()[:-300])
    with pytest.raises(CommandError, match="cut off"):
        manage("backup", "test", file)


@pytest.mark.embedded
def test_only_the_backups_of_the_oldest_days_are_deleted(transactional_db, tmp_path):
    with patch.dict(os.environ, client_environment()):
        assert manage("backup", "make", tmp_path)["file"] is None
        coordinator = SimulatedCoordinator.make()
        assert (manage("backup", "make", tmp_path, "--daily")["file"], backup_age()) == (None, 0)
        coordinator.succeeded()
        names = [f"quorate-2020010{each}Z.dump" for each in ("1T000000", "2T000000", "2T120000")]
        for name in (*names, "own.dump", ".unfinished"):
            (tmp_path / name).write_text("old")
        made = {manage("backup", "make", tmp_path, "--daily", "--keep-days", 2)["file"] for _ in range(2)}
    assert {each.name for each in tmp_path.iterdir()} == {*names[1:], "own.dump", Path(*made).name}


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ('echo "pg_dump (PostgreSQL) 11.2"', r"pg_dump 11 is too old.* version \d\d or newer"),
        ('[ "$1" = --version ] || { echo "disk full" >&2; exit 1; }', "No backup was made. disk full"),
    ],
)
def test_a_failed_backup_leaves_no_file_and_deletes_none(url, tmp_path, monkeypatch, script, message):
    wrap_program(tmp_path, monkeypatch, "pg_dump", script)
    (folder := tmp_path / "backups").mkdir()
    (old := folder / "quorate-20200101T000000Z.dump").touch()
    with pytest.raises(CommandError, match=message):
        manage("backup", "make", folder, "--keep-days", 1)
    assert list(folder.iterdir()) == [old]


@pytest.mark.security
def test_a_pooler_is_refused_unless_there_is_a_direct_url(url, tmp_path, settings):
    file = manage("backup", "make", tmp_path)["file"]
    with (
        provide_pgbouncer(url) as pooler,
        databases.using(postgres_settings(pooler.url(urlsplit(url).path[1:]))),
    ):
        commands = [("backup", "make", tmp_path), ("restored", "load", file, "--ignore-sessions")]
        for command in commands:
            with pytest.raises(CommandError, match="DIRECT_DATABASE_URL"):
                manage(*command)
        assert not guard.is_loading()
        settings.DIRECT_DATABASE = postgres_settings(url)
        assert all(manage(*command) for command in commands)


@pytest.mark.security
@pytest.mark.parametrize("options", ["--clean --create", "--inserts --quote-all-identifiers", "-Z1", "-Ft"])
def test_other_formats_load_with_every_row_unchanged(url, tmp_path, options):
    Organisation.objects.update(name=HOSTILE)
    rows = list(Organisation.objects.values())
    indexes = "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1"
    before, dump = administer(url, indexes), run_client("pg_dump", *options.split(), url)
    with pytest.raises(CommandError, match="no readable dump"):
        load(tmp_path / "dump", dump[: len(dump) // 2])
    load(tmp_path / "dump", dump)
    assert (list(Organisation.objects.values()), administer(url, indexes)) == (rows, before)


@pytest.mark.security
def test_a_command_of_psql_in_a_dump_is_not_run(url, tmp_path):
    dump = run_client("pg_dump", url).replace(
        b"\nCREATE TABLE", b"\n\\! touch %b/ran\nCREATE TABLE" % bytes(tmp_path)
    )
    load(tmp_path / "dump", gzip.compress(dump))
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("has_schema", [True, False], ids=["same server", "new server"])
def test_publications_triggers_and_extensions_elsewhere_do_not_stop_a_load(url, tmp_path, has_schema):
    administer(
        url,
        """CREATE PUBLICATION warehouse FOR TABLE payments_transfer;
        CREATE SCHEMA extensions; GRANT USAGE ON SCHEMA extensions TO PUBLIC;
        ALTER EXTENSION pg_trgm SET SCHEMA extensions;
        CREATE TRIGGER quiet BEFORE UPDATE ON vaults_vault FOR EACH ROW
        EXECUTE FUNCTION suppress_redundant_updates_trigger()""",
    )
    dump = run_client("pg_dump", "--format=custom", url)
    if not has_schema:
        administer(url, "DROP PUBLICATION warehouse; DROP SCHEMA extensions CASCADE")
    skipped = load(tmp_path / "dump", dump)["skipped_objects"]
    assert skipped == ["trigger vaults_vault quiet", "publication table warehouse payments_transfer"]


def test_a_client_that_is_too_old_names_the_version_that_is_needed(url, tmp_path):
    dump = bytearray(run_client("pg_dump", "--format=custom", url))
    dump[6] = 99
    with pytest.raises(CommandError, match=r"pg_restore is too old.* version \d\d or newer"):
        load(tmp_path / "dump", dump)


@pytest.mark.security
@pytest.mark.core
def test_a_dump_that_lacks_a_vaults_key_needs_the_vaults_name(url, tmp_path):
    coordinator = SimulatedCoordinator.make()
    dump = run_client("pg_dump", "--format=custom", url)
    vault = coordinator.succeeded().vault
    with pytest.raises(CommandError, match="is a folder"):
        manage("restored", "load", tmp_path)
    services.create_vault(actor=SYSTEM, organisation=vault.organisation, name="Empty", type="Org-Controlled")
    for options, message in [
        ((), rf"{vault.name} \({vault.pk}\)\."),
        (("--without-vault", "X"), "a vault X"),
    ]:
        with pytest.raises(CommandError, match=message):
            load(tmp_path / "dump", dump, *options)
        assert Vault.objects.count() == 2
    load(tmp_path / "dump", dump, "--without-vault", vault.pk)
    assert not Vault.objects.get().root_keys.exists()


@pytest.mark.security
def test_another_secret_key_needs_the_operators_consent_once(url, tmp_path, settings):
    file = manage("backup", "make", tmp_path)["file"]
    settings.SECRET_KEY = "another " * 8
    with pytest.raises(CommandError, match="another SECRET_KEY"):
        manage("backup", "test", tmp_path)
    with pytest.raises(CommandError, match=r"could be paid again.*--accept-other-secret-key"):
        manage("restored", "load", file)
    assert manage("restored", "load", file, "--accept-other-secret-key")["secret_key"] == "other"
    assert load(tmp_path / "dump", run_client("pg_dump", url))["secret_key"] == "same"


@pytest.mark.security
def test_the_redis_of_a_running_coordinator_is_refused_and_that_of_a_stopped_one_is_not(
    url, tmp_path, monkeypatch, settings
):
    settings.QUORATE = settings.QUORATE | {"WAKEUPS": "redis"}
    monkeypatch.setattr(heartbeats, "INTERVAL_S", 0.3)
    monkeypatch.setattr(heartbeats, "_PREFIX", HEARTBEATS)
    file = manage("backup", "make", tmp_path)["file"]
    stopped = threading.Event()

    def beat():
        while not stopped.wait(0.1):
            heartbeats.record(heartbeats.WEB)

    heartbeats.record(heartbeats.WEB)
    (thread := threading.Thread(target=beat)).start()
    try:
        with pytest.raises(CommandError, match="A running coordinator uses this Redis"):
            manage("restored", "load", file, "--ignore-sessions")
    finally:
        stopped.set()
        thread.join()
    monkeypatch.setitem(heartbeats.MAX_AGE_S, heartbeats.WORKER, 1.0)
    assert manage("restored", "load", file)["next_steps"]
    heartbeats.shared_redis().delete(f"{HEARTBEATS}{heartbeats.WEB}")


@pytest.mark.security
def test_the_coordinator_runs_where_postgres_hides_its_write_ahead_log(url, monkeypatch):
    administer(url, "REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn() FROM PUBLIC")
    monkeypatch.setattr(guard, "_tells_timeline", guard._tells_timeline.__wrapped__)
    connection.close()
    assert guard.read_timeline(guard.database_identity()) == ""
    assert manage("restored", "status") == {"vaults": [], "lost_vaults": [], "obstacle": ""}
