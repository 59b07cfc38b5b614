"""Run every test that a release needs: the demo, bin/test and the campaigns.

A step that has passed on the current commit is not repeated, so the same command resumes after an
interruption. All steps run even if one fails. Their output and the results are in var/release-tests/.
Several runs at the same time share the steps.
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
from collections.abc import Sequence
from pathlib import Path

from bin._bootstrap import ROOT
from bin._campaign import CAMPAIGNS
from bin._vectors import FILES
from tests import shared_files

# These campaigns find the most faults, so they come first.
_FIRST = ("stories", "long-stories", "upgrade", "package")
STEPS = [
    "bin/quickstart --exit",
    "bin/test",
    *(
        f"bin/campaign {name} {arguments}".strip()
        for name in dict.fromkeys((*_FIRST, *CAMPAIGNS))
        for arguments in CAMPAIGNS[name].get("release", [""])
    ),
]
_FAILED = "failed"
_REQUIRED_FILES = (*FILES, "released")
# These variables select or shrink tests.
_OVERRIDES = re.compile(
    r"PYTEST_ADDOPTS|WALLET_(REPEATS|SEED|USERS)|QUORATE_(CHAOS|DIFFERENTIAL|FUZZ|HOSTILE|RACE|RESTORE)_.*"
)


class Refusal(Exception):
    """The checkout or the environment would make a result worthless."""


def main(arguments: list[str], steps: Sequence[str] = STEPS, root: Path = ROOT) -> int:
    """Return 0 if every step has passed, 1 if one has not, and 2 if the checkout cannot be tested."""
    parser = argparse.ArgumentParser(prog="bin/campaign release-tests", description=__doc__)
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help="run only these campaigns, bin/quickstart or bin/test"
    )
    parser.add_argument("--list", action="store_true", help="show the results so far, and run nothing")
    parser.add_argument(
        "--since", default="HEAD", metavar="COMMIT", help="keep the results of this commit and of later ones"
    )
    options = parser.parse_args(arguments)
    folder = root / "var/release-tests"
    try:
        accepted = _commits_since(root, options.since)
        chosen = [step for name in options.names for step in _find_steps(steps, name)] or steps
        if not options.list:
            _check_environment()
            _resume(chosen, accepted, root, folder)
    except Refusal as error:
        print(error, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("The run was interrupted. The same command resumes it.", file=sys.stderr)
        return 130
    results = {step: _read_result(folder, step) for step in steps}
    done = [step for step in steps if results[step] in accepted]
    for step in chosen:
        missing = "last run FAILED" if results[step] == _FAILED else "not run"
        print(f"{f'passed at {results[step][:8]}' if step in done else missing:20}{step}")
    print(f"{len(done)} of {len(steps)} steps have passed.")
    return int(len(done) < len(steps))


def _find_steps(steps: Sequence[str], name: str) -> list[str]:
    if not (found := [step for step in steps if name in step.split()]):
        raise Refusal(f"No step is called `{name}`. `--list` shows the steps.")
    return found


def _check_environment() -> None:
    if names := sorted(filter(_OVERRIDES.fullmatch, os.environ)):
        raise Refusal(f"A release needs the whole tests, so unset {', '.join(names)}.")
    for name in _REQUIRED_FILES:
        if not (shared_files.FOLDER / name).exists():
            advice = shared_files.SOURCES[name.partition("/")[0]]
            raise Refusal(
                f"Tests would be skipped, because {shared_files.FOLDER / name} is missing. {advice}"
            )


def _step_file(folder: Path, step: str, extension: str) -> Path:
    return folder / (re.sub(r"\W+", "-", step) + extension)


def _read_result(folder: Path, step: str) -> str:
    """Return the commit at which the step passed, `_FAILED`, or "" if it has no result."""
    file = _step_file(folder, step, ".result")
    return file.read_text() if file.exists() else ""


def _resume(steps: Sequence[str], accepted: set[str], root: Path, folder: Path) -> None:
    commit = _clean_commit(root)
    folder.mkdir(parents=True, exist_ok=True)
    for step in steps:
        with _step_file(folder, step, ".lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                print(f"Another run has taken {step}.", flush=True)
                continue
            if _read_result(folder, step) not in accepted:
                result = commit if _run(step, root, folder) else _FAILED
                if _clean_commit(root) != commit:
                    raise Refusal(f"The commit changed during `{step}`, so its result was not kept.")
                _step_file(folder, step, ".result").write_text(result)


def _run(step: str, root: Path, folder: Path) -> bool:
    log, began = _step_file(folder, step, ".log"), time.monotonic()
    print(f"Running {step}, with its output in {log.relative_to(root)} ...", flush=True)
    with log.open("w") as output:
        process = subprocess.Popen(
            shlex.split(step),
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
    print(f"It {'FAILED' if code else 'passed'} after {time.monotonic() - began:.0f} s.", flush=True)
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
