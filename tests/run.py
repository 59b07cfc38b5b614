"""bin/test: lint, types, migrations, the manual, and the tests on real Postgres and Redis.

With pytest arguments or --changed, only the selected tests run, including those marked variation, which are
otherwise left out.

`bin/campaign stories` runs this program with --stories: it runs the tests marked story or variation, and runs
the tests marked embedded again on SQLite. It leaves out the tests marked long_story, which
`bin/campaign long-stories` runs with --long-stories.

All stages run even if one fails, and the exit code is 0 if all passed. Types, migrations and live tests run
in parallel with the other tests, and their output is printed at the end. So are the files for whose lack
tests were skipped (tests/shared_files.py).
"""

import argparse
import contextlib
import os
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

import psutil
from grimp.exceptions import SourceSyntaxError

from bin._bootstrap import ROOT
from tests import changed, shared_files
from tests.lanes import Lane, Stage, StageResult, run
from tests.services import ServiceError
from tests.services.migrated_database import DUMP_VARIABLE
from tests.services.plugin import start_services

TEST_SETTINGS, EMBEDDED_SETTINGS = "config.settings.test", "config.settings.embedded"
# More workers than processors would not pay off, because each collects all tests and builds its fixtures.
_AT_ONCE = os.cpu_count() or 1
PYTEST = ["-m", "pytest", f"--numprocesses={_AT_ONCE}", "--no-loadscope-reorder"]
LIVE = "tests/live"
# The marker expression of bin/test without arguments.
EVERY_CHANGE = "not campaign and not story and not variation"
QUICK = f"(lifecycle or not slow) and {EVERY_CHANGE}"
# The marker expression of each campaign that this program runs.
STORIES = {
    "stories": "(story or variation) and not long_story and not campaign",
    "long-stories": "long_story and not campaign",
}
# The tests of the node and its libraries.
NODE = ("tests/chains", "tests/mpc", "tests/signers", "tests/verifier", "tests/wire")
# The pytest arguments of each part, which together select every test once. The part "checks" has no tests.
PARTS = {
    "checks": [],
    "node": [*NODE],
    "coordinator": [f"--ignore={each}" for each in (*NODE, LIVE)],
    "live": [LIVE, "--numprocesses=0"],
}
# The client environments, which only the live tests use.
CLIENTS = ("cobo-waas2", "node", "differential")
# The free memory that is required, in bytes. A run uses about a quarter of it.
_ROOM = 8 << 30


