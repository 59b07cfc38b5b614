"""Run every test that a release needs: the demo, `bin/test --all` and the campaigns.

A step that has passed on the current commit is not repeated, so the same command resumes after an
interruption. All steps run even if one fails. Their output and the results are in var/release-tests/.
Several runs at the same time share the steps.

With --short, the command runs the demo, bin/test and each campaign at the small size that campaigns.toml
gives it, in at most two hours on two cores. These results are in var/release-tests/short/.
"""

import argparse
import fcntl
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from bin._bootstrap import ROOT
from bin._campaign import CAMPAIGNS
from bin._vectors import FILES
from tests import shared_files


@dataclass(frozen=True)
class Step:
    """One command of the release check."""

    # The title names the step in the report and names its files. Each of its words selects the step.
    title: str
    # These further arguments and variables make the step smaller.
    arguments: str = ""
    variables: Mapping[str, str] = field(default_factory=dict)
    # This is the estimated duration on two cores. Only short steps have an estimate.
    minutes: float = 0

    @property
    def command(self) -> str:
        """Return the shell command that runs the step."""
        settings = (f"{name}={shlex.quote(value)}" for name, value in self.variables.items())
        return " ".join((*settings, self.title, self.arguments)).strip()


# These campaigns find the most faults, so they come first.
_ORDER = list(dict.fromkeys(("stories", "upgrade", "package", *CAMPAIGNS)))
STEPS = [
    Step("bin/quickstart --exit"),
    Step("bin/test --all"),
    *(
        Step(f"bin/campaign {name} {arguments}".strip())
        for name in _ORDER
        for arguments in CAMPAIGNS[name].get("release", [""])
    ),
]
SHORT_BUDGET_MINUTES = 120
_SHORT_SIZES = {name: CAMPAIGNS[name]["short"] for name in _ORDER if "short" in CAMPAIGNS[name]}
SHORT_STEPS = [
    Step("bin/quickstart --exit", minutes=2),
    Step("bin/test", minutes=6),
    *(Step(f"bin/campaign {name}", **size) for name, size in _SHORT_SIZES.items() if "left_out" not in size),
]
LEFT_OUT = {name: size["left_out"] for name, size in _SHORT_SIZES.items() if "left_out" in size}
_FAILED = "failed"
_REQUIRED_FILES = (*FILES, "released")
# These variables select or shrink tests.
_OVERRIDES = re.compile(
    r"PYTEST_ADDOPTS|WALLET_(REPEATS|SEEDS?|USERS)"
    r"|QUORATE_(CAMPAIGN|CHAOS|DIFFERENTIAL|FUZZ|HOSTILE|RACE|RESTORE)_.*"
)


class Refusal(Exception):
    """The checkout or the environment would make a result worthless."""


