"""`bin/test --changed` selects the tests that a change can affect, and leaves out the others."""

import subprocess

import pytest

from product import ROOT
from tests.changed import Selector, UnknownBase, list_changes

LIFECYCLE = "tests/tss/requests/test_lifecycle.py"


@pytest.fixture(scope="module")
def select():
    return Selector().select


def files_in(folder):
    found = {str(path.relative_to(ROOT)) for path in (ROOT / "tests" / folder).rglob("test_*.py")}
    assert found
    return found - {"tests/signers/platforms/test_windows.py"}


@pytest.mark.parametrize(
    ("file", "included", "left_out"),
    [
        ("quorate/console/urls.py", "quorate/console config", "mpc wire signers/checks tss/ceremonies"),
        ("quorate/console/templates/any-page.html", "quorate/console", "mpc signers tss"),
        ("tss/requests/lifecycle.py", "tss quorate/payments quorate/console", "mpc chains"),
        ("tss/migrations/9999_new.py", "tss quorate/payments", "mpc chains"),
        ("mpc/session.py", "mpc wire signers tss", ""),
        ("wire/deleted_module.py", "wire signers tss", "mpc"),
        ("quorate/cli.py", "packages", "mpc"),
        ("config/urls.py", "config tss vaults quorate", "mpc"),
        ("client/wallet/src/client.ts", "live/browser_wallet", "mpc tss"),
        ("tests/tss/conftest.py", "tss", "mpc"),
        ("docs/api/transfers.md", "interface", "mpc tss"),
        (".github/workflows/tests.yml", "interface", "mpc tss"),
        ("foundation/runtime/rate_limiter.py", "foundation", "mpc"),
        ("bin/install", "packages", "mpc tss"),
    ],
)
def test_a_change_selects_its_own_folder_and_the_layers_above_it(select, file, included, left_out):
    selected = set(select([file]))
    for folder in included.split():
        assert files_in(folder) <= selected, folder
    for folder in left_out.split():
        assert not files_in(folder) & selected, folder


@pytest.mark.parametrize(
    "file", ["requirements/run.txt", "tests/conftest.py", "tests/fixture_cache.py", "tests/shared_files.py"]
)
def test_a_change_to_what_all_tests_use_selects_all(select, file):
    assert set(select([file])) == files_in("")


def test_the_tests_that_need_windows_are_not_selected(select):
    selected = select(["signers/platforms/processes.py"])
    assert "tests/signers/platforms/test_posix.py" in selected
    assert "tests/signers/platforms/test_windows.py" not in selected


def test_a_test_file_selects_only_itself_from_its_folder(select):
    assert set(select([LIFECYCLE])) & files_in("tss") == {LIFECYCLE}
    assert select([]) == []
    assert "tests/mpc/test_deleted.py" not in select(["tests/mpc/test_deleted.py"])


def test_a_file_selects_the_tests_that_read_it(select):
    assert "tests/test_run.py" in select([".github/workflows/tests.yml"])


def test_a_module_selects_the_tests_that_import_it_from_other_folders(select):
    assert "tests/test_demo_nodes.py" in select(["quickstart/nodes.py"])


def test_a_data_file_of_the_tests_selects_its_folder(select):
    assert files_in("mpc") <= set(select(["tests/mpc/new/cases.json"]))


def test_committed_edited_renamed_and_new_files_are_changes(tmp_path):
    script = """
        git init --initial-branch=main; git config user.name Test; git config user.email test@example.com
        for name in same edited old upstream; do echo $name > $name; done; echo ignored > .gitignore
        git add .; git commit -m First; git branch work; echo more >> upstream; git commit -am Upstream
        git checkout work; git mv old renamed; git commit -m Rename
        echo more >> edited; touch "new file" ignored
    """
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True, capture_output=True)
    assert list_changes("main", tmp_path) == ["edited", "new file", "old", "renamed"]
    with pytest.raises(UnknownBase, match="`mian`"):
        list_changes("mian", tmp_path)
