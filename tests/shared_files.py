"""The files that tests read from outside the repository, such as published vectors, and their pytest plugin.

A test gets a file from `require`, `load` or `cases`, and is skipped if the file is missing. The maintainers
keep the files in `../shared`. Where that folder exists, it is the only source, and with CI=true a missing
file fails the test. Other checkouts fetch or generate the files into .cache/shared/.

A fork does not need ../shared. Its only unpublished samples are keys, backups and rules in unusual encodings,
whose tests also run on samples from tests/signers/sample_files.py.
"""

import gzip
import json
import os
from collections.abc import Callable, Generator, Iterable, Mapping
from pathlib import Path
from typing import Any

import pytest

from bin._vectors import FILES, LOCAL_FOLDER

_MAINTAINERS_FOLDER = Path(__file__).resolve().parents[2] / "shared"
HAS_MAINTAINERS_FOLDER = _MAINTAINERS_FOLDER.is_dir()
FOLDER = _MAINTAINERS_FOLDER if HAS_MAINTAINERS_FOLDER else LOCAL_FOLDER
ORIGIN = f"Files from outside the repository, such as test vectors, come from {FOLDER}."
_MISSING = "missing file shared/"
# How to get the files of each folder.
SOURCES = {
    "vectors": "Run bin/fetch-vectors.",
    "released": "Run .venv-dev/bin/python -m tests.campaigns.released_demos.",
    "inputs": "These files are unpublished. The same tests also run on generated samples.",
}


def require(name: str) -> Path:
    """Return the path of a file in `FOLDER`, or skip the calling test if the file is missing."""
    if not _exists(name):
        pytest.skip(_MISSING + name)
    return FOLDER / name


def load(name: str) -> Any:
    """Return the content of a JSON file, which may be gzipped, or skip the calling test."""
    data = require(name).read_bytes()
    return json.loads(gzip.decompress(data) if name.endswith(".gz") else data)


def cases(name: str, extract: Callable[[Any], Iterable[Any]], *, arguments: int = 1) -> list[Any]:
    """Return the parameter sets that `extract` finds in a JSON file, or one skipped set if it is missing.

    `arguments` is the number of values in each set.
    """
    if not _exists(name):
        return [pytest.param(*[None] * arguments, marks=pytest.mark.skip(reason=_MISSING + name), id=name)]
    found = list(extract(load(name)))
    assert found, f"{name} has no cases"
    return found


def _exists(name: str) -> bool:
    assert _folder_of(name) in SOURCES, f"add the source of {name} to SOURCES"
    assert _folder_of(name) != "vectors" or name in FILES, f"add {name} to tests/vectors.toml"
    return (FOLDER / name).is_file()


def _folder_of(name: str) -> str:
    return name.partition("/")[0]


def explain(missing: Mapping[str, str]) -> str:
    """Say how many tests were skipped, and how to supply their files. `missing` has each test's file."""
    count = f"{len(missing)} tests were" if len(missing) > 1 else "1 test was"
    lines = [f"{count} skipped for lack of files in {FOLDER}:"]
    for folder, source in SOURCES.items():
        if names := sorted({name for name in missing.values() if _folder_of(name) == folder}):
            lines += [*(f"  {name}" for name in names), f"    {source}"]
    if HAS_MAINTAINERS_FOLDER:
        lines.append(f"The commands write to {LOCAL_FOLDER}. Copy the files from there.")
    return "\n".join(lines)


def _missing_file(report: pytest.TestReport) -> str:
    """Return the name of the file for whose lack a test was skipped, or else an empty string."""
    return report.longrepr[2].partition(_MISSING)[2] if isinstance(report.longrepr, tuple) else ""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if os.environ.get("CI") == "true" and HAS_MAINTAINERS_FOLDER and (name := _missing_file(report)):
        report.outcome, report.longrepr = "failed", f"{_MISSING}{name}, which is required with CI=true"
    return report


def pytest_report_header() -> str:
    return ORIGIN


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    skipped = terminalreporter.stats.get("skipped", ())
    missing = {report.nodeid: name for report in skipped if (name := _missing_file(report))}
    if missing:
        terminalreporter.write_line(explain(missing))
