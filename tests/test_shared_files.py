"""Tests of what happens to tests whose files in `../shared` are missing, in a small project of their own."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bin._bootstrap import ROOT
from tests import shared_files

NAME = "vectors/bip445/tweak_vectors.json"
EXAMPLE = f"""
import pytest
from tests.shared_files import cases, load, require

@pytest.fixture(scope="module")
def path():
    return require("{NAME}")

def test_fixture(path):
    assert path.exists()

def test_loop():
    for left, right in load("{NAME}"):
        assert left == right

@pytest.mark.parametrize(("left", "right"), cases("{NAME}", list, arguments=2))
def test_parameters(left, right):
    assert left == right

def test_other_reason():
    pytest.skip("not about a file")
"""


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    tests = tmp_path / "clone" / "tests"
    tests.mkdir(parents=True)
    (tests.parent / "bin").mkdir()
    for name in ("tests/shared_files.py", "tests/vectors.toml", "bin/__init__.py", "bin/_vectors.py"):
        shutil.copy(ROOT / name, tests.parent / name)
    (tests / "__init__.py").touch()
    (tests / "test_example.py").write_text(EXAMPLE)
    return tests.parent


def run_pytest(clone: Path, *options: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pytest", "-p", "tests.shared_files", *options]
    environment = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **variables}
    return subprocess.run(command, cwd=clone, env=environment, capture_output=True, text=True, check=False)


def test_a_test_without_its_file_is_skipped_and_the_source_is_named(clone: Path) -> None:
    result = run_pytest(clone)
    assert (result.returncode, "= 4 skipped in" in result.stdout) == (0, True)
    for text in ("3 tests were skipped", str(clone / ".cache/shared"), NAME, "bin/fetch-vectors"):
        assert text in result.stdout


def test_in_ci_a_missing_file_is_a_failure_only_if_the_folder_exists(clone: Path) -> None:
    fetched = clone / ".cache/shared" / NAME
    fetched.parent.mkdir(parents=True)
    assert run_pytest(clone, CI="true").returncode == 0
    fetched.write_text("[[1, 1]]")
    (clone.parent / "shared").mkdir()
    result = run_pytest(clone, CI="true")
    assert (result.returncode, "= 1 failed, 1 skipped, 2 errors in" in result.stdout) == (1, True)
    assert f"{NAME}, which is required with CI=true" in result.stdout


@pytest.mark.parametrize("folder", ["shared", "clone/.cache/shared"])
def test_every_case_runs_if_the_shared_file_exists(clone: Path, folder: str) -> None:
    file = clone.parent / folder / NAME
    file.parent.mkdir(parents=True)
    file.write_text("[[1, 1], [2, 2]]")
    result = run_pytest(clone, CI="true")
    assert (result.returncode, "= 4 passed, 1 skipped in" in result.stdout) == (0, True)
    assert NAME not in result.stdout
    assert f"come from {clone.parent / folder}." in result.stdout


def test_the_skips_of_all_workers_are_added_up(clone: Path) -> None:
    assert "3 tests were skipped" in run_pytest(clone, "-p", "xdist.plugin", "--numprocesses=2").stdout


def test_no_test_hardcodes_the_path_of_the_shared_folder() -> None:
    own = {Path(__file__), Path(shared_files.__file__)}
    files = [path for path in (ROOT / "tests").rglob("*.py") if path not in own]
    assert [path for path in files if re.search(r'/ "shared["/]|"\.\./shared', path.read_text())] == []
