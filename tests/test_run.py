"""What `bin/test`, its parts and its cached database promise to contributors."""

from unittest.mock import Mock

import pytest
import yaml

from product import ROOT
from tests import run
from tests.conftest import LIFECYCLE, pytest_itemcollected
from tests.services.migrated_database import hash_migrations


def test_the_hosted_workflow_runs_every_part_and_the_stories():
    workflow = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_text())
    commands = workflow["jobs"]["tests"]["strategy"]["matrix"]["command"]
    assert commands == [*(f"bin/test --part {name}" for name in run.PARTS), "bin/campaign stories"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--base main", "needs --changed"),
        ("--part node --quick", "no other arguments"),
        ("--part checks -k name", "no other arguments"),
        ("--stories --quick", "no --quick"),
        ("--changed --base no-such-branch", "cannot compare"),
    ],
)
def test_an_option_that_would_be_ignored_is_refused(arguments, message, capsys):
    with pytest.raises(SystemExit, match="2"):
        run._parse(arguments.split())
    assert message in capsys.readouterr().err


def test_no_file_of_the_quick_run_has_been_renamed():
    assert [file for file in LIFECYCLE if not (ROOT / file).is_file()] == []


@pytest.mark.parametrize("marker", ["campaign", "long_story"])
def test_a_security_regression_test_cannot_leave_ci(marker):
    markers = {"security": True, marker: True}
    item = Mock(nodeid="tests/test_fix.py::test_it", fixturenames=(), get_closest_marker=markers.get)
    with pytest.raises(pytest.UsageError, match="CI must run it"):
        pytest_itemcollected(item)


@pytest.mark.parametrize(
    ("file", "is_outdated"),
    [
        ("app/migrations/0001_initial.py", True),
        ("group/app/migrations/0001_initial.py", True),
        ("app/fields.py", True),
        ("app/indexes.py", True),
        ("requirements/run.txt", True),
        ("app/views.py", False),
    ],
)
def test_the_migrated_database_is_kept_until_one_of_its_sources_changes(tmp_path, file, is_outdated):
    def write(name, text):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        return hash_migrations(tmp_path)

    before = write("app/migrations/0001_initial.py", "import app.fields\nfrom app import indexes\n")
    assert (write(file, "changed = True\n") != before) is is_outdated
