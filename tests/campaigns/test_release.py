"""`bin/campaign release-tests` resumes, and never counts a result for code that did not produce it."""

import fcntl
import os
import re
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from bin._campaign import CAMPAIGNS
from product import ROOT
from tests.campaigns import release, size
from tests.campaigns.release import LEFT_OUT, SHORT_BUDGET_MINUTES, SHORT_STEPS, STEPS, Step, main

COMMIT = "git commit --allow-empty -m Change"


class Checkout:
    """A repository with the steps a, b and c. Each records its run, and then runs var/NAME if that exists."""

    def __init__(self, root):
        self.root = root
        (root / "step").write_text("printf $1 >> var/ran; [ ! -e var/$1 ] || . var/$1")
        self.shell("git init; git config user.name Test; git config user.email test@example.com")
        self.shell(f"mkdir var; echo var > .gitignore; git add .; {COMMIT}")

    def shell(self, script):
        subprocess.run(["sh", "-ec", script], cwd=self.root, check=True, capture_output=True)

    def run(self, *arguments):
        (self.root / "var/ran").write_text("")
        steps = [Step("sh step a"), Step("sh step b"), Step("sh step c")]
        # The short steps have the same titles as the full steps.
        short_steps = [replace(steps[0], arguments="'x y'", variables={"SIZE": "5"}, minutes=3), *steps[1:]]
        code = main([*arguments], steps, self.root, short_steps)
        return code, (self.root / "var/ran").read_text()


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    monkeypatch.setattr(release, "_REQUIRED_FILES", ())
    for name in filter(release._OVERRIDES.fullmatch, list(os.environ)):
        monkeypatch.delenv(name)
    return Checkout(tmp_path)


def test_only_the_steps_that_have_not_passed_are_repeated(checkout, capsys):
    assert checkout.run("--list") == (1, "")
    checkout.shell("echo 'exit 3' > var/b")
    assert checkout.run() == (1, "abc")
    assert re.search("FAILED +sh step b", capsys.readouterr().out)
    checkout.shell("rm var/b")
    assert checkout.run() == (0, "b")
    assert checkout.run() == (0, "")


def test_a_new_commit_repeats_everything_unless_older_results_are_accepted(checkout):
    checkout.run()
    checkout.shell(COMMIT)
    assert checkout.run("--list") == (1, "")
    assert checkout.run("--since", "HEAD~") == (0, "")
    checkout.shell("echo 'exit 1' > var/b")
    assert checkout.run() == (1, "abc")
    assert checkout.run("--since", "HEAD~") == (1, "b")
    checkout.shell("git tag later; git checkout HEAD~")
    assert checkout.run("--since", "later") == checkout.run("--since", "unknown") == (2, "")


def test_a_result_from_a_merged_branch_without_the_named_commit_is_not_accepted(checkout):
    checkout.shell(f"git branch other; {COMMIT} -m Fix; git tag fix; git checkout other; {COMMIT}")
    checkout.run()
    checkout.shell("git merge --no-edit fix")
    assert checkout.run("--since", "fix") == (0, "abc")


def test_uncommitted_changes_are_refused(checkout):
    checkout.shell("git config status.showUntrackedFiles no; touch new.py")
    assert checkout.run() == (2, "")


def test_the_results_of_the_mutation_campaign_are_not_a_change(checkout):
    checkout.shell("mkdir -p tests/campaigns; touch tests/campaigns/settled.json")
    assert checkout.run() == (0, "abc")


def test_ctrl_c_stops_the_step_and_the_next_run_resumes_there(checkout, monkeypatch):
    def wait(process, timeout=None):
        if process.args[-1] == "b" and not interrupted:
            interrupted.append(process)
            raise KeyboardInterrupt
        return real_wait(process, timeout)

    interrupted, real_wait = [], subprocess.Popen.wait
    monkeypatch.setattr(subprocess.Popen, "wait", wait)
    checkout.shell("echo 'exec sleep 20' > var/b")
    # In a background job, the step would inherit that SIGINT is ignored.
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        assert checkout.run()[0] == 130
    finally:
        signal.signal(signal.SIGINT, previous)
    assert interrupted[0].returncode == -signal.SIGINT
    checkout.shell("rm var/b")
    assert checkout.run() == (0, "bc")


def test_a_run_that_would_shrink_or_skip_tests_is_refused(checkout, monkeypatch, capsys):
    monkeypatch.setattr(release, "_REQUIRED_FILES", ["vectors/missing.json"])
    assert checkout.run() == (2, "")
    assert "bin/fetch-vectors" in capsys.readouterr().err
    monkeypatch.setenv("QUORATE_RESTORE_SEEDS", "4")
    assert checkout.run() == (2, "")
    assert "unset QUORATE_RESTORE_SEEDS" in capsys.readouterr().err


