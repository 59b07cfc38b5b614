"""The sets of tests that the options of bin/test select."""

from typing import NamedTuple

from bin._bootstrap import ROOT
from tests.durations import Durations
from tests.run_plugin import REQUIRED_MARKERS, names_marker
from tests.scheduling import LIVE

# The tests of the node and its libraries.
_NODE = ("tests/chains/", "tests/mpc/", "tests/signers/", "tests/verifier/", "tests/wire/")
_REQUIRED = f"({' or '.join(REQUIRED_MARKERS)})"
_EMBEDDED = "embedded and not story and not campaign"
# The environments of third-party clients. Only the stories need all of them.
_CLIENTS = ("cobo-waas2", "node", "differential")
_STORY_CLIENTS = (*_CLIENTS, "cobo-waas2-140", "chains")
# A work unit of this many seconds belongs to bin/campaign long-stories.
_LONG_S = 60


class Selection(NamedTuple):
    """The tests in `files` that match the expression `markers`.

    Those that match `sqlite_markers` also run on SQLite. `clients` are the environments that they need.
    """

    files: list[str]
    markers: str
    sqlite_markers: str = ""
    clients: tuple[str, ...] = ()

    def on_sqlite(self) -> Selection:
        files = _with_markers(self.files, "embedded") if self.sqlite_markers else []
        return Selection(files, self.sqlite_markers)


def core(durations: Durations, *areas: str) -> Selection:
    """Select the tests of bin/test in these areas (node, coordinator, live), or else in all areas."""
    files = [file for file in durations.files if not areas or _area_of(file) in areas]
    files = _with_markers(files, "core")
    # The TypeScript packages need Node.js.
    return Selection(files, "core", clients=("node",) if any(each.startswith(LIVE) for each in files) else ())


def everything(files: list[str]) -> Selection:
    """Select every test in the files that is not a campaign."""
    return Selection(files, "not campaign", _EMBEDDED, _STORY_CLIENTS)


def without_stories(durations: Durations) -> Selection:
    """Select the tests among which pytest arguments choose."""
    return Selection(durations.files, "not campaign and not story", clients=_CLIENTS)


def parts(durations: Durations, numbers: list[int], count: int) -> Selection:
    """Select some of the `count` equal parts of all tests. The first part has the number 1."""
    split = durations.split(count)
    return everything([file for number in numbers for file in split[number - 1]])


def required(durations: Durations) -> Selection:
    """Select the tests that CI always runs after bin/test."""
    files = _with_markers(durations.files, *REQUIRED_MARKERS)
    return Selection(files, f"{_REQUIRED} and not core", f"{_EMBEDDED} and {_REQUIRED}", _STORY_CLIENTS)


def without_required(selection: Selection) -> Selection:
    """Leave out the tests that CI has already run."""
    return selection._replace(
        markers=f"{selection.markers} and not core and not {_REQUIRED}",
        sqlite_markers=f"{selection.sqlite_markers} and not {_REQUIRED}",
    )


def stories(durations: Durations, *, long: bool) -> Selection:
    """Select the tests that bin/test leaves out, either in the long work units or in the others."""
    units = [unit for unit in durations.work_units() if (durations.seconds(unit) >= _LONG_S) == long]
    return everything([file for unit in units for file in unit])._replace(markers="not campaign and not core")


def _with_markers(files: list[str], *markers: str) -> list[str]:
    return [file for file in files if any(names_marker(ROOT / file, marker) for marker in markers)]


def _area_of(file: str) -> str:
    if file.startswith(LIVE):
        return "live"
    return "node" if file.startswith(_NODE) else "coordinator"
