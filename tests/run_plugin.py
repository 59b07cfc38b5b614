"""The pytest plugin through which bin/test limits a run to certain files, and learns its results."""

import fcntl
import json
import sys
from collections.abc import Generator, Iterable
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest

from tests import durations

# CI always runs the tests that have one of these markers.
REQUIRED_MARKERS = ("security", "released")
# bin/test finds the tests of these markers in the text of the files, because collecting all files is slow.
_SEARCHED = ("core", *REQUIRED_MARKERS, "embedded")
_FILES = pytest.StashKey[frozenset[Path] | None]()


class Result(NamedTuple):
    """The outcome of one test, and the seconds of its setup, call and teardown."""

    file: str
    kind: str
    outcome: str
    seconds: float


@cache
def names_marker(file: Path, marker: str) -> bool:
    return f"pytest.mark.{marker}" in file.read_text("utf-8")


def read_results(log: Path) -> list[Result]:
    """Return the results of the pytest runs that got this file as `--results`."""
    return [Result(*json.loads(line)) for line in log.read_text().splitlines()] if log.exists() else []


def is_collected(config: pytest.Config, path: Path) -> bool:
    return (files := config.stash[_FILES]) is None or path in files


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--only-files", type=Path, help="a file with the test files to collect, one in a line")
    parser.addoption("--results", type=Path, help="a file to which the result of each test is appended")


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_FILES] = None
    if listing := config.getoption("only_files"):
        files = [config.rootpath / line for line in listing.read_text().splitlines()]
        config.stash[_FILES] = frozenset(path for file in files for path in (file, *file.parents))
    if (log := config.getoption("results")) and not hasattr(config, "workerinput"):
        config.pluginmanager.register(_ResultLog(log))


@pytest.hookimpl(wrapper=True)
def pytest_collection(session: pytest.Session) -> Generator[None, object, object]:
    """Let one worker compile a fresh checkout while the others wait, instead of compiling it in each."""
    config = session.config
    if sys.dont_write_bytecode or not hasattr(config, "workerinput") or not hasattr(config, "cache"):
        return (yield)
    folder = config.cache.mkdir("compiled")
    stamp = folder / str(sys.implementation.cache_tag)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists():
            stamp.touch()
            return (yield)
    return (yield)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    return None if is_collected(config, collection_path) else True


def pytest_itemcollected(item: pytest.Item) -> None:
    markers = {marker.name for marker in item.iter_markers()}
    for name in markers.intersection(_SEARCHED):
        if "campaign" in markers and name != "embedded":
            raise pytest.UsageError(f"{item.nodeid} is marked {name}, so CI must run it. It is a campaign.")
        if not names_marker(item.path, name):
            raise pytest.UsageError(f"{item.nodeid} must get the marker {name} in its own file.")


def kind_of(markers: Iterable[str]) -> str:
    names = set(markers)
    if "core" in names:
        return durations.CORE
    return durations.REQUIRED if names.intersection(REQUIRED_MARKERS) else durations.OTHER


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    # pytest-xdist sends additional attributes of a report to the main process.
    report.kind = kind_of(marker.name for marker in item.iter_markers())
    return report


class _ResultLog:
    def __init__(self, log: Path) -> None:
        self._log = log
        self._results: dict[str, Result] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        # The report about a crashed worker has no kind.
        first = Result(
            report.nodeid.partition("::")[0], getattr(report, "kind", durations.OTHER), "passed", 0
        )
        before = self._results.get(report.nodeid, first)
        outcome = before.outcome if report.passed or before.outcome == "failed" else report.outcome
        self._results[report.nodeid] = before._replace(
            outcome=outcome, seconds=before.seconds + report.duration
        )

    def pytest_sessionfinish(self) -> None:
        with self._log.open("a") as file:
            file.writelines(f"{json.dumps(result)}\n" for result in self._results.values())