def test_a_second_run_at_the_same_time_takes_the_other_steps(checkout):
    checkout.shell("mkdir var/release-tests")
    with (checkout.root / "var/release-tests/sh-step-b.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert checkout.run() == (1, "ac")
    assert checkout.run() == (0, "b")


def test_named_steps_run_in_their_order_but_only_all_steps_are_a_success(checkout):
    assert checkout.run("c", "unknown") == (2, "")
    assert checkout.run("c", "a") == (1, "ca")
    assert checkout.run("a", "b") == (0, "b")


@pytest.mark.parametrize("change", ["touch new.py", COMMIT])
def test_a_step_during_which_the_code_changed_is_repeated(checkout, change):
    checkout.shell(f"git tag tested; echo '{change}' > var/b")
    assert checkout.run() == (2, "ab")
    checkout.shell("rm -f var/b new.py; git checkout tested")
    assert checkout.run() == (0, "bc")


def test_a_step_runs_once_although_it_is_named_twice(checkout):
    checkout.shell("echo 'exit 1' > var/a")
    assert checkout.run("a", "a") == (1, "a")


def test_the_full_check_runs_all_tests_and_then_the_stories():
    assert [step.command for step in STEPS[1:3]] == ["bin/test --all", "bin/campaign stories"]


def test_a_short_run_resumes_and_never_counts_as_a_full_run(checkout):
    checkout.shell("echo 'exit 3' > var/b")
    assert checkout.run("--short") == (1, "abc")
    checkout.shell("rm var/b")
    assert checkout.run("--short") == (0, "b")
    assert checkout.run("--list") == (1, "")
    assert checkout.run() == (0, "abc")


def test_only_a_short_step_gets_its_arguments_and_variables(checkout):
    (checkout.root / "var/a").write_text('printf "(%s,%s)" "$2" "$SIZE" >> var/ran')
    assert checkout.run("--short") == (0, "a(x y,5)bc")
    assert checkout.run() == (0, "a(,)bc")


def test_a_short_run_says_what_it_leaves_out_and_why(checkout, capsys):
    reason = LEFT_OUT["booted-machine"]
    assert checkout.run("--short", "--list") == (1, "")
    printed = capsys.readouterr().out
    assert re.search(f"left out +bin/campaign booted-machine: {reason}", printed)
    assert "0 of 3 short steps have passed.\nThe other steps take about 3 min" in printed
    assert checkout.run("a", "--short", "booted-machine") == (2, "")
    assert reason in capsys.readouterr().err
    checkout.run("--list")
    assert "left out" not in capsys.readouterr().out


@pytest.mark.parametrize("name", [name for name in CAMPAIGNS if name != "release-tests"])
def test_a_campaign_has_a_short_size_or_a_reason_to_be_left_out(name):
    short = CAMPAIGNS[name].get("short", {})
    if "left_out" in short:
        assert list(short) == ["left_out"]
        assert LEFT_OUT[name].endswith(".")
    else:
        assert short.get("minutes", 0) > 0, "add short.minutes or short.left_out to campaigns.toml"
        assert campaigns_of(SHORT_STEPS).count(name) == 1


def test_the_estimates_of_the_short_steps_fit_into_two_hours():
    assert sum(step.minutes for step in SHORT_STEPS) <= SHORT_BUDGET_MINUTES == 120


def test_the_variables_of_short_steps_are_read_by_a_test_and_refused_in_a_full_run():
    files = [path for path in (ROOT / "tests").rglob("*.py") if path != Path(__file__)]
    sources = "".join(path.read_text() for path in files)
    for name in {name for step in SHORT_STEPS for name in step.variables}:
        assert f'"{name}"' in sources, name
        assert release._OVERRIDES.fullmatch(name), name


@pytest.mark.parametrize(("percent", "sizes"), [("", [250, 10]), ("100", [250, 10]), ("2", [5, 1])])
def test_a_campaign_has_its_full_size_unless_a_percentage_is_set(monkeypatch, percent, sizes):
    monkeypatch.setenv(size.VARIABLE, percent)
    assert [size.scaled(250), size.scaled(10)] == sizes


@pytest.mark.parametrize("percent", ["0", "101", "5%", "-5"])
def test_an_invalid_percentage_is_refused(monkeypatch, percent):
    monkeypatch.setenv(size.VARIABLE, percent)
    with pytest.raises(ValueError, match="from 1 to 100"):
        size.scaled(250)


def campaigns_of(steps):
    return [step.title.split()[1] for step in steps if step.title.startswith("bin/campaign")]


def test_every_file_with_campaign_tests_belongs_to_a_step():
    scripts = [CAMPAIGNS[name]["run"] for name in campaigns_of(STEPS)]
    paths = tuple(re.findall(r"tests/[\w./]+", re.sub(r"--ignore[= ]\S+", "", " ".join(scripts))))
    marked = re.compile(r"^[^\"]*pytest\.mark\.campaign", re.MULTILINE)
    files = [
        str(path.relative_to(ROOT))
        for path in (ROOT / "tests").rglob("test_*.py")
        if any(marked.match(line) for line in path.read_text().splitlines() if "mark.campaign" in line)
    ]
    assert files
    assert [file for file in files if not file.startswith(paths)] == []