def main(arguments: list[str]) -> int:
    """Run the stages. Return 0 if all passed, 1 if one failed, and 2 if the services are unavailable."""
    options, chosen = _parse(arguments)
    # Exit cleanly on SIGTERM too, so that the services below are stopped.
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    # A shell starts background jobs with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    began = time.monotonic()
    try:
        with contextlib.ExitStack() as services:
            if (memory := _memory_backed_folder()) is not None:
                folder = services.enter_context(tempfile.TemporaryDirectory(prefix="tests-", dir=memory))
                # Postgres runs as another user.
                Path(folder).chmod(0o711)
                os.environ["TMPDIR"] = tempfile.tempdir = folder
            services.enter_context(start_services())
            env = os.environ | {"DJANGO_SETTINGS_MODULE": TEST_SETTINGS}
            env["QUORATE_STATE"] = services.enter_context(tempfile.TemporaryDirectory(prefix="quorate-"))
            skips = Path(env["QUORATE_STATE"]) / "missing-files.jsonl"
            env[shared_files.LOG_VARIABLE] = str(skips)
            if options.campaign:
                lanes = _stories(env, options.campaign, chosen)
            elif options.part:
                lanes = _part(env, options.part)
            else:
                lanes = _lanes(env, options.quick, chosen)
            results = run(lanes)
            missing = shared_files.read_log(skips)
    except ServiceError as error:
        print(f"bin/test: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("bin/test: interrupted", file=sys.stderr)
        return 130
    command = f"bin/campaign {options.campaign}" if options.campaign else "bin/test"
    return _report(command, results, time.monotonic() - began, missing)


def _parse(arguments: list[str]) -> tuple[argparse.Namespace, list[str]]:
    """Return the options of this program, and the arguments for pytest."""
    parser = argparse.ArgumentParser(prog="bin/test", description=__doc__, allow_abbrev=False)
    parser.add_argument("--quick", action="store_true", help="the fast tests and the request lifecycle")
    parser.add_argument("--changed", action="store_true", help="the tests that your changes can affect")
    parser.add_argument("--base", metavar="COMMIT", help="what --changed compares with (default: main)")
    parser.add_argument("--part", choices=PARTS, help="one part of bin/test, for parallel jobs")
    for name in STORIES:
        parser.add_argument(
            f"--{name}", dest="campaign", action="store_const", const=name, help=argparse.SUPPRESS
        )
    options, chosen = parser.parse_known_args(arguments)
    if options.base and not options.changed:
        parser.error("--base needs --changed")
    if options.part and (options.quick or options.changed or options.campaign or chosen):
        parser.error("--part takes no other arguments")
    if options.quick and options.campaign:
        parser.error("the stories have no --quick")
    if (options.quick or options.campaign) and any(each.startswith("-m") for each in chosen):
        parser.error("-m would replace this run's own markers. Use -k, or bin/test -m")
    if options.changed:
        if any(each.startswith(("tests/", "./tests", "--ignore")) for each in chosen):
            parser.error("--changed selects the test files itself")
        base = options.base or "main"
        try:
            files = changed.list_changes(base)
            tests = changed.Selector().select(files) if files else []
        except (changed.UnknownBase, SourceSyntaxError) as error:
            parser.error(str(error))
        if not files:
            parser.error(f"Nothing has changed since `{base}`. Name an earlier commit with --base.")
        if options.quick:
            # pytest's --ignore does not apply to a file that is named.
            tests = [each for each in tests if not each.startswith(f"{LIVE}/")]
        print(f"Files changed since {base}: {len(files)}. Test files selected: {len(tests)}.", flush=True)
        if not options.campaign:
            print("Their stories run with: bin/campaign stories --changed", flush=True)
        chosen += tests
    return options, chosen


def _memory_backed_folder() -> Path | None:
    """Return an in-memory folder for temporary files if it has room, because nodes sync at each commit."""
    shared = Path("/dev/shm")
    if os.environ.get("TMPDIR") or not shared.is_dir():
        return None
    room = min(shutil.disk_usage(shared).free, psutil.virtual_memory().available)
    # Some tests run programs that they wrote.
    forbidden = os.statvfs(shared).f_flag & os.ST_NOEXEC
    return shared if room > _ROOM and not forbidden else None


def _lanes(env: dict[str, str], quick: bool, chosen: list[str]) -> list[Lane]:
    beside = []
    if quick:
        tests = [Stage("pytest", [*PYTEST, "-m", QUICK, f"--ignore={LIVE}", *chosen], env)]
    elif chosen:
        tests = [_install_clients(env), Stage("pytest", [*PYTEST, *chosen], env)]
    else:
        tests = [Stage("pytest", [*PYTEST, "-m", EVERY_CHANGE, f"--ignore={LIVE}"], env)]
        beside = [
            _install_clients(env),
            Stage("pytest, live", ["-m", "pytest", "-m", EVERY_CHANGE, LIVE], env),
        ]
    return [Lane([*_linters(env), *tests]), Lane(_slow_checks(env), quiet=True), Lane(beside, quiet=True)]


def _part(env: dict[str, str], name: str) -> list[Lane]:
    if name == "checks":
        return [Lane([*_linters(env), *_slow_checks(env)])]
    tests = Stage(f"pytest, {name}", [*PYTEST, "-m", EVERY_CHANGE, *PARTS[name]], env)
    return [Lane([_install_clients(env), tests] if name == "live" else [tests])]


def _linters(env: dict[str, str]) -> list[Stage]:
    return [
        Stage("ruff check", ["-m", "ruff", "check", "."], env),
        Stage("ruff format", ["-m", "ruff", "format", "--check", "."], env),
        Stage("import rules", [str(Path(sys.executable).with_name("lint-imports")), "--no-cache"], env),
    ]


def _slow_checks(env: dict[str, str]) -> list[Stage]:
    # QUORATE_STATE is a temporary folder outside the checkout.
    manual = f"{env['QUORATE_STATE']}/manual"
    return [
        Stage("mypy", ["-m", "mypy"], env),
        Stage("migrations", ["manage.py", "makemigrations", "--check", "--dry-run"], env),
        Stage("mkdocs", ["-m", "mkdocs", "build", "--strict", "--site-dir", manual], env),
    ]


def _install_clients(env: dict[str, str]) -> Stage:
    return Stage("environments of clients", ["-m", "bin._bootstrap", *CLIENTS], env)


def _stories(env: dict[str, str], campaign: str, chosen: list[str]) -> list[Lane]:
    lanes = [Lane([Stage(campaign, [*PYTEST, "-m", STORIES[campaign], *chosen], env)])]
    if campaign == "stories" and not chosen:
        lanes.append(Lane([_embedded(env)], quiet=True))
    return lanes


def _embedded(env: dict[str, str]) -> Stage:
    """Return the stage that runs tests on SQLite. They start any other service that they need themselves."""
    own = env | {
        "DJANGO_SETTINGS_MODULE": EMBEDDED_SETTINGS,
        "QUORATE_STATE": f"{env['QUORATE_STATE']}/embedded",
    }
    del own["DATABASE_URL"], own["REDIS_URL"]
    own.pop(DUMP_VARIABLE, None)
    marked = "embedded and not campaign and not story"
    return Stage(
        "pytest, embedded settings", ["-m", "pytest", "-m", marked, *_files_with_marker("embedded")], own
    )


def _files_with_marker(marker: str) -> list[str]:
    """Return the test files that use the marker. Collecting all the other files would be slow."""
    files = sorted((ROOT / "tests").rglob("test_*.py"))
    return [str(file) for file in files if f"pytest.mark.{marker}" in file.read_text()]


def _report(command: str, results: dict[str, StageResult], seconds: float, missing: dict[str, str]) -> int:
    print()
    for name, (passed, duration) in results.items():
        print(f"{'ok    ' if passed else 'FAILED'} {duration:7.1f} s  {name}")
    if missing:
        print(f"\n{shared_files.explain(missing)}\n")
    failed = [name for name, (passed, _) in results.items() if not passed]
    verdict = f"failed: {', '.join(failed)}" if failed else "every stage passed"
    times = os.times()
    used = times.children_user + times.children_system
    print(f"{command}: {verdict} ({seconds:.0f} s, and {used:.0f} s of processor time)", flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
