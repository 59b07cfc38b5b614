"""The commands of a rolling upgrade, and the rule that migrations only add."""

import re
from contextlib import contextmanager
from io import StringIO

import psycopg
import pytest
from django.core.management import CommandError, call_command
from django.db import connection, migrations, models
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from foundation.audit.sequencer import current_rows
from product import VERSION
from quorate.accounts.services import recovery
from quorate.dashboard import tasks
from quorate.setup.initial_accounts import invite_holders
from tests.campaigns.releases import RELEASES, TODAY
from tests.vaults.additive_migrations import find_breaking
from vaults import metrics, services, upgrades
from vaults.actors import Actor
from vaults.models import ReleaseUpgrade, Upgrade


def manage(*arguments):
    call_command(*arguments, stdout=(output := StringIO()))
    return output.getvalue()


@contextmanager
def session(name):
    """Keep another session open under this application name."""
    known = connection.get_connection_params()
    login = {key: known[key] for key in ("dbname", "user", "password", "host", "port") if key in known}
    with psycopg.connect(**login, application_name=name, autocommit=True) as other:
        yield
        # The server ends a session a moment after it is closed, and the next test must not count it.
        other.execute("SET application_name = 'closed'")


@pytest.mark.core
@pytest.mark.django_db
def test_a_new_installation_has_nothing_to_finish():
    assert f"{VERSION} is finished." in manage("upgrade", "finish")
    assert not current_rows().filter(act="upgrade.finished")


@pytest.mark.core
@pytest.mark.parametrize("name", ["", "quorate 0.3.9"])
def test_a_process_of_another_release_prevents_the_last_step(during_upgrade, name):
    with session(name):
        with pytest.raises(CommandError, match="another release: 1 from"):
            manage("upgrade", "finish")
        assert "is not finished. These database sessions" in manage("upgrade", "status")
        assert "is finished" in manage("upgrade", "finish", "--ignore-sessions")


def test_upgrade_finish_and_reopen_are_idempotent(during_upgrade):
    with session(f"quorate {VERSION}"), session("psql"):
        for act in ("finish", "finish", "reopen", "reopen"):
            manage("upgrade", act)
            gauge = next(each for each in metrics.collect() if each.name == "quorate_upgrade_unfinished")
            assert gauge.samples[0].value == (act == "reopen")
    acts = current_rows().filter(act__startswith="upgrade.").values_list("act", flat=True)
    assert sorted(acts) == ["upgrade.finished", "upgrade.reopened"]


def open_gates():
    return [version for version in (*upgrades.ROLLBACK_TARGETS, VERSION) if upgrades.is_finished(version)]


def test_each_gate_waits_for_its_own_upgrade_and_for_earlier_ones(beside_0_3_0):
    assert open_gates() == ["0.3.0"]
    manage("upgrade", "finish", "--ignore-sessions")
    assert open_gates() == ["0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0"]
    manage("upgrade", "reopen")
    assert open_gates() == ["0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"]
    manage("upgrade", "reopen", "--back-to", "0.5.0")
    assert open_gates() == ["0.3.0", "0.4.0", "0.5.0"]
    manage("upgrade", "reopen", "--back-to", "0.4.0")
    assert open_gates() == ["0.3.0", "0.4.0"]
    # This is the query of release 0.4.0.
    assert not Upgrade.objects.filter(finished_at=None).exists()
    manage("upgrade", "reopen", "--back-to", "0.3.0")
    assert open_gates() == ["0.3.0"]
    ReleaseUpgrade.objects.all().delete()
    assert open_gates() == ["0.3.0"]


@pytest.mark.parametrize("table", [Upgrade, ReleaseUpgrade])
def test_the_upgrade_to_a_later_release_is_neither_read_nor_finished(during_upgrade, table):
    table.objects.create(version="0.10.0")
    assert f"{VERSION} is finished" in manage("upgrade", "finish", "--ignore-sessions")
    assert table.objects.get(version="0.10.0").finished_at is None


def test_every_release_since_rolling_upgrades_began_has_a_gate():
    assert ("0.1.0", "0.2.0", *upgrades.ROLLBACK_TARGETS) == tuple(
        each for each in RELEASES if each != VERSION
    )


@pytest.mark.core
def test_a_quiet_migration_and_the_workers_name_the_missing_last_step(during_upgrade, caplog, monkeypatch):
    # Django's own command would lock the settings of the database role, which parallel tests share.
    monkeypatch.setattr("django.core.management.commands.migrate.Command.handle", lambda *_, **__: None)
    assert "upgrade finish" in manage("migrate", "--verbosity", "0")
    tasks.prune_sessions_and_emails()
    manage("upgrade", "finish", "--ignore-sessions")
    tasks.prune_sessions_and_emails()
    assert caplog.text.count("upgrade finish") == 1
    assert manage("migrate", "--verbosity", "0") == ""


@pytest.mark.core
def test_the_setup_prints_a_holders_invitation_during_an_upgrade(beside_0_3_0):
    organisation, lines = services.create_organisation(actor=Actor.system("test"), name="Example"), []
    invite_holders(organisation, ["ben"], "https://example.com", lines.append)
    (code,) = re.findall(r"/account/recover#([\w-]+)$", "\n".join(lines), re.MULTILINE)
    assert recovery.check_code(code=code, address="127.0.0.1").user.username == "ben"
    assert "/#node=" in lines[-1]


def test_a_session_with_a_custom_application_name_blocks_finishing_the_upgrade(during_upgrade):
    connection.cursor().execute("SET LOCAL application_name = 'custody'")
    with session("custody"), pytest.raises(CommandError, match="another release"):
        manage("upgrade", "finish")


@pytest.mark.core
@pytest.mark.django_db
def test_a_migration_that_rewrites_does_not_begin_beside_an_old_process():
    MigrationRecorder(connection).migration_qs.filter(app="audit", name__gte="0004").delete()
    with session(""), pytest.raises(CommandError, match=r"Nothing was migrated.*audit\.0004"):
        manage("migrate")
    with pytest.raises(CommandError, match="not migrated"):
        manage("upgrade", "finish")


def test_the_migrations_since_the_oldest_rolling_release_only_add():
    later = sorted(key for key in TODAY.migrations() if not upgrades.needs_downtime(*key))
    nodes = MigrationLoader(None).graph.nodes
    assert later
    assert find_breaking([(key[0], each) for key in later for each in nodes[key].operations]) == []


@pytest.mark.parametrize(
    "operation",
    [
        migrations.AddField("transfer", "note", models.TextField(default="")),
        migrations.AddField("transfer", "note", models.TextField(null=True, unique=True)),
        migrations.AlterField("transfer", "nonce", models.TextField()),
        migrations.RemoveField("transfer", "nonce"),
        migrations.AddIndex("transfer", models.Index(fields=["nonce"], name="by_nonce")),
        migrations.AddConstraint("transfer", models.UniqueConstraint(fields=["nonce"], name="once")),
        migrations.CreateModel("Note", [("of", models.ForeignKey("webhooks.outboxevent", models.CASCADE))]),
        migrations.DeleteModel("Transfer"),
        migrations.RunSQL("UPDATE payments_transfer SET nonce = 0"),
        migrations.RunPython(print),
    ],
    ids=lambda operation: operation.describe(),
)
def test_the_migration_check_finds_operations_that_break_a_running_release(operation):
    assert find_breaking([("payments", operation)]) == [operation]
