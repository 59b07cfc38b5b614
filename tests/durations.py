"""The recorded durations of the tests, and the budgets and equal parts that are computed from them.

durations.json has the number of tests and their seconds, for each test file and each kind of test. The
seconds are a test's share of the run's time on one core. `bin/test --record-durations` writes the file.

pytest-split is not used, because it separates tests that share running processes, and every part would have
to collect all tests.
"""

import hashlib
import json
from collections import defaultdict
from collections.abc import Collection, Iterable
from pathlib import Path

from bin._bootstrap import ROOT
from tests.scheduling import work_unit_of

FILE = Path(__file__).with_name("durations.json")
# bin/test runs the first kind, and CI adds the second. The last kind is the repetition of a test on SQLite.
KINDS = CORE, REQUIRED, OTHER, EMBEDDED = "core", "required", "other", "embedded"
_CORES = 2
# The assumed duration of a file that has no record yet.
_UNRECORDED_S = 5.0
# The minutes on two cores that these kinds of test may take together. They are lower than the 8 minutes of
# bin/test and the 50 minutes of CI, which also include the installation, the collection and the checks.
BUDGETS = {"bin/test": ((CORE,), 5), "the tests that CI always runs": ((CORE, REQUIRED), 30)}
# CI chooses among this many parts.
CI_PARTS = 32
# CI plans for only this share of its remaining time, because machines differ in speed.
_PLANNED_SHARE = 0.7


class Durations:
    """The recorded durations of `files`, which are the test files that exist now."""

    def __init__(self, files: Iterable[str], records: dict[str, dict[str, list[float]]]) -> None:
        self.files = sorted(files)
        self._records = {file: records[file] for file in self.files if file in records}

    @classmethod
    def load(cls) -> Durations:
        files = (path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("test_*.py"))
        return cls(files, json.loads(FILE.read_text()))

    def count_tests(self) -> int:
        """Return the recorded number of tests, without their repetitions on SQLite."""
        kinds = (each for record in self._records.values() for each in record.items())
        return int(sum(count for kind, (count, _) in kinds if kind != EMBEDDED))

    def seconds(self, files: Iterable[str], kinds: Collection[str] = KINDS) -> float:
        """Return how long one core takes for these kinds of test in these files."""
        records = (self._records.get(file, {OTHER: [0, _UNRECORDED_S]}) for file in files)
        return sum(seconds for record in records for kind, (_, seconds) in record.items() if kind in kinds)

    def work_units(self) -> list[list[str]]:
        """Return the groups of files that must run together, the longest group first."""
        units = defaultdict(list)
        for file in self.files:
            units[work_unit_of(file)].append(file)
        return sorted(units.values(), key=self.seconds, reverse=True)

    def split(self, count: int) -> list[list[str]]:
        """Return the files of `count` parts. Each work unit goes to the part that is shortest so far."""
        parts: list[list[str]] = [[] for _ in range(count)]
        totals = [0.0] * count
        for unit in self.work_units():
            shortest = totals.index(min(totals))
            parts[shortest] += unit
            totals[shortest] += self.seconds(unit)
        return parts

    def choose_parts(self, commit: str, seconds: float) -> list[int]:
        """Return the numbers of the parts with which CI fills `seconds`. The commit decides the choice."""
        parts = dict(enumerate(self.split(CI_PARTS), start=1))
        units = self.work_units()
        chosen: list[int] = []
        for number in sorted(parts, key=lambda each: hashlib.sha256(f"{commit} {each}".encode()).digest()):
            files = {file for each in (*chosen, number) for file in parts[each]}
            costs = [self.seconds(unit, (OTHER, EMBEDDED)) for unit in units if unit[0] in files]
            # One work unit runs in one worker, and there is one more worker than there are cores.
            longest = max(costs, default=0) * (_CORES + 1) / _CORES
            if max(sum(costs) / _CORES, longest) <= seconds * _PLANNED_SHARE:
                chosen.append(number)
        return sorted(chosen)

    def warnings(self) -> list[str]:
        """Return a message for each budget that the recorded durations exceed."""
        return [
            f"Warning: the recorded durations of {name} add up to {minutes:.1f} minutes on two cores, but "
            f"the budget is {budget}. Make these tests cheaper."
            for name, (kinds, budget) in BUDGETS.items()
            if (minutes := self.seconds(self.files, kinds) / _CORES / 60) > budget
        ]

    def record(
        self, files: Iterable[str], kinds: Collection[str], tests: Iterable[tuple[str, str, float]]
    ) -> None:
        """Replace these kinds in the records of these files. Each test is a file, a kind and seconds."""
        for file in files:
            old = self._records.get(file, {})
            self._records[file] = {kind: old[kind] for kind in old if kind not in kinds}
        for file, kind, seconds in tests:
            count, total = self._records[file].get(kind, (0, 0))
            self._records[file][kind] = [count + 1, total + seconds]

    def save(self) -> None:
        """Write one line for each test file, so that two branches can be merged."""
        lines = (
            f"{json.dumps(file)}: "
            + json.dumps(
                {kind: [record[kind][0], round(record[kind][1], 1)] for kind in KINDS if kind in record}
            )
            for file, record in sorted(self._records.items())
        )
        FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")
