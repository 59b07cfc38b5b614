"""The commands of a rolling upgrade, and the rule that migrations keep the previous release running."""

from contextlib import contextmanager
from io import StringIO

import psycopg
import pytest
from django.core.management import CommandError, call_command
from django.db import connection, migrations, models
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.recorder import MigrationRecorder

from foundation.audit.sequencer import current_rows
from foundation.runtime.retired_columns import DropRetiredColumn, RetireField
from product import PREVIOUS_VERSION, VERSION
from quorate.dashboard import tasks
from tests.campaigns.releases import RELEASES
from tests.installation import TODAY
from tests.tss.simulation import SimulatedCoordinator
from tests.vaults.additive_migrations import find_breaking
from vaults import metrics, upgrades
from vaults.errors import ServiceError
from vaults.models import AccessChange, Node, ReleaseUpgrade, Upgrade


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


def test_upgrade_finish_is_idempotent_and_final(during_upgrade):
    with session(f"quorate {VERSION}"), session("psql"):
        for act in ("status", "finish", "finish"):
            manage("upgrade", act)
            gauge = next(each for each in metrics.collect() if each.name == "quorate_upgrade_unfinished")
            assert gauge.samples[0].value == (act == "status")
    with pytest.raises(CommandError, match="invalid choice"):
        manage("upgrade", "reopen")
    assert current_rows().filter(act__startswith="upgrade.").count() == 1
    # The previous release records fewer kinds of withdrawn access.
    assert AccessChange.objects.get().entry.startswith("marker ")


def test_a_gate_closes_only_during_the_upgrade_to_its_own_release(during_upgrade):
    upgrades.require_finished(PREVIOUS_VERSION, "An older feature")
    with pytest.raises(ServiceError, match=r"A new feature is not possible .* upgrade finish"):
        upgrades.require_finished(VERSION, "A new feature")


@pytest.fixture
def skipped_migrations(monkeypatch):
    """Django's own command would lock the settings of the database role, which parallel tests share."""
    monkeypatch.setattr("django.core.management.commands.migrate.Command.handle", lambda *_, **__: None)


@pytest.mark.security
@pytest.mark.parametrize(("table", "version"), [(Upgrade, "0.4.0"), (ReleaseUpgrade, PREVIOUS_VERSION)])
def test_an_earlier_unfinished_upgrade_needs_a_stopped_coordinator_and_is_then_finished(
    during_upgrade, skipped_migrations, table, version
):
    table.objects.create(version=version)
    with session("quorate 0.6.0"), pytest.raises(CommandError, match="Nothing was migrated"):
        manage("migrate")
    assert not upgrades.is_finished(VERSION)
    for _ in range(2):
        assert manage("migrate", "--ignore-sessions") == ""
    assert (upgrades.is_finished(VERSION), upgrades.list_skipped()) == (True, [])
    assert AccessChange.objects.get().entry.startswith("marker ")


def test_migrate_names_the_nodes_that_must_be_upgraded(db, skipped_migrations):
    alice, *_ = SimulatedCoordinator.make().signers
    Node.objects.update(software=PREVIOUS_VERSION)
    Node.objects.filter(pk=alice.node_id).update(software="0.6.0")
    assert manage("migrate").endswith(f"{PREVIOUS_VERSION} or newer: {alice.name} (0.6.0).\n")


@pytest.mark.parametrize("table", [Upgrade, ReleaseUpgrade])
def test_the_upgrade_to_a_later_release_is_neither_read_nor_finished(during_upgrade, table):
    table.objects.create(version="0.10.0")
    assert f"{VERSION} is finished" in manage("upgrade", "finish", "--ignore-sessions")
    assert table.objects.get(version="0.10.0").finished_at is None


def test_the_previous_version_is_the_last_release_before_this_one():
    assert [each for each in RELEASES if each != VERSION][-1] == PREVIOUS_VERSION


@pytest.mark.core
def test_a_quiet_migration_and_the_workers_name_the_missing_last_step(
    during_upgrade, skipped_migrations, caplog
):
    assert "upgrade finish" in manage("migrate", "--verbosity", "0")
    tasks.prune_sessions_and_emails()
    manage("upgrade", "finish", "--ignore-sessions")
    tasks.prune_sessions_and_emails()
    assert caplog.text.count("upgrade finish") == 1
    assert manage("migrate", "--verbosity", "0") == ""


def test_a_session_with_a_custom_application_name_blocks_finishing_the_upgrade(during_upgrade):
    connection.cursor().execute("SET LOCAL application_name = 'custody'")
    with session("custody"), pytest.raises(CommandError, match="another release"):
        manage("upgrade", "finish")


@pytest.mark.core
@pytest.mark.django_db
def test_no_migration_begins_beside_a_release_before_the_previous_one():
    MigrationRecorder(connection).migration_qs.filter(app="payments", name__gte="0014").delete()
    with session("quorate 0.6.0"), pytest.raises(CommandError, match="Nothing was migrated"):
        manage("migrate")
    with pytest.raises(CommandError, match="not migrated"):
        manage("upgrade", "finish")


def test_the_migrations_since_the_previous_release_keep_it_running():
    nodes, later, released = MigrationLoader(None).graph.nodes, [], []
    for key in sorted(TODAY.migrations()):
        steps = released if upgrades.needs_downtime(*key) else later
        steps += [(key[0], each) for each in nodes[key].operations]
    assert later
    assert find_breaking(later, released) == []


def test_a_column_may_be_dropped_only_one_release_after_its_field_was_retired():
    retire = ("payments", RetireField("transfer", "note"))
    drop = DropRetiredColumn("transfer", "note", models.TextField())
    assert find_breaking([retire, ("payments", drop)]) == [drop]
    assert find_breaking([("payments", drop)], [retire]) == []
    assert find_breaking([("bitcoin", drop)], [retire]) == [drop]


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
