"""Run the checks and the tests, on real Postgres and Redis.

Without arguments, the command runs the tests marked core and every check except the type check. With a path,
-k, -m or --changed, it runs every selected test that is neither a story nor a campaign, and --all adds the
stories. All stages run even if one fails, and the exit status is 0 if all of them passed.
"""

import argparse
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import psutil
from grimp.exceptions import SourceSyntaxError

from bin._bootstrap import ROOT
from tests import changed, selections, shared_files
from tests.durations import CI_PARTS, CORE, EMBEDDED, KINDS, Durations
from tests.lanes import Lane, Stage, StageResult, run
from tests.run_plugin import Result, read_results
from tests.scheduling import LIVE
from tests.selections import Selection
from tests.services import ServiceError
from tests.services.migrated_database import DUMP_VARIABLE
from tests.services.plugin import start_services

TEST_SETTINGS, EMBEDDED_SETTINGS = "config.settings.test", "config.settings.embedded"
_CORES = os.cpu_count() or 1
NAMED_PARTS = ("checks", "node", "coordinator", "live")
_CAMPAIGNS = ("stories", "long-stories")
_NO_TESTS = 5
# The free memory that is required, in bytes. A run uses about a quarter of it.
_ROOM = 8 << 30


def main(arguments: list[str]) -> int:
    """Run the stages. Return 0 if all passed, 1 if one failed, and 2 if the services are unavailable."""
    options = _parse(arguments)
    durations = Durations.load()
    selection = _select(options, durations)
    if options.fill is not None and not selection.files:
        print("bin/test: no further part of --all fits into the remaining time")
        return 0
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
            state = Path(services.enter_context(tempfile.TemporaryDirectory(prefix="quorate-")))
            skips = state / "missing-files.jsonl"
            env = os.environ | {
                "DJANGO_SETTINGS_MODULE": TEST_SETTINGS,
                "QUORATE_STATE": str(state),
                shared_files.LOG_VARIABLE: str(skips),
            }
            stages = run(_lanes(options, selection, env))
            missing = shared_files.read_log(skips)
            tests = read_results(state / "postgres.results")
            tests += [each._replace(kind=EMBEDDED) for each in read_results(state / "sqlite.results")]
    except ServiceError as error:
        print(f"bin/test: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("bin/test: interrupted", file=sys.stderr)
        return 130
    if options.record_durations:
        _record(durations, selection, tests, is_complete=all(each.passed for each in stages.values()))
    notes = [shared_files.explain(missing) if missing else shared_files.ORIGIN, *durations.warnings()]
    if selection.markers == "core" and not options.chosen:
        left = durations.count_tests() - len(tests)
        notes.append(f"About {left:,} more tests were left to bin/test --all.")
    if options.fill is not None:
        notes.append(_repetition(options.numbers))
    command = f"bin/campaign {options.campaign}" if options.campaign else "bin/test"
    return _report(command, stages, tests, notes, time.monotonic() - began)


def _parse(arguments: list[str]) -> argparse.Namespace:
    """Return the options of this program. `chosen` has the arguments for pytest."""
    parser = argparse.ArgumentParser(prog="bin/test", description=__doc__, allow_abbrev=False)
    parser.add_argument("--all", action="store_true", help="every check, and every test but the campaigns")
    parser.add_argument("--quick", action="store_true", help="the core tests outside tests/live")
    parser.add_argument("--changed", action="store_true", help="the tests that your changes can affect")
    parser.add_argument("--base", metavar="COMMIT", help="what --changed compares with (default: main)")
    parser.add_argument(
        "--part",
        help="some of the equal parts of --all, such as 3/8 or 1,2/8, or all checks (checks), or the core "
        "tests of one area (node, coordinator or live)",
    )
    parser.add_argument(
        "--required", action="store_true", help="the type check, and the security and released tests"
    )
    parser.add_argument(
        "--fill", type=int, metavar="SECONDS", help="the parts of --all with which CI fills this time"
    )
    parser.add_argument("--record-durations", action="store_true", help="update tests/durations.json")
    for name in _CAMPAIGNS:
        parser.add_argument(
            f"--{name}", dest="campaign", action="store_const", const=name, help=argparse.SUPPRESS
        )
    options, chosen = parser.parse_known_args(arguments)
    options.chosen, options.numbers = chosen, []
    try:
        _check_combination(options)
        if options.part is not None and options.part not in NAMED_PARTS:
            options.numbers, options.count = _parse_parts(options.part)
            options.all = True
        if options.changed:
            options.chosen += _changed_tests(options)
    except (ValueError, changed.UnknownBase, SourceSyntaxError) as error:
        parser.error(str(error))
    return options


def _check_combination(options: argparse.Namespace) -> None:
    """Raise ValueError if one of the options would be ignored."""
    narrowed = options.quick or options.changed or options.campaign or options.chosen
    fixed = {
        "--part": options.part is not None,
        "--required": options.required,
        "--fill": options.fill is not None,
    }
    given = [name for name, is_given in fixed.items() if is_given]
    takes_all = options.part is not None and options.part not in NAMED_PARTS
    if options.base and not options.changed:
        raise ValueError("--base needs --changed")
    if given and (narrowed or len(given) > 1 or (options.all and not takes_all)):
        raise ValueError(f"{given[0]} takes no other arguments")
    if options.record_durations and (narrowed or (given and not takes_all)):
        raise ValueError("--record-durations needs a whole run: bin/test, --all or a numbered --part")
    if options.quick and (options.campaign or options.all):
        raise ValueError("the stories and --all have no --quick")
    has_markers = options.quick or options.campaign or options.all
    if has_markers and any(each.startswith("-m") for each in options.chosen):
        raise ValueError("-m would replace this run's own markers. Use -k, or bin/test -m")
    if options.changed and any(each.startswith(("tests/", "./tests", "--ignore")) for each in options.chosen):
        raise ValueError("--changed selects the test files itself")


def _parse_parts(text: str) -> tuple[list[int], int]:
    """Return the numbers of the parts and the count of all parts, from a text such as `1,2/8`."""
    if re.fullmatch(r"[0-9]{1,3}(,[0-9]{1,3})*/[0-9]{1,3}", text):
        *numbers, count = map(int, re.split("[,/]", text))
        if all(1 <= number <= count for number in numbers):
            return sorted(set(numbers)), count
    raise ValueError(f"`{text}` names no part. Write 3/8 for the third of eight, or {', '.join(NAMED_PARTS)}")


def _changed_tests(options: argparse.Namespace) -> list[str]:
    base = options.base or "main"
    if not (files := changed.list_changes(base)):
        raise ValueError(f"Nothing has changed since `{base}`. Name an earlier commit with --base.")
    tests = changed.Selector().select(files)
    if options.quick:
        # pytest collects a file that is named, even if it is not among the selection's files.
        tests = [each for each in tests if not each.startswith(LIVE)]
    print(f"Files changed since {base}: {len(files)}. Test files selected: {len(tests)}.", flush=True)
    if not options.campaign and not options.all:
        print("Their stories run with: bin/test --all --changed", flush=True)
    return tests


def _select(options: argparse.Namespace, durations: Durations) -> Selection:
    if options.fill is not None:
        options.numbers = durations.choose_parts(_commit(), options.fill)
        if options.numbers:
            print(_repetition(options.numbers), flush=True)
        return selections.without_required(selections.parts(durations, options.numbers, CI_PARTS))
    if options.numbers:
        return selections.parts(durations, options.numbers, options.count)
    if options.required:
        return selections.required(durations)
    if options.part:
        return selections.core(durations, options.part)
    if options.quick:
        return selections.core(durations, "node", "coordinator")
    if any(map(_selects_tests, options.chosen)):
        has_stories = options.all or options.campaign
        return (
            selections.everything(durations.files) if has_stories else selections.without_stories(durations)
        )
    if options.campaign:
        return selections.stories(durations, long=options.campaign == "long-stories")
    return selections.everything(durations.files) if options.all else selections.core(durations)


def _selects_tests(argument: str) -> bool:
    """Return whether a pytest argument selects tests, unlike an option such as -x."""
    path = (ROOT / argument.partition("::")[0]).resolve()
    return argument.startswith(("-k", "-m", "--lf", "--last-failed")) or path.is_relative_to(ROOT / "tests")


def _commit() -> str:
    """Return the checkout's commit, or "" in a copy without git's history."""
    command = ["git", "rev-parse", "--verify", "--quiet", "HEAD"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()


def _repetition(numbers: list[int]) -> str:
    return f"This command repeats the chosen parts: bin/test --part {','.join(map(str, numbers))}/{CI_PARTS}"


def _memory_backed_folder() -> Path | None:
    """Return an in-memory folder for temporary files if it has room, because nodes sync at each commit."""
    shared = Path("/dev/shm")
    if os.environ.get("TMPDIR") or not shared.is_dir():
        return None
    room = min(shutil.disk_usage(shared).free, psutil.virtual_memory().available)
    # Some tests run programs that they wrote.
    forbidden = os.statvfs(shared).f_flag & os.ST_NOEXEC
    return shared if room > _ROOM and not forbidden else None


def _lanes(options: argparse.Namespace, selection: Selection, env: dict[str, str]) -> list[Lane]:
    """Return the lanes of the run. Only the first lane shows its output at once."""
    if options.part == "checks":
        return [Lane([*_linters(env), *_slow_checks(env), _type_check(env)])]
    first, beside = [], []
    if not (options.part or options.campaign or options.required or options.fill is not None):
        first, beside = _linters(env), _slow_checks(env)
    if options.required or (first and options.all):
        beside.append(_type_check(env))
    if selection.clients:
        first.append(Stage("environments of clients", ["-m", "bin._bootstrap", *selection.clients], env))
    workers = (f"--numprocesses={_count_workers(selection)}", "--no-loadscope-reorder")
    first.append(Stage("pytest", [*_pytest("postgres", selection, env), *workers, *options.chosen], env))
    if (embedded := selection.on_sqlite()).files:
        beside.append(_on_sqlite(embedded, options.chosen, env))
    return [Lane(first), Lane(beside, quiet=True)]


def _count_workers(selection: Selection) -> int:
    """Return the number of pytest workers. Each of them collects the tests and builds its own fixtures.

    An additional worker uses the time in which the others wait, which pays off only in a long run.
    """
    return _CORES + 1 if selection.sqlite_markers else _CORES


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
        Stage("migrations", ["manage.py", "makemigrations", "--check", "--dry-run"], env),
        Stage("mkdocs", ["-m", "mkdocs", "build", "--strict", "--site-dir", manual], env),
    ]


def _type_check(env: dict[str, str]) -> Stage:
    return Stage("mypy", ["-m", "mypy"], env)


def _pytest(name: str, selection: Selection, env: dict[str, str]) -> list[str]:
    """Return the arguments that run the selection, and write the file that lists its test files."""
    files, results = (Path(env["QUORATE_STATE"], f"{name}.{extension}") for extension in ("files", "results"))
    files.write_text("\n".join(selection.files))
    return ["-m", "pytest", "-m", selection.markers, f"--only-files={files}", f"--results={results}"]


def _on_sqlite(selection: Selection, chosen: list[str], env: dict[str, str]) -> Stage:
    """Return the stage that runs tests on SQLite. They start any other service that they need themselves."""
    own = env | {
        "DJANGO_SETTINGS_MODULE": EMBEDDED_SETTINGS,
        "QUORATE_STATE": f"{env['QUORATE_STATE']}/embedded",
    }
    del own["DATABASE_URL"], own["REDIS_URL"]
    own.pop(DUMP_VARIABLE, None)
    # The selection may have only files in which no test has both of its markers.
    return Stage(
        "pytest, embedded settings", [*_pytest("sqlite", selection, env), *chosen], own, (0, _NO_TESTS)
    )


def _record(durations: Durations, selection: Selection, tests: list[Result], *, is_complete: bool) -> None:
    """Save the tests' durations. After a failed run, a file without results keeps its record."""
    if selection.markers == "core":
        kinds, files = (CORE,), durations.files
    else:
        kinds, files = KINDS, selection.files
    if not is_complete:
        files = list({each.file for each in tests if each.kind != EMBEDDED})
    share = _CORES / _count_workers(selection)
    durations.record(
        files, kinds, ((each.file, each.kind, each.seconds * share) for each in tests if each.file in files)
    )
    durations.save()


def _report(
    command: str, stages: dict[str, StageResult], tests: list[Result], notes: list[str], seconds: float
) -> int:
    print("\n=== summary")
    for name, (passed, duration) in stages.items():
        print(f"{'ok    ' if passed else 'FAILED'} {duration:7.1f} s  {name}")
    if tests:
        outcomes = Counter(each.outcome for each in tests)
        print(", ".join(f"{outcomes[each]} {each}" for each in ("passed", "failed", "skipped")))
        print(*notes, sep="\n")
    failed = [name for name, (passed, _) in stages.items() if not passed]
    verdict = f"failed: {', '.join(failed)}" if failed else "every stage passed"
    times = os.times()
    used = times.children_user + times.children_system
    print(f"{command}: {verdict} ({seconds:.0f} s, and {used:.0f} s of processor time)", flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
