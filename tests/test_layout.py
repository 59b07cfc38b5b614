"""The layout of the test suite: a test file can be found from the source's path, and can be moved freely."""

import re

import pytest
from django.http import HttpResponseNotFound

from product import ROOT
from tests.quorate.console.browsing import response_text

TESTS = ROOT / "tests"
# These folders test the whole product or one of its builds, so no source folder has their name.
NOT_MIRRORED = (
    "campaigns",
    "interface",
    "jobs",
    "kubernetes",
    "live",
    "model",
    "packages",
    "signers/hostile",
    "tss/history",
    "windows",
)
# Single sign-on has both services and views.
SOURCE_FOLDERS = {
    "quorate/accounts/oidc": "quorate/accounts/services/oidc",
}
# A pattern is used because parsing every file would take several seconds.
IMPORT = re.compile(r"^ *(?:from (?:tests\b|\.)\S* import (?:\([^)]*\)|.*)|import tests\b.*)", re.MULTILINE)


@pytest.mark.core
def test_no_module_imports_a_test_file():
    files = [path for folder in ("tests", "benchmarks", "bin") for path in (ROOT / folder).rglob("*.py")]
    found = [
        f"{path.relative_to(ROOT)}: {statement}"
        for path in files
        for statement in IMPORT.findall(path.read_text())
        if re.search(r"\btest_", statement)
    ]
    assert not found, "Move what these files share into a helper module."


@pytest.mark.core
def test_every_test_folder_has_the_path_of_a_source_folder():
    folders = {path.parent.relative_to(TESTS) for path in TESTS.rglob("test_*.py")}
    mirrored = {each.as_posix() for each in folders if not any(map(each.is_relative_to, NOT_MIRRORED))}
    assert not {each for each in mirrored if not any((ROOT / SOURCE_FOLDERS.get(each, each)).glob("*.py"))}


def test_a_failed_assert_in_a_helper_module_shows_its_values():
    with pytest.raises(AssertionError, match="assert 404 == 200"):
        response_text(HttpResponseNotFound())
