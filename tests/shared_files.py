"""The files that tests read from `../shared`, such as published vectors, and their pytest plugin.

These files are not in the repository. A test gets one from `require`, `load` or `cases`, and is skipped if
the file is missing. With CI=true, the test fails instead, unless the whole folder is missing, as in a fork.
"""

import gzip
import json
import os
from collections.abc import Callable, Generator, Iterable, Mapping
from pathlib import Path
from typing import Any

import pytest

FOLDER = Path(__file__).resolve().parents[2] / "shared"
# bin/test sets this variable to a file, to which each pytest run appends its skipped tests.
LOG_VARIABLE = "QUORATE_MISSING_FILES_LOG"
_MISSING = "missing file ../shared/"
_BIPS = "github.com/bitcoin/bips at 7fe0b034ec96"
# Where the files of each folder come from. The tests expect exactly these versions and selections.
SOURCES = {
    "vectors/bip32": f"the test vectors in bip-0032.mediawiki of {_BIPS}, converted to JSON",
    "vectors/bip340": f"bip-0340/ of {_BIPS}",
    "vectors/bip341": f"bip-0341/ of {_BIPS}",
    "vectors/bip445": "python/vectors/ of github.com/siv2r/bip-frost-signing at 29467acc3b54",
    "vectors/erc7730": "a selection from github.com/ethereum/clear-signing-erc7730-registry at 3b66ba289cd3",
    "vectors/evm": "a selection from testcases/ of github.com/ethers-io/ethers.js at 98c49d091eb8",
    "vectors/psbt": f"the 73 PSBTs in BIP 174, 370 and 371 of {_BIPS}, converted to JSON",
    "vectors/rfc9591": "poc/ of github.com/cfrg/draft-irtf-cfrg-frost at 127452b93acb",
    "vectors/zf-frost/secp256k1": (
        "frost-secp256k1/tests/helpers/ of github.com/ZcashFoundation/frost at 0966bd1529aa"
    ),
    "inputs": "the maintainers' unpublished samples of keys, backups and rules in unusual encodings",
    "released": "an archive of the folder that `bin/quickstart --exit --state state` leaves in a release",
}


def require(name: str) -> Path:
    """Return the path of a file in `../shared`, or skip the calling test if the file is missing."""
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
    return (FOLDER / name).is_file()


def _folder_of(name: str) -> str:
    return name.rpartition("/")[0]


def explain(missing: Mapping[str, str]) -> str:
    """Say how many tests were skipped, and how to supply their files. `missing` has each test's file."""
    count = f"{len(missing)} tests were" if len(missing) > 1 else "1 test was"
    lines = [f"{count} skipped for lack of files that are not in the repository. Put these in {FOLDER}:"]
    for folder, source in SOURCES.items():
        if names := sorted({name for name in missing.values() if _folder_of(name) == folder}):
            lines += [*(f"  {name}" for name in names), f"    from {source}"]
    return "\n".join(lines)


def read_log(log: Path) -> dict[str, str]:
    """Return the missing file of each test that was skipped in the pytest runs that wrote to `log`."""
    return dict(map(json.loads, log.read_text().splitlines())) if log.exists() else {}


def _missing_file(report: pytest.TestReport) -> str:
    """Return the name of the file for whose lack a test was skipped, or else an empty string."""
    return report.longrepr[2].partition(_MISSING)[2] if isinstance(report.longrepr, tuple) else ""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if os.environ.get("CI") == "true" and FOLDER.is_dir() and (name := _missing_file(report)):
        report.outcome, report.longrepr = "failed", f"{_MISSING}{name}, which is required with CI=true"
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    skipped = terminalreporter.stats.get("skipped", ())
    missing = {report.nodeid: name for report in skipped if (name := _missing_file(report))}
    if log := os.environ.get(LOG_VARIABLE):
        with Path(log).open("a") as file:
            file.writelines(f"{json.dumps(each)}\n" for each in missing.items())
    elif missing:
        terminalreporter.write_line(explain(missing))
