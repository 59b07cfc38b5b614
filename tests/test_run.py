"""What `bin/test`, plain pytest, the other scripts and the cached database promise to contributors."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bin import _debian
from bin._campaign import INSTALL_VARIABLE
from product import ROOT
from tests import run
from tests.services import ServiceError, programs
from tests.services.migrated_database import hash_migrations

SCRIPTS = sorted(each.name for each in (ROOT / "bin").iterdir() if not each.name.startswith("_"))
EXAMPLES = {
    "test_mixed.py": """
from pytest import mark
def test_short(): pass
@mark.story
def test_story(): pass
@mark.campaign
def test_search(): pass
""",
    "slow/test_slow.py": """from pytest import mark
@mark.story
def test_tale(): pass
@mark.campaign
def test_hours(): pass
""",
    "test_long.py": "@pytest.mark.campaign\ndef test_alone(): pass",
}


def list_runs(arguments, folder):
    """Return the names of the checks, and the arguments of each run of pytest."""
    rest = [each for each in arguments.split() if each != "--all"]
    checks, tests = run.list_stages(rest, folder, is_all="--all" in arguments)
    return [each.name for each in checks], [each.command for each in tests]


@pytest.mark.core
def test_all_adds_the_type_check_every_ordinary_test_and_the_run_on_sqlite(tmp_path):
    checks, (core,) = list_runs("-x", tmp_path)
    assert ({"core", "tests/test_run.py", "-x"} <= set(core), "mypy" in checks) == (True, False)
    checks, (everything, on_sqlite) = list_runs("--all -x", tmp_path)
    assert (everything[-1], "-m" in everything[3:], "mypy" in checks) == ("-x", False, True)
    assert "tests/foundation/db/test_compiled_queries.py" in on_sqlite


@pytest.mark.parametrize("arguments", ["tests/mpc", "-k name", "--all -m story"])
def test_an_argument_that_selects_tests_replaces_the_selection(arguments, tmp_path):
    _, (command,) = list_runs(arguments, tmp_path)
    assert command[4:] == arguments.removeprefix("--all").split()


@pytest.mark.parametrize(("status", "expected"), [(0, 0), (3, 1)])
def test_every_stage_runs_and_one_failure_fails_the_command(monkeypatch, capfd, status, expected):
    check, tests = (run.Stage(name, ["python", "-c", name]) for name in (f"exit({status})", "print(6 * 7)"))
    monkeypatch.setattr(run, "list_stages", lambda *arguments, is_all: ([check], [tests]))
    monkeypatch.setattr(run._bootstrap, "main", lambda names: 0)
    monkeypatch.setenv(INSTALL_VARIABLE, "no")
    assert run.main([]) == expected
    assert "\n42\n" in capfd.readouterr().out


def run_examples(folder, files, *arguments):
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(f"import pytest\n{text}")
    command = [sys.executable, "-m", "pytest", "-p", "tests.selection", "-rp", *arguments]
    variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", "short"),
        (".", "short"),
        ("test_mixed.py", "short story"),
        ("test_mixed.py::test_search", "search"),
        ("test_long.py", "alone"),
        ("slow", "tale"),
        ("slow/test_slow.py", "tale"),
        ("-k test_story", "story"),
        ("-m campaign", "hours alone search"),
        ("--with-campaigns", "tale hours alone short story search"),
    ],
)
def test_a_long_test_runs_only_if_it_is_asked_for(tmp_path, arguments, expected):
    lines = run_examples(tmp_path, EXAMPLES, *arguments.split()).stdout.splitlines()
    assert [each.partition("::test_")[2] for each in lines if each.startswith("PASSED")] == expected.split()


@pytest.mark.parametrize("marker", ["core", "security", "released"])
@pytest.mark.parametrize("kind", ["story", "campaign"])
def test_a_test_that_ci_must_run_cannot_be_hidden_from_it(tmp_path, kind, marker):
    done = run_examples(
        tmp_path, {"test_it.py": f"@pytest.mark.{kind}\n@pytest.mark.{marker}\ndef test_it(): 0"}
    )
    assert (done.returncode, "cannot belong to a campaign" in done.stderr) == (4, True)


def test_a_core_test_cannot_be_hidden_from_the_search_for_its_marker(tmp_path):
    done = run_examples(tmp_path, {"test_it.py": "from pytest import mark\n@mark.core\ndef test_it(): 0"})
    assert (done.returncode, "in its own file" in done.stderr) == (4, True)


def test_the_tests_of_a_pure_library_start_no_server(tmp_path):
    for name in ("postgres", "redis-server"):
        (tmp_path / name).write_text("#!/bin/sh\nexit 1\n")
        (tmp_path / name).chmod(0o755)
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    command = [sys.executable, "-m", "pytest", "-q", "tests/mpc/test_base58.py"]
    done = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_a_test_installs_a_missing_program_only_in_a_campaign(monkeypatch):
    installed = []
    monkeypatch.setattr(_debian, "is_available", lambda: True)
    for name in ("install", "unpack"):
        monkeypatch.setattr(_debian, name, lambda packages, *folder: installed.extend(packages))
    monkeypatch.setenv(INSTALL_VARIABLE, "no")
    with pytest.raises(ServiceError, match=r"lacks no-such-program.*bin/test --all"):
        programs.provide("no-such-program")
    monkeypatch.setenv(INSTALL_VARIABLE, "yes")
    programs.install("sh", "no-such-program")
    assert installed == ["no-such-program"]


@pytest.fixture(scope="module")
def fresh_clone(tmp_path_factory):
    folder = tmp_path_factory.mktemp("clone")
    for name in ("bin", "quickstart", "requirements", "signers/platforms"):
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    (folder / "tests/campaigns").mkdir(parents=True)
    for name in (
        "product.py",
        "manage.py",
        "tests/run.py",
        "tests/vectors.toml",
        "tests/campaigns/campaigns.toml",
    ):
        shutil.copy(ROOT / name, folder / name)
    return folder


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_prints_its_help_without_installing_anything(fresh_clone, script):
    # Only the standard library is available, as on a fresh machine.
    path = f"{Path(sys.executable).resolve().parent}:/usr/bin:/bin"
    command = [fresh_clone / "bin" / script, "--help"]
    done = subprocess.run(command, env={"PATH": path}, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr, len(done.stdout) > 60) == (0, "", True)
    assert [*fresh_clone.glob(".venv*"), *fresh_clone.glob(".cache")] == []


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
