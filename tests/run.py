"""bin/test: lint, types, migrations, the manual, and the tests on real Postgres and Redis.

`bin/test [--quick] [pytest arguments]`. --quick skips tests that are marked slow. With pytest arguments, only
the selected tests run, including those marked variation, which are otherwise left out.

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

from bin._bootstrap import ROOT
from tests import shared_files
from tests.lanes import Lane, Stage, StageResult, run
from tests.services import ServiceError, provide_postgres, provide_redis
from tests.services.migrated_database import DUMP_VARIABLE

TEST_SETTINGS, EMBEDDED_SETTINGS = "config.settings.test", "config.settings.embedded"
# More workers than processors would not pay off, because each collects all tests and builds its fixtures.
_AT_ONCE = os.cpu_count() or 1
PYTEST = ["-m", "pytest", f"--numprocesses={_AT_ONCE}", "--no-loadscope-reorder"]
LIVE = "tests/live"
# The marker expression of bin/test without arguments.
EVERY_CHANGE = "not campaign and not story and not variation"
# The marker expression of each campaign that this program runs.
STORIES = {
    "stories": "(story or variation) and not long_story and not campaign",
    "long-stories": "long_story and not campaign",
}
# The client environments, which only the live tests use.
CLIENTS = ("cobo-waas2", "node", "differential")
# The free memory that is required, in bytes. A run uses about a quarter of it.
_ROOM = 8 << 30


def main(arguments: list[str]) -> int:
    """Run the stages. Return 0 if all passed, 1 if one failed, and 2 if the services are unavailable."""
    parser = argparse.ArgumentParser(prog="bin/test", description=__doc__, allow_abbrev=False)
    parser.add_argument("--quick", action="store_true", help="lint, types and the tests not marked slow")
    for name in STORIES:
        parser.add_argument(
            f"--{name}", dest="campaign", action="store_const", const=name, help=argparse.SUPPRESS
        )
    options, chosen = parser.parse_known_args(arguments)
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
            env = os.environ | {"DJANGO_SETTINGS_MODULE": TEST_SETTINGS}
            env["QUORATE_STATE"] = services.enter_context(tempfile.TemporaryDirectory(prefix="quorate-"))
            if not env.get("DATABASE_URL"):
                env["DATABASE_URL"] = services.enter_context(provide_postgres()).url
                # A server from DATABASE_URL gets no dump, because it may be newer than the local pg_dump.
                env[DUMP_VARIABLE] = f"{env['QUORATE_STATE']}/migrated.dump"
            if not env.get("REDIS_URL"):
                env["REDIS_URL"] = services.enter_context(provide_redis()).url
            skips = Path(env["QUORATE_STATE"]) / "missing-files.jsonl"
            env[shared_files.LOG_VARIABLE] = str(skips)
            if options.campaign:
                lanes = _stories(env, options.campaign, chosen)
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
    tests = [*PYTEST, "-m", f"not slow and {EVERY_CHANGE}", *chosen] if quick else [*PYTEST, *chosen]
    whole = not quick and not chosen
    if whole:
        tests += ["-m", EVERY_CHANGE, f"--ignore={LIVE}"]
    main = [
        Stage("ruff check", ["-m", "ruff", "check", "."], env),
        Stage("ruff format", ["-m", "ruff", "format", "--check", "."], env),
        Stage("import rules", [str(Path(sys.executable).with_name("lint-imports")), "--no-cache"], env),
        Stage("pytest", tests, env),
    ]
    # QUORATE_STATE is a temporary folder outside the checkout.
    manual = f"{env['QUORATE_STATE']}/manual"
    code = [
        Stage("mypy", ["-m", "mypy"], env),
        Stage("migrations", ["manage.py", "makemigrations", "--check", "--dry-run"], env),
        Stage("mkdocs", ["-m", "mkdocs", "build", "--strict", "--site-dir", manual], env),
    ]
    clients = Stage("environments of clients", ["-m", "bin._bootstrap", *CLIENTS], env)
    if whole:
        beside = [clients, Stage("pytest, live", ["-m", "pytest", "-m", EVERY_CHANGE, LIVE], env)]
    else:
        beside = []
        main[:0] = [] if quick else [clients]
    return [Lane(main), Lane(code, quiet=True), Lane(beside, quiet=True)]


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
    print(f"{command}: {verdict} ({seconds:.0f} s)", flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
