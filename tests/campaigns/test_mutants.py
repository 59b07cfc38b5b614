"""Tests of bin/campaign mutants on a small case: one module, and the mutants that its tests do not detect."""

import json
import socket
import subprocess
import sys
import time
import tomllib
from pathlib import Path

import pytest

from bin._bootstrap import ROOT
from tests.campaigns import mutants as campaign
from tests.campaigns import settled
from tests.campaigns.mutant_sample import draw_sample
from tests.campaigns.mutants import HELD, MODULES, NetworkNotIsolated, raise_loopback
from tests.campaigns.mutation_plugin import Record
from tests.campaigns.mutations import mutants
from tests.campaigns.settled import SURVIVORS, entry_matches

DOOR = """
def door(youngest):
    def may_enter(age, banned):
        if age < youngest or banned:
            return False
        return True

    return may_enter


may_enter = door(18)


async def is_open(hour):
    return hour > 8


class TooYoung(Exception):
    def __init__(self, age):
        super().__init__(f"{age} is too young")
        self.age = age
"""
TESTS = """
import asyncio
from pathlib import Path

from door import TooYoung, is_open, may_enter


def test_guests():
    assert may_enter(18, False)


def test_children():
    assert not may_enter(17, False)


def test_how_young():
    assert TooYoung(17).age == 17


def test_only_passes_once():
    seen = Path(__file__).with_name("seen")
    assert asyncio.run(is_open(9)) and not seen.exists()
    seen.touch()
"""


@pytest.mark.parametrize(
    ("line", "broken"),
    [
        ("if a: raise E", ["if False: raise E"]),
        ("if a: b()", ["if False: b()", "if True: b()", "if a: pass"]),
        ("if a or b: raise E", ["if a: raise E", "if b: raise E"]),
        ("return a is None or b", ["return a is None"]),
        ("return a - b", ["return a"]),
        ("return a == b", ["return False", "return True"]),
        ("return a < b", ["return False", "return True", "return a <= b"]),
        ("return [a for a in b if a]", ["return [a for a in b if False]", "return [a for a in b if True]"]),
        ("return a.filter(b=c, d=e)", ["return a.filter(b=c)", "return a.filter(d=e)"]),
        ("return a.filter(b=c).first()", ["return a.filter().first()"]),
        ("raise E", ["pass"]),
        ("check(a)", ["pass"]),
        ("self.store.log(a)", []),
        ("return a", []),
    ],
)
def test_each_kind_of_statement_yields_the_expected_mutants(line: str, broken: list[str]) -> None:
    found = mutants(f"def f():\n    {line}\n")
    assert sorted(each.change.partition(" -> ")[2] for each in found) == broken


def test_mutants_that_no_test_catches_are_recorded_as_survivors(tmp_path: Path) -> None:
    door = tmp_path / "door.py"
    door.write_text(DOOR)
    (tmp_path / "test_door.py").write_text(TESTS)
    command = [
        *(sys.executable, "-m", "pytest", "-q", "--numprocesses=0", "-p", "tests.campaigns.mutation_plugin"),
        *(f"--mutate={door}", "--covers", str(tmp_path), "--records", str(tmp_path)),
        *("--until", str(time.time() + 100), "--quick", str(tmp_path / "test_door.py")),
    ]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=100, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.count("test_only_passes_once fails without this change too") == 3
    lines = next(tmp_path.glob("*.jsonl")).read_text().splitlines()
    caught = {change.partition(" -> ")[2]: by for change, by, *_ in map(json.loads, lines[1:])}
    assert [change for change, by in caught.items() if not by] == ["if age < youngest:", "pass"]
    assert caught["if banned:"].endswith("::test_children")
    assert caught["if age <= youngest or banned:"].endswith("::test_guests")


