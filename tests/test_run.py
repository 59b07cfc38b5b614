"""What `bin/test`, its parts and its cached database promise to contributors."""

from unittest.mock import Mock

import pytest
import yaml
from grimp.exceptions import SourceSyntaxError

from product import ROOT
from tests import changed, run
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
        ("--quick -m slow", "own markers"),
        ("--changed tests/mpc", "selects the test files itself"),
        ("--changed --ignore=tests/mpc", "selects the test files itself"),
        ("--changed --base no-such-branch", "cannot compare"),
    ],
)
def test_an_option_that_would_be_ignored_is_refused(arguments, message, capsys):
    with pytest.raises(SystemExit, match="2"):
        run._parse(arguments.split())
    assert message in capsys.readouterr().err


def test_the_parts_together_run_each_check_and_each_test_file_of_the_whole_once(monkeypatch):
    def list_work(lanes):
        for stage in (stage for lane in lanes for stage in lane):
            if not stage.name.startswith("pytest"):
                yield tuple(stage.arguments)
                continue
            words = stage.arguments[2:]
            named = tuple(f"{each}/" for each in words if each.startswith("tests")) or "tests/"
            ignored = tuple(f"{each.partition('=')[2]}/" for each in words if each.startswith("--ignore="))
            for file in files:
                if file.startswith(named) and not file.startswith(ignored):
                    yield file, words[words.index("-m") + 1]

    monkeypatch.setattr(run, "Lane", lambda stages, quiet=False: stages)
    files = [str(path.relative_to(ROOT)) for path in (ROOT / "tests").rglob("test_*.py")]
    env = {"QUORATE_STATE": "state"}
    parts = sorted(list_work(lane for name in run.PARTS for lane in run._part(env, name)))
    assert parts == sorted(list_work(run._lanes(env, False, [])))
    assert {(file, run.EVERY_CHANGE) for file in files} < set(parts)


def test_a_quick_run_of_the_changes_leaves_out_the_live_tests(monkeypatch):
    files = ["tests/live/test_one.py", "tests/test_two.py"]
    monkeypatch.setattr(changed, "list_changes", lambda base: files)
    monkeypatch.setattr(changed, "Selector", lambda: Mock(select=list))
    assert run._parse(["--changed"])[1] == files
    assert run._parse(["--changed", "--quick"])[1] == files[1:]


@pytest.mark.parametrize(("files", "message"), [([], "Nothing has changed"), (["new.py"], "new.py, line 3")])
def test_a_run_of_the_changes_says_why_it_cannot_select_tests(files, message, monkeypatch, capsys):
    monkeypatch.setattr(changed, "list_changes", lambda base: files)
    monkeypatch.setattr(changed, "Selector", Mock(side_effect=SourceSyntaxError("new.py", 3, "def")))
    with pytest.raises(SystemExit, match="2"):
        run._parse(["--changed"])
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
