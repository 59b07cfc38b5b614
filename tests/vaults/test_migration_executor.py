"""Quorate's `migrate` creates the same database as Django's, with less work, and finishes after a crash."""

import json
import os
import re
import signal
import sqlite3
import subprocess
import sys
from contextlib import ExitStack, closing
from unittest.mock import Mock

import pytest
from django.core.management.commands import migrate
from django.db import connection, migrations, models, transaction
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.state import ModelState, ProjectState
from django.db.utils import ConnectionHandler

from quickstart.processes import ROOT
from tests.campaigns.releases import unpack
from tests.services.databases import temporary_database
from tests.services.migrated_database import run_client
from vaults.migration_executor import FastExecutor, fast_migrations

_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?")


class Database:
    """An empty SQLite or Postgres database, which other processes migrate."""

    def __init__(self, folder, url):
        self.folder, self.url = folder, url

    def migrate(self, way, status=0):
        settings = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(self.folder)}
        if self.url:
            settings = {"DJANGO_SETTINGS_MODULE": "config.settings.test", "DATABASE_URL": self.url}
        # Django writes a set into the SQL of an index on SQLite, so the order depends on this seed.
        settings["PYTHONHASHSEED"] = "0"
        command = (sys.executable, "-m", "tests.vaults.migration_run", way)
        done = subprocess.run(
            command, cwd=ROOT, env=os.environ | settings, capture_output=True, text=True, check=False
        )
        assert done.returncode == status, done.stderr
        return json.loads(_TIME.sub("TIME", done.stdout.rpartition("\n")[2]) or "[]")

    def dump(self):
        """Return the lines of a dump with the whole schema and all rows, but without times."""
        if self.url:
            text = run_client("pg_dump", self.url).decode()
        else:
            with closing(sqlite3.connect(self.folder / "coordinator.sqlite3")) as database:
                text = "\n".join(database.iterdump())
        # pg_dump encloses its output in two lines with a random key.
        return [
            line for line in _TIME.sub("TIME", text).splitlines() if not re.match(r"\\(un)?restrict", line)
        ]


@pytest.fixture(params=["sqlite", "postgres"])
def databases(request, tmp_path):
    with ExitStack() as stack:
        yield [
            Database(
                tmp_path / name, request.param == "postgres" and stack.enter_context(temporary_database())
            )
            for name in ("expected", "actual")
        ]


@pytest.mark.released
def test_an_upgrade_has_the_statements_the_schema_and_the_rows_of_djangos_migrate(tmp_path):
    for name in ("expected", "actual"):
        unpack(ROOT / "tests/live/released/0.7.0.tar.xz", tmp_path / name)
    compare(*(Database(tmp_path / name / "site", "") for name in ("expected", "actual")))


@pytest.mark.story
def test_a_new_database_has_the_statements_the_schema_and_the_rows_of_djangos_migrate(databases):
    compare(*databases)


def compare(expected, actual):
    statements = expected.migrate("django")
    assert any("tss_" in statement for statement in statements)
    assert actual.migrate("quorate") == statements
    assert actual.dump() == expected.dump()


@pytest.mark.story
def test_migrate_finishes_after_it_was_killed_and_after_each_migration_has_failed_once(databases):
    expected, actual = databases
    expected.migrate("quorate")
    actual.migrate("killed", status=-signal.SIGKILL)
    actual.migrate("failing")
    assert actual.dump() == expected.dump()


def create(name, *fields, **options):
    return migrations.CreateModel(name, [*fields], **options)


def key():
    return "code", models.CharField(primary_key=True, max_length=5)


def refer_to(name, kind=models.ForeignKey, **options):
    return name.lower(), kind(f"shop.{name}", models.CASCADE, **options)


def migrate_on(database, operations, *, atomic=True):
    migration = migrations.Migration("0001_initial", "shop")
    migration.operations, migration.atomic = operations, atomic
    executor = FastExecutor(database)
    executor.loader.graph = type(executor.loader.graph)()
    executor.loader.graph.add_node(("shop", migration.name), migration)
    executor.loader.replacements = {}
    executor.migrate([], [(migration, False)], ProjectState())


def apply(operations):
    """Apply the operations as one migration, and return the columns of the tables that they create."""
    migrate_on(connection, operations)
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT table_name || '.' || column_name, character_maximum_length"
            " FROM information_schema.columns WHERE table_name LIKE 'shop%'"
        )
        return dict(cursor.fetchall())


@pytest.mark.django_db
def test_an_operation_builds_only_its_model_and_the_models_that_it_refers_to(monkeypatch):
    built, render = [], ModelState.render
    monkeypatch.setattr(
        ModelState, "render", lambda self, apps: built.append(self.name) or render(self, apps)
    )
    apply([create("A", key()), create("B", key(), refer_to("A")), create("C", key(), refer_to("A"))])
    assert built == ["A", "B", "A", "C", "A"]


@pytest.mark.django_db
def test_a_longer_key_also_widens_the_columns_that_refer_to_it():
    columns = apply(
        [
            create("A", key()),
            create("B", key(), refer_to("A")),
            migrations.AlterField("A", "code", models.CharField(primary_key=True, max_length=9)),
        ],
    )
    assert columns["shop_b.a_id"] == 9


@pytest.mark.django_db
def test_a_model_can_inherit_from_another_and_refer_to_a_field_that_is_not_unique_by_itself():
    link = refer_to("A", models.OneToOneField, parent_link=True, primary_key=True)
    name = "name", models.CharField(max_length=7)
    only_once = models.UniqueConstraint(fields=["name"], name="shop_name_once")
    columns = apply(
        [
            create("A", key(), name),
            create("B", link, bases=("shop.a",)),
            migrations.AddConstraint("A", only_once),
            create("C", key(), refer_to("A", to_field="name"), refer_to("B")),
        ],
    )
    assert (columns["shop_c.a_id"], columns["shop_c.b_id"]) == (7, 5)


@pytest.mark.django_db
def test_a_model_can_refer_to_an_ordered_model():
    ordered = create("B", key(), refer_to("A"), options={"order_with_respect_to": "a"})
    assert apply([create("A", key()), ordered, create("C", key(), refer_to("B"))])["shop_c.b_id"] == 5


@pytest.mark.django_db
def test_a_column_that_a_nested_operation_adds_is_the_last_on_sqlite():
    added = migrations.AddField("A", "count", models.IntegerField(default=1))
    settings = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
    with closing(ConnectionHandler(settings)["default"]) as database:
        migrate_on(database, [create("A", key()), migrations.SeparateDatabaseAndState([added], [added])])
        assert [row[1] for row in database.connection.execute("PRAGMA table_info(shop_a)")] == [
            "code",
            "count",
        ]


@pytest.mark.django_db
@pytest.mark.parametrize("atomic", [True, False])
def test_a_migration_that_is_not_recorded_leaves_nothing_behind_on_sqlite(monkeypatch, atomic):
    settings = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
    with closing(ConnectionHandler(settings)["default"]) as database:
        monkeypatch.setattr(transaction, "get_connection", lambda using=None: database)
        monkeypatch.setattr(FastExecutor, "record_migration", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            migrate_on(database, [create("A", key())], atomic=atomic)
        assert database.introspection.table_names() == ["django_migrations"]


def test_djangos_command_gets_its_own_executor_back():
    with pytest.raises(KeyError), fast_migrations():
        raise KeyError(migrate.MigrationExecutor)
    assert migrate.MigrationExecutor is MigrationExecutor
