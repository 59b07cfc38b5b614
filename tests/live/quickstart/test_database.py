"""The demo creates its tables from the models. They must equal those that the migrations create."""

import re
import sqlite3
from contextlib import closing

import pytest

from quickstart.processes import run_python

_PREPARE = "import django, quickstart.site_setup as setup; django.setup(); setup.prepare_database()"


def describe_database(folder, *arguments):
    environment = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(folder)}
    run_python(environment, arguments, "The database was not created")
    with closing(sqlite3.connect(folder / "coordinator.sqlite3")) as database:
        objects = database.execute("SELECT type, name, sql FROM sqlite_master WHERE name NOT LIKE 'sqlite%'")
        return {
            name: (
                # Migrations append a column, while a model has it anywhere.
                sorted(filter(None, map(str.strip, re.split("[(),]", sql)))),
                kind == "table" and database.execute(f'SELECT count(*) FROM "{name}"').fetchone(),  # noqa: S608
            )
            for kind, name, sql in objects.fetchall()
        }


@pytest.mark.story
@pytest.mark.timeout(600)
def test_the_demos_database_has_the_tables_indexes_and_rows_of_a_migrated_one(tmp_path):
    migrated = describe_database(tmp_path / "migrated", "manage.py", "migrate")
    assert "tss_tssrequest" in migrated
    assert describe_database(tmp_path / "created", "-c", _PREPARE) == migrated