def main(
    arguments: list[str],
    full_steps: Sequence[Step] = STEPS,
    root: Path = ROOT,
    short_steps: Sequence[Step] = SHORT_STEPS,
) -> int:
    """Return 0 if every step has passed, 1 if one has not, and 2 if the checkout cannot be tested."""
    parser = argparse.ArgumentParser(prog="bin/campaign release-tests", description=__doc__)
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help="run only these campaigns, bin/quickstart or bin/test"
    )
    parser.add_argument("--short", action="store_true", help="run each campaign once at a small size")
    parser.add_argument("--list", action="store_true", help="show the results so far, and run nothing")
    parser.add_argument(
        "--since", default="HEAD", metavar="COMMIT", help="keep the results of this commit and of later ones"
    )
    options = parser.parse_intermixed_args(arguments)
    steps, left_out = (short_steps, LEFT_OUT) if options.short else (full_steps, {})
    # Each size has its own folder, so that a short result never counts as a full result.
    folder = root / "var/release-tests" / ("short" if options.short else "")
    try:
        accepted = _commits_since(root, options.since)
        chosen = [step for name in options.names for step in _find_steps(steps, left_out, name)] or steps
        chosen = list({step.title: step for step in chosen}.values())
        if not options.list:
            _check_environment()
            _resume(chosen, accepted, root, folder)
    except Refusal as error:
        print(error, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("The run was interrupted. The same command resumes it.", file=sys.stderr)
        return 130
    for step in chosen:
        result = _read_result(folder, step)
        missing = "last run FAILED" if result == _FAILED else "not run"
        print(f"{f'passed at {result[:8]}' if result in accepted else missing:20}{step.command}")
    for name, reason in left_out.items():
        print(f"{'left out':20}bin/campaign {name}: {reason}")
    due = [step for step in steps if _read_result(folder, step) not in accepted]
    print(
        f"{len(steps) - len(due)} of {len(steps)} {'short steps' if options.short else 'steps'} have passed."
    )
    if options.short:
        if due:
            print(f"The other steps take about {sum(step.minutes for step in due):.0f} min on two cores.")
        print("Short results do not count for the full check, which runs without --short.")
    return int(bool(due))


def _find_steps(steps: Sequence[Step], left_out: Mapping[str, str], name: str) -> list[Step]:
    if name in left_out:
        raise Refusal(f"`--short` leaves out `{name}`. {left_out[name]} Use `bin/campaign {name}` instead.")
    if not (found := [step for step in steps if name in step.title.split()]):
        raise Refusal(f"No step is called `{name}`. `--list` shows the steps.")
    return found


def _check_environment() -> None:
    if names := sorted(filter(_OVERRIDES.fullmatch, os.environ)):
        raise Refusal(f"The release check chooses the size of each test itself, so unset {', '.join(names)}.")
    for name in _REQUIRED_FILES:
        if not (shared_files.FOLDER / name).exists():
            advice = shared_files.SOURCES[name.partition("/")[0]]
            raise Refusal(
                f"Tests would be skipped, because {shared_files.FOLDER / name} is missing. {advice}"
            )


def _step_file(folder: Path, step: Step, extension: str) -> Path:
    return folder / (re.sub(r"\W+", "-", step.title) + extension)


def _read_result(folder: Path, step: Step) -> str:
    """Return the commit at which the step passed, `_FAILED`, or "" if it has no result."""
    file = _step_file(folder, step, ".result")
    return file.read_text() if file.exists() else ""


def _resume(steps: Sequence[Step], accepted: set[str], root: Path, folder: Path) -> None:
    commit = _clean_commit(root)
    folder.mkdir(parents=True, exist_ok=True)
    for step in steps:
        with _step_file(folder, step, ".lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                print(f"Another run has taken {step.title}.", flush=True)
                continue
            if _read_result(folder, step) not in accepted:
                result = commit if _run(step, root, folder) else _FAILED
                if _clean_commit(root) != commit:
                    raise Refusal(f"The commit changed during `{step.title}`, so its result was not kept.")
                _step_file(folder, step, ".result").write_text(result)


def _run(step: Step, root: Path, folder: Path) -> bool:
    log, began = _step_file(folder, step, ".log"), time.monotonic()
    print(f"Running {step.command}, with its output in {log.relative_to(root)} ...", flush=True)
    with log.open("w") as output:
        process = subprocess.Popen(
            shlex.split(f"{step.title} {step.arguments}"),
            env={**os.environ, **step.variables},
            cwd=root,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            process_group=0,
        )
        try:
            code = process.wait()
        except KeyboardInterrupt:
            # Each process of the step gets one signal, and the time to stop its servers.
            os.killpg(process.pid, signal.SIGINT)
            process.wait()
            raise
    estimate = f" The estimate was {60 * step.minutes:.0f} s." if step.minutes else ""
    print(
        f"It {'FAILED' if code else 'passed'} after {time.monotonic() - began:.0f} s.{estimate}", flush=True
    )
    return code == 0


def _clean_commit(root: Path) -> str:
    # The mutation campaign saves its own results in this tracked file.
    paths = (".", ":!tests/campaigns/settled.json")
    if changes := _git(root, "status", "--porcelain", "--untracked-files=all", "--", *paths):
        raise Refusal(f"Results belong to a commit, so commit or remove these changes:\n{changes}")
    return _git(root, "rev-parse", "HEAD")


def _commits_since(root: Path, name: str) -> set[str]:
    first = _git(root, "rev-parse", "--verify", "--end-of-options", f"{name}^{{commit}}")
    if _git(root, "merge-base", first, "HEAD") != first:
        raise Refusal(f"`{name}` is not an ancestor of the current commit.")
    return {first, *_git(root, "rev-list", "--ancestry-path", f"{first}..HEAD").split()}


def _git(root: Path, *arguments: str) -> str:
    done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Refusal(f"`git {' '.join(arguments)}` failed: {done.stderr.strip()}")
    return done.stdout.rstrip()


if __name__ == "__main__":
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
