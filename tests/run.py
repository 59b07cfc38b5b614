"""Install what the tests need, and run the checks and the core tests on real Postgres and Redis.

Further arguments go to pytest. With a path, -k or -m, pytest chooses the tests instead of this command. All
stages run even if one fails, and the exit status is 0 if all of them passed.
"""

# This module imports only the standard library, so that --help needs no installation.
import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from bin import _bootstrap
from bin._bootstrap import ROOT
from bin._campaign import INSTALL_VARIABLE
from quickstart.processes import die_with_parent

_PROGRAMS = ROOT / _bootstrap.ENVIRONMENTS["dev"] / "bin"
_CORES = os.process_cpu_count() or 1
_ON_SQLITE = {"DJANGO_SETTINGS_MODULE": "config.settings.embedded"}


class Stage(NamedTuple):
    """A program of the development environment with its arguments, and its further variables."""

    name: str
    command: list[str]
    variables: dict[str, str] = {}


def main(arguments: list[str]) -> int:
    """Return 0 if all stages passed, and otherwise 1."""
    parser = argparse.ArgumentParser(prog="bin/test", description=__doc__, allow_abbrev=False)
    parser.add_argument(
        "--all", action="store_true", help="the type check too, and every test but the campaigns"
    )
    options, for_pytest = parser.parse_known_args(arguments)
    # The release check is a campaign, and its permission would hide a program that no stage installs.
    os.environ.pop(INSTALL_VARIABLE, None)
    began = time.monotonic()
    if _bootstrap.main(["run", "dev"]):
        return 1
    with tempfile.TemporaryDirectory(prefix="quorate-") as folder:
        preparations, tests = list_stages(for_pytest, Path(folder), is_all=options.all)
        with ThreadPoolExecutor(_CORES + 1) as pool:
            results = list(pool.map(lambda stage: _run(stage, is_buffered=True), preparations))
        results += [_run(stage, is_buffered=False) for stage in tests]
    has_failed = any(line.startswith("FAILED") for line in results)
    verdict = "a stage failed" if has_failed else "every stage passed"
    print("\n=== summary", *results, f"bin/test: {verdict} ({time.monotonic() - began:.0f} s)", sep="\n")
    return int(has_failed)


def list_stages(for_pytest: list[str], folder: Path, *, is_all: bool) -> tuple[list[Stage], list[Stage]]:
    """Return the installations and checks, which run side by side, and then the runs of pytest."""
    on_sqlite = _ON_SQLITE | {"QUORATE_STATE": str(folder / "state")}
    is_chosen = any(map(_selects_tests, for_pytest))
    clients = ["node", "differential", "cobo-waas2"] if is_all or is_chosen else ["node"]
    preparations = [
        *([Stage("mypy", ["mypy"])] if is_all else []),
        Stage("environments of clients", ["python", "-m", "bin._bootstrap", *clients]),
        Stage("outside programs", ["python", "-m", "tests.services", "all" if is_all else "core"]),
        Stage("ruff check", ["ruff", "check", "."]),
        Stage("ruff format", ["ruff", "format", "--check", "."]),
        Stage("import rules", ["lint-imports", "--no-cache"]),
        Stage("migrations", ["python", "manage.py", "makemigrations", "--check", "--dry-run"], on_sqlite),
        Stage("mkdocs", ["mkdocs", "build", "--strict", "--site-dir", str(folder / "manual")]),
    ]
    pytest = ["python", "-m", "pytest", f"--numprocesses={_CORES}"]
    if is_chosen:
        # Only the chosen tests know which outside programs they need.
        return preparations, [Stage("pytest", [*pytest, *for_pytest], {INSTALL_VARIABLE: "yes"})]
    if not is_all:
        return preparations, [Stage("pytest", [*pytest, *_select("core"), *for_pytest])]
    embedded = _select("embedded", " and not story and not campaign")
    return preparations, [
        # A further worker uses the time in which the others wait, which pays off only in a long run.
        Stage("pytest", [*pytest, f"--numprocesses={_CORES + 1}", *for_pytest]),
        Stage("pytest on SQLite", [*pytest, *embedded, *for_pytest], on_sqlite),
    ]


def _selects_tests(argument: str) -> bool:
    """Return whether a pytest argument selects tests, unlike an option such as -x."""
    path = (ROOT / argument.partition("::")[0]).resolve()
    return argument.startswith(("-k", "-m", "--lf", "--last-failed")) or path.is_relative_to(ROOT / "tests")


def _select(marker: str, condition: str = "") -> list[str]:
    """Select the tests with a marker. Only the files that name it are collected, which saves time."""
    files = sorted(ROOT.glob("tests/**/test_*.py"))
    named = (each for each in files if f"pytest.mark.{marker}" in each.read_text("utf-8"))
    return ["-m", marker + condition, *(str(each.relative_to(ROOT)) for each in named)]


def _run(stage: Stage, *, is_buffered: bool) -> str:
    """Run a stage, print its output, and return its line of the summary."""
    title, began = f"\n=== {stage.name}\n", time.monotonic()
    print("" if is_buffered else title, end="", flush=True)
    with subprocess.Popen(
        [_PROGRAMS / stage.command[0], *stage.command[1:]],
        cwd=ROOT,
        env=os.environ | stage.variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE if is_buffered else None,
        stderr=subprocess.STDOUT,
        text=True,
        # However this process ends, pytest must still stop its servers.
        preexec_fn=None if is_buffered else lambda: die_with_parent(signal.SIGINT),
    ) as process:
        try:
            output = process.communicate()[0]
        except KeyboardInterrupt:
            # pytest has got the same Ctrl-C, and a second signal would interrupt its clean-up.
            process.wait()
            raise
    print(title + output if output else "", end="", flush=True)
    return f"{'FAILED' if process.returncode else 'ok':6} {time.monotonic() - began:7.1f} s  {stage.name}"


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
