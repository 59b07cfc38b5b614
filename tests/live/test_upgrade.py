"""The current code opens the data that released versions stored.

`bin/campaign upgrade` also runs those versions.
"""

import re
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from product import PREVIOUS_VERSION
from tests.campaigns.releases import RELEASES, MixedInstallation, extract, run_stories
from tests.campaigns.upgrade import check_demo
from tests.installation import TODAY, Installation
from tests.shared_files import FOLDER, require
from wire.software_version import parse_version

# Made by `bin/campaign upgrade --release VERSION --save-state FILE`: a SQLite database and two nodes with a
# key.
STATES = Path(__file__).parent / "released"


def unpack_demo(version, folder):
    """Return the state folder of a release's finished demo."""
    pattern = f"state-{RELEASES[version][:7]}*.tar.gz"
    name = next((each.name for each in FOLDER.glob(f"released/{pattern}")), pattern)
    extract(require(f"released/{name}"), folder)
    return folder / "state"


@pytest.fixture(scope="module")
def current_database(tmp_path_factory):
    with closing(Installation(tmp_path_factory.mktemp("current"))) as at:
        at.make_coordinator()
        return at.folder / "site" / "coordinator.sqlite3"


@pytest.mark.released
@pytest.mark.parametrize("version", RELEASES)
def test_a_key_created_by_an_earlier_release_signs_after_the_upgrade(version, tmp_path):
    stories = ["the_key_signs_and_the_store_equals_a_new_one"]
    if parse_version(version) < parse_version("0.5.0"):
        stories.append("a_release_before_proofs")
    run_stories(STATES / f"{version}.tar.xz", tmp_path, *stories)


@pytest.mark.released
@pytest.mark.parametrize("version", RELEASES)
def test_a_demo_of_an_earlier_release_works_after_its_database_is_loaded_over_a_current_one(
    version, current_database, tmp_path
):
    state = unpack_demo(version, tmp_path)
    shutil.copytree(state / "site", tmp_path / "backup")
    for each in state.glob("site/coordinator.sqlite3*"):
        each.unlink()
    shutil.copy(current_database, state / "site")
    with closing(MixedInstallation(state)) as at:
        at.load(tmp_path / "backup" / "coordinator.sqlite3")
    # A demo that resumes in another folder corrects this path by itself.
    rules = state / "nodes" / "wallets" / "wallets.toml"
    rules.write_text(re.sub(r'(?<=second_store = ").*(?=")', str(state / "wallet-store"), rules.read_text()))
    check_demo(state)


@pytest.mark.parametrize(
    "version",
    [
        pytest.param(each, marks=pytest.mark.released if each == PREVIOUS_VERSION else pytest.mark.story)
        for each in RELEASES
    ],
)
def test_a_demo_created_by_an_earlier_release_resumes_after_the_upgrade(version, tmp_path):
    state = unpack_demo(version, tmp_path)
    demo = ("-P", "-m", "quickstart", "--exit", "--port", "0", "--state", str(state))
    assert "steps are not repeated" in TODAY.run(*demo)
    check_demo(state)
