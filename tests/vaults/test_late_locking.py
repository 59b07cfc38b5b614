"""A migration holds no lock while Django prepares its operations, and still applies them in their order."""

import pytest
from django.core.management import call_command
from django.core.management.commands import migrate
from django.db import connection

FIRST = "ALTER TABLE first ADD COLUMN note text DEFAULT %s"


@pytest.fixture
def run_migration(db, monkeypatch):
    """Return a function that lets `manage.py migrate` run a function as its only migration."""
    with connection.cursor() as cursor:
        cursor.execute("CREATE TABLE first AS SELECT 1 AS id")

    def run(operations, *, atomic=True):
        def handle(*_, **__):
            with connection.schema_editor(atomic=atomic) as editor:
                operations(editor)

        monkeypatch.setattr(migrate.Command, "handle", handle)
        call_command("migrate", verbosity=0)

    return run


def row_on_server():
    """Return the table's row without going through Django, which would send the queued statements."""
    return connection.connection.execute("SELECT * FROM first").fetchone()


@pytest.mark.parametrize(("atomic", "meanwhile"), [(True, (1,)), (False, (1, "100%"))])
def test_only_an_atomic_migration_changes_its_tables_at_its_end(run_migration, atomic, meanwhile):
    def operations(editor):
        editor.execute(FIRST, ["100%"])
        editor.deferred_sql.append("UPDATE first SET note = note || '!'")
        assert row_on_server() == meanwhile

    run_migration(operations, atomic=atomic)
    assert row_on_server() == (1, "100%!")


def test_a_query_of_a_migration_sees_the_changes_before_it(run_migration):
    def operations(editor):
        editor.execute(FIRST, ["100%"])
        with connection.cursor() as cursor:
            cursor.execute("UPDATE first SET note = note || %s", ["!"])

    run_migration(operations)
    assert row_on_server() == (1, "100%!")


def test_the_queued_changes_of_a_failed_migration_are_dropped(run_migration):
    def operations(editor):
        editor.execute(FIRST, ["100%"])
        raise ValueError("a later operation")

    with pytest.raises(ValueError, match="a later operation"):
        run_migration(operations)
    assert row_on_server() == (1,)
