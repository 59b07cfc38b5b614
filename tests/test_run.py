"""What `bin/test`, its parts, CI and the cached database promise to contributors."""

import os
import subprocess
import sys
from collections import Counter
from unittest.mock import Mock

import pytest
import yaml
from grimp.exceptions import SourceSyntaxError

from product import ROOT
from tests import changed, run, selections
from tests.durations import Durations
from tests.lanes import StageResult
from tests.run_plugin import Result, read_results
from tests.services.migrated_database import hash_migrations

CHECKS = ["ruff check", "ruff format", "import rules", "migrations", "mkdocs"]


@pytest.fixture
def stages_of(tmp_path_factory, monkeypatch):
    """Return a function that gives the stages of `bin/test` with certain arguments, by name."""
    monkeypatch.setattr(run, "Lane", lambda stages, quiet=False: stages)

    def list_stages(arguments):
        options = run._parse(arguments.split())
        env = os.environ | {"QUORATE_STATE": str(tmp_path_factory.mktemp("state"))}
        lanes = run._lanes(options, run._select(options, Durations.load()), env)
        return {stage.name: stage for lane in lanes for stage in lane}

    return list_stages


@pytest.fixture
def collect(stages_of):
    """Return a function that counts the tests which pytest collects for some runs of `bin/test`."""

    def count_tests(*runs):
        tests = Counter()
        for name, stage in (each for arguments in runs for each in stages_of(arguments).items()):
            if name.startswith("pytest"):
                tests.update((name, test) for test in list_tests(stage.arguments, stage.environment))
        return tests

    return count_tests


def list_tests(arguments, environment):
    command = [sys.executable, *arguments, "--collect-only", "--quiet", "--numprocesses=0"]
    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode in (0, 5), done.stdout + done.stderr
    return [line for line in done.stdout.splitlines() if line.startswith("tests/") and "::" in line]


@pytest.mark.story
@pytest.mark.timeout(1800)
def test_the_parts_together_are_exactly_the_tests_that_are_not_campaigns(collect):
    whole = collect("--all")
    assert collect("--part 1,3/3", "--all --part 2/3") == whole
    unlimited = list_tests(["-m", "pytest", "-m", "not campaign"], os.environ)
    assert sorted(test for stage, test in whole if stage == "pytest") == sorted(unlimited)
    assert len(whole) > len(unlimited) > 10_000
    # With enough time, the three commands of CI also run every test once.
    assert collect("", "--required", "--fill 1000000") == whole


@pytest.mark.parametrize(
    ("whole", "pieces"),
    [
        ("", ["--part node", "--part coordinator", "--part live"]),
        ("--quick", ["--part node", "--part coordinator"]),
        ("--all", ["--stories", "--long-stories"]),
        ("--all", [f"--part {number}/8" for number in range(1, 9)]),
    ],
)
def test_the_pieces_of_a_run_have_each_of_its_files_once(whole, pieces):
    def list_files(arguments):
        return run._select(run._parse(arguments.split()), Durations.load()).files

    assert sorted(file for each in pieces for file in list_files(each)) == list_files(whole) != []


@pytest.mark.core
@pytest.mark.parametrize(
    ("arguments", "checks"),
    [
        ("", CHECKS),
        *((each, [*CHECKS, "mypy"]) for each in ("--all", "--part checks")),
        ("--required", ["mypy"]),
        *((each, []) for each in ("--part 1/8", "--part node", "--stories")),
    ],
)
def test_each_run_has_its_checks(stages_of, arguments, checks):
    assert [name for name in stages_of(arguments) if not name.startswith(("pytest", "environ"))] == checks


@pytest.mark.parametrize("command", ["", "--all", "--stories", "--long-stories"])
def test_only_a_pytest_argument_that_selects_tests_changes_the_selection(command, stages_of):
    def select(arguments):
        return run._select(run._parse(f"{command} {arguments}".split()), Durations.load())

    assert select("-x -v --tb long") == select("")
    for arguments in ("-k name", "tests/mpc", "./tests/test_run.py::test_it", "--lf"):
        assert select(arguments).markers == ("not campaign" if command else "not campaign and not story")
    if command:
        assert stages_of(f"{command} -k name")["pytest, embedded settings"].arguments[-2:] == ["-k", "name"]


def test_a_run_that_broke_off_keeps_the_durations_of_the_files_that_it_did_not_reach():
    recorded = Durations(["a.py", "b.py"], {name: {"other": [1, 50]} for name in ("a.py", "b.py")})
    recorded.save = Mock()
    tests = [Result("a.py", "other", "failed", 0), Result("b.py", "embedded", "passed", 1)]
    run._record(recorded, selections.everything(recorded.files), tests, is_complete=False)
    assert (recorded.seconds(["a.py"]), recorded.seconds(["b.py"])) == (0, 50)


def test_the_hosted_workflow_runs_the_checks_and_every_part():
    job = yaml.safe_load((ROOT / ".github/workflows/tests.yml").read_text())["jobs"]["tests"]
    checks, *parts = job["strategy"]["matrix"]["part"]
    assert (checks, parts) == ("checks", [f"{number + 1}/{len(parts)}" for number in range(len(parts))])
    assert job["steps"][-1] == {"run": "bin/test --part ${{ matrix.part }}"}