def test_untried_mutants_are_counted_and_make_the_command_exit_with_status_3(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    module = "wire/votes/passkey_approval.py"
    monkeypatch.setattr(campaign, "_RECORDS", tmp_path)
    monkeypatch.setattr(settled, "SETTLED", tmp_path / "settled.json")
    changes = list(Record(module, tmp_path).functions)
    codes = [campaign.main(["--list", module])]
    for caught_by in ("a test", ""):
        for change in changes:
            Record(module, tmp_path).add(change, caught_by)
        codes.append(campaign.main(["--list", module]))
    assert codes == [3, 0, 1]
    rows = [line.split() for line in capsys.readouterr().out.splitlines() if line.startswith(f"{module} ")]
    assert [untried for _, _, untried, *_ in rows] == [str(len(changes)), "0", "0"]


def test_settled_results_are_reused_only_while_the_function_and_reasons_are_unchanged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(settled, "SETTLED", tmp_path / "settled.json")
    monkeypatch.setattr(settled, "SURVIVORS", tmp_path / "survivors.toml")

    def give_reasons(*changes: str) -> None:
        lists = f'["*"]\n["door.py"]\n"it is harmless" = {json.dumps(changes)}\n'
        settled.SURVIVORS.write_text(lists)

    give_reasons("lock: ...")
    functions = {"open: a -> b": "1", "open: c -> d": "1", "lock: a -> b": "2", "shut: a -> b": "3"}
    settled.save_settled_results(
        "door.py", functions, {"open: a -> b": "a test", "lock: a -> b": "", "shut: a -> b": ""}
    )
    assert settled.load_settled_results("door.py", functions) == {
        "open: a -> b": "an earlier campaign",
        "lock: a -> b": "",
    }
    assert "open: a -> b" not in settled.load_settled_results("door.py", functions | {"open: a -> b": "4"})
    results = dict.fromkeys(functions, "a test") | {"lock: a -> b": ""}
    settled.save_settled_results("door.py", functions, results)
    known = settled.load_settled_results("door.py", functions)
    assert {change for change, caught_by in known.items() if caught_by} == functions.keys() - {"lock: a -> b"}
    assert known.keys() == functions.keys()
    # Another text, one more change, and a reason that is gone.
    assert "shut: a -> b" not in settled.load_settled_results("door.py", functions | {"shut: a -> b": "4"})
    assert "open: a -> b" not in settled.load_settled_results("door.py", functions | {"open: e -> f": "1"})
    give_reasons()
    assert "lock: a -> b" not in settled.load_settled_results("door.py", functions)
    assert not settled.load_settled_results("wall.py", functions)


def test_a_sample_depends_on_its_seed_and_keeps_its_members_when_other_mutants_go() -> None:
    changes = {module: [f"f: {number} -> pass" for number in range(100)] for module in ("a.py", "b.py")}
    sample = draw_sample(changes, 20, seed=1)
    assert len(sample["a.py"]) + len(sample["b.py"]) == 20
    assert sample != draw_sample(changes, 20, seed=2)
    assert sample == draw_sample({"b.py": changes["b.py"][::-1], "a.py": sample["a.py"]}, 20, seed=1)


def test_a_sample_is_complete_once_its_own_mutants_are_caught(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    module = "wire/votes/passkey_approval.py"
    monkeypatch.setattr(campaign, "_RECORDS", tmp_path)
    monkeypatch.setattr(campaign, "_SAMPLED", [module])
    monkeypatch.setattr(settled, "SETTLED", tmp_path / "settled.json")
    record = Record(module, tmp_path)
    (change,) = draw_sample({module: record.functions}, 1, seed=1)[module]
    record.add(change, "a test")
    assert [campaign.main(["--list", f"--sample={size}"]) for size in (1, 2)] == [0, 3]


def test_a_seed_without_a_sample_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        campaign.main(["--list", "--seed=2", "wire/votes/passkey_approval.py"])
    assert "--seed needs --sample" in capsys.readouterr().err


def test_a_new_record_starts_from_the_settled_results(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(settled, "SETTLED", tmp_path / "settled.json")
    module = "wire/votes/passkey_approval.py"
    functions = Record(module, tmp_path / "here").functions
    settled.save_settled_results(module, functions, dict.fromkeys(functions, "a test"))
    assert Record(module, tmp_path / "elsewhere").results.keys() == functions.keys()
    change = next(iter(functions))
    Record(module, tmp_path / "here").add(change, "")
    assert Record(module, tmp_path / "here").survivors() == [change]
    assert change not in Record(module, tmp_path / "here", [Path(__file__)]).results


def test_the_campaign_refuses_to_run_without_network_isolation() -> None:
    if {name for _, name in socket.if_nameindex()} == {"lo"}:
        pytest.skip("this machine has loopback alone")
    with pytest.raises(NetworkNotIsolated, match="leads to other machines"):
        raise_loopback()


def test_every_listed_target_module_and_test_file_exists() -> None:
    for modules, tests in HELD:
        assert not [name for name in (*modules, *tests) if not (ROOT / name).is_file()]
    assert tomllib.loads(SURVIVORS.read_text()).keys() <= {"*", *MODULES}
    assert json.loads(settled.SETTLED.read_text()).keys() <= {*MODULES}


def test_every_module_that_may_check_money_or_approvals_is_a_target_or_has_a_reason() -> None:
    targets = tomllib.loads(SURVIVORS.with_name("mutation_targets.toml").read_text())
    exempt = [module for modules in targets["exempt"].values() for module in modules]
    listed = [*MODULES, *exempt]
    present = {
        str(path.relative_to(ROOT))
        for package in ("signers/checks", "signers/workflow", "signers/store", "wire")
        for path in (ROOT / package).rglob("*.py")
        if path.name != "__init__.py"
    }
    assert not present - {*listed}, "add these modules to a group or to `exempt` in mutation_targets.toml"
    assert not {*exempt} - present
    assert not [module for module in listed if listed.count(module) > 1]
    assert not [module for module in exempt if module.startswith("signers/checks/")]


def test_a_survivor_entry_with_an_ellipsis_matches_as_a_wildcard() -> None:
    assert entry_matches("f: if ... -> if False:", "g: a() -> pass", "f: if a or b: -> if False:")
    assert not entry_matches("f: if ... -> if False:", "f: if a or b: -> if b:", "g: if a: -> if False:")


def test_a_mutant_keeps_the_assignment_in_its_condition():
    code = "def check(x):\n    if (found := x) and x != 2:\n        return 'refused'\n    return found\n"
    results = set()
    for mutant in mutants(code):
        exec(mutant.code, names := {})  # noqa: S102
        results.add(tuple(map(names["check"], (0, 1, 2))))
    assert results == {(0, 1, 2), ("refused", "refused", 2), (0, "refused", "refused")}


def test_a_module_is_skipped_only_without_untried_mutants_and_local_survivors(tmp_path, monkeypatch):
    module = "wire/votes/passkey_approval.py"
    monkeypatch.setattr(campaign, "_RECORDS", tmp_path)
    monkeypatch.setattr(settled, "SETTLED", tmp_path / "settled.json")
    record = Record(module, tmp_path)
    caught, survivor, untried, *_ = record.functions
    record.add(caught, "a test")
    record.add(survivor, "")
    due = [
        campaign._without_finished_modules({module: [caught, each]}) for each in (caught, survivor, untried)
    ]
    assert list(map(bool, due)) == [False, True, True]
