"""The equal parts, the budgets and CI's choice, which are computed from the recorded durations."""

import json

import pytest

from tests import durations
from tests.durations import CI_PARTS, Durations

FILES = [f"tests/test_{number:03}.py" for number in range(200)]
RECORDS = {file: {"other": [2, 1 + number % 40]} for number, file in enumerate(FILES)}


@pytest.mark.core
def test_the_parts_are_equal_and_keep_tests_that_share_processes_together():
    live = ["tests/live/stack/test_one.py", "tests/live/stack/test_two.py"]
    recorded = Durations([*FILES, *live], RECORDS)
    parts = recorded.split(8)
    assert sorted(file for part in parts for file in part) == recorded.files
    seconds = [recorded.seconds(part) for part in parts]
    assert max(seconds) - min(seconds) <= 1
    assert [part for part in parts if live[0] in part] == [part for part in parts if live[1] in part]


def test_the_commit_chooses_parts_that_fit_and_every_part_gets_its_turn():
    recorded = Durations(FILES, RECORDS)
    parts = recorded.split(CI_PARTS)
    choices = [recorded.choose_parts(f"commit {number}", 600) for number in range(40)]
    for numbers in choices:
        assert 300 < sum(recorded.seconds(parts[number - 1]) for number in numbers) / 2 <= 420
    assert set().union(*choices) == set(range(1, CI_PARTS + 1))
    assert recorded.choose_parts("commit 0", 600) == choices[0] != choices[1]


def test_a_part_is_not_chosen_if_one_worker_could_not_finish_its_longest_unit():
    recorded = Durations(FILES[:1], {FILES[0]: {"other": [1, 500], "required": [1, 9000]}})
    assert (1 in recorded.choose_parts("commit", 1000), 1 in recorded.choose_parts("commit", 1100)) == (
        False,
        True,
    )


@pytest.mark.parametrize(
    ("kind", "seconds", "count"),
    [("core", 60, 0), ("core", 900, 1), ("required", 9000, 1), ("other", 9000, 0)],
)
def test_recorded_durations_above_a_budget_give_a_warning(kind, seconds, count):
    assert len(Durations(FILES[:1], {FILES[0]: {kind: [1, seconds]}}).warnings()) == count


def test_a_recording_replaces_only_the_kinds_that_ran_and_forgets_deleted_files(tmp_path, monkeypatch):
    monkeypatch.setattr(durations, "FILE", tmp_path / "durations.json")
    old = {"core": [9, 9.0], "other": [3, 4.0], "embedded": [2, 1.0]}
    recorded = Durations(["a.py", "b.py"], {"a.py": old, "b.py": old, "deleted.py": old})
    recorded.record(recorded.files, ["core"], [("a.py", "core", 0.52), ("a.py", "core", 1.0)])
    recorded.save()
    rest = {"other": [3, 4.0], "embedded": [2, 1.0]}
    assert json.loads(durations.FILE.read_text()) == {"a.py": {"core": [2, 1.5], **rest}, "b.py": rest}
    assert recorded.count_tests() == 8