@pytest.mark.parametrize(("failing", "status"), [("none", 0), ("", 1), ("--required", 1), ("--fill", 1)])
def test_ci_runs_all_three_commands_and_fails_if_one_fails(tmp_path, failing, status):
    for name, text in {
        ".ci/run": (ROOT / ".ci/run").read_text(),
        "bin/test": f'#!/bin/sh\necho "run:$1"\n[ "$1" != "{failing}" ]\n',
    }.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([tmp_path / ".ci/run"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout.split()[:3]) == (status, ["run:", "run:--required", "run:--fill"])


def test_ci_prints_the_command_that_repeats_its_parts(capsys):
    filled = run._select(run._parse(["--fill", "1200"]), Durations.load())
    command = capsys.readouterr().out.partition(": bin/test ")[2]
    assert run._select(run._parse(command.split()), Durations.load()).files == filled.files != []


def test_ci_passes_if_no_time_is_left_to_fill(capsys):
    assert run.main(["--fill", "-20"]) == 0
    assert "no further part" in capsys.readouterr().out


@pytest.mark.core
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--base main", "needs --changed"),
        ("--part node --quick", "no other arguments"),
        ("--part node --all", "no other arguments"),
        ("--part checks -k name", "no other arguments"),
        ("--required --fill 60", "no other arguments"),
        *((f"--part={each}", "names no part") for each in ("0/8", "9/8", "3", "1/0", "nodes", "")),
        ("--record-durations -k name", "needs a whole run"),
        ("--record-durations --required", "needs a whole run"),
        ("--stories --quick", "no --quick"),
        ("--all --quick", "no --quick"),
        ("--quick -m story", "own markers"),
        ("--all -m story", "own markers"),
        ("--changed tests/mpc", "selects the test files itself"),
        ("--changed --ignore=tests/mpc", "selects the test files itself"),
        ("--changed --base no-such-branch", "cannot compare"),
    ],
)
def test_an_option_that_would_be_ignored_is_refused(arguments, message, capsys):
    with pytest.raises(SystemExit, match="2"):
        run._parse(arguments.split())
    assert message in capsys.readouterr().err


def test_a_quick_run_of_the_changes_leaves_out_the_live_tests(monkeypatch):
    files = ["tests/live/test_one.py", "tests/test_two.py"]
    monkeypatch.setattr(changed, "list_changes", lambda base: files)
    monkeypatch.setattr(changed, "Selector", lambda: Mock(select=list))
    assert run._parse(["--changed"]).chosen == files
    assert run._parse(["--changed", "--quick"]).chosen == files[1:]


@pytest.mark.parametrize(("files", "message"), [([], "Nothing has changed"), (["new.py"], "new.py, line 3")])
def test_a_run_of_the_changes_says_why_it_cannot_select_tests(files, message, monkeypatch, capsys):
    monkeypatch.setattr(changed, "list_changes", lambda base: files)
    monkeypatch.setattr(changed, "Selector", Mock(side_effect=SourceSyntaxError("new.py", 3, "def")))
    with pytest.raises(SystemExit, match="2"):
        run._parse(["--changed"])
    assert message in capsys.readouterr().err


def run_example(folder, text, *options):
    (folder / "test_example.py").write_text(f"import pytest\n{text}")
    command = [sys.executable, "-m", "pytest", "-p", "tests.run_plugin", *options]
    variables = {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(ROOT)}
    return subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("marker", ["core", "security", "released"])
def test_a_test_that_ci_must_run_cannot_be_hidden_from_it(tmp_path, marker):
    campaign = run_example(tmp_path, f"@pytest.mark.campaign\n@pytest.mark.{marker}\ndef test_it(): pass")
    assert (campaign.returncode, "CI must run it" in campaign.stderr) == (4, True)
    unnamed = run_example(tmp_path, f"from pytest import mark\n@mark.{marker}\ndef test_it(): pass")
    assert (unnamed.returncode, "in its own file" in unnamed.stderr) == (4, True)


EXAMPLE = """
@pytest.fixture
def broken_teardown():
    yield
    raise ValueError

@pytest.mark.KIND
@pytest.mark.SECURITY
def test_core(): pass

@pytest.mark.SECURITY
def test_required(broken_teardown): pass

def test_other(): pytest.skip()
""".replace("KIND", "core").replace("SECURITY", "security")


@pytest.mark.parametrize("workers", [0, 1])
def test_the_result_of_each_test_in_the_listed_files_is_logged(tmp_path, workers):
    (tmp_path / "test_unlisted.py").write_text("def test_it(): pass")
    (tmp_path / "files").write_text("test_example.py")
    options = ("--only-files=files", "--results=log", "-p", "xdist.plugin", f"--numprocesses={workers}")
    run_example(tmp_path, EXAMPLE, *options)
    assert [each[:3] for each in read_results(tmp_path / "log")] == [
        ("test_example.py", *each)
        for each in (("core", "passed"), ("required", "failed"), ("other", "skipped"))
    ]


def test_the_summary_counts_the_tests_and_a_warning_fails_nothing(capsys):
    tests = [Result("test_it.py", "core", outcome, 1) for outcome in ("passed", "passed", "skipped")]
    assert run._report("bin/test", {"pytest": StageResult(True, 9999)}, tests, ["Warning: slow"], 9999) == 0
    assert "\n2 passed, 0 failed, 1 skipped\nWarning: slow\n" in capsys.readouterr().out
    assert run._report("bin/test", {"pytest": StageResult(False, 1)}, tests, [], 1) == 1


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
