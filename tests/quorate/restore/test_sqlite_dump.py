"""`restored load` on the embedded settings, with real processes."""

import json
import shutil
import sqlite3
from contextlib import closing

import pytest

from tests.installation import TODAY
from tests.quorate.restore.dumps import KILLED_LOAD

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


def test_a_load_replaces_the_file_only_when_it_has_succeeded(tmp_path):
    env = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded", "QUORATE_STATE": str(tmp_path / "site")}
    current, backup = tmp_path / "site" / "coordinator.sqlite3", tmp_path / "backup"

    def manage(*arguments):
        return TODAY.run("manage.py", *map(str, arguments), environment=env)

    def read_names(database):
        return [name for (name,) in database.execute("SELECT name FROM vaults_organisation ORDER BY 1")]

    manage("migrate")
    manage("create_organisation", "--name", "Before", "--admin-username", "ann")
    key = json.loads(manage("create_api_key", "--name", "leaked"))["api_public_key"]
    manage("restored", "access")
    shutil.copy(current, backup)
    manage("access", "revoke-key", "--public-key", key)
    manage("create_organisation", "--name", "After", "--admin-username", "bob")
    with pytest.raises(AssertionError, match="cannot be loaded"):
        manage("restored", "load", __file__)
    with pytest.raises(AssertionError):
        TODAY.run("-c", KILLED_LOAD, "quorate.restore.progress.ask_nodes", str(backup), environment=env)
    assert current.with_suffix(".sqlite3.restoring").exists()
    with closing(sqlite3.connect(current)) as database:
        assert read_names(database) == ["After", "Before"]
        with pytest.raises(AssertionError, match="Stop the coordinator"):
            manage("restored", "load", backup)
    assert json.loads(manage("restored", "load", backup))["withdrawn_again"] == ["api_key: leaked"]
    with closing(sqlite3.connect(current)) as database:
        assert read_names(database) == ["Before"]
