"""The current code opens the data that released versions stored.

`bin/campaign upgrade` also runs those versions.
"""

import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from signers.workflow.node import open_store
from tests.campaigns.releases import RELEASES, TODAY, Installation, extract, unpack
from tests.campaigns.upgrade import check_demo
from tests.shared_files import FOLDER, require

pytestmark = [pytest.mark.timeout(600), pytest.mark.released]

# Made by `bin/campaign upgrade --release VERSION --save-state FILE`: a SQLite database and two nodes with a
# key.
STATES = Path(__file__).parent / "released"
# Each archive is the whole folder of a finished demo. Without any, the pattern names the missing file.
DEMOS = sorted(path.name for path in FOLDER.glob("released/state-*.tar.gz")) or ["state-*.tar.gz"]


def tables(folder: Path) -> set[tuple[str, str]]:
    """Every table and index of a node's store, as it was made."""
    with closing(sqlite3.connect(folder / "node.sqlite3")) as database:
        rows = database.execute("SELECT name, sql FROM sqlite_master WHERE sql IS NOT NULL")
        return {(name, " ".join(sql.split())) for name, sql in rows}


@pytest.mark.story
@pytest.mark.parametrize("version", RELEASES)
def test_a_key_created_by_an_earlier_release_signs_after_the_upgrade(version: str, tmp_path: Path) -> None:
    folder = tmp_path / "state"
    unpack(STATES / f"{version}.tar.xz", folder)
    made = json.loads((folder / "made.json").read_text())
    with closing(Installation(folder)) as at:
        at.start_coordinator(TODAY)
        at.start_nodes(TODAY, "alice", "bob")
        assert at.root_keys(made["vault_id"]) == made["root_keys"]
        at.sign(made["vault_id"])
    open_store(tmp_path / "new").close()
    assert tables(folder / "nodes" / "alice") == tables(tmp_path / "new")


@pytest.mark.story
@pytest.mark.parametrize("archive", DEMOS)
def test_a_demo_created_by_an_earlier_release_resumes_after_the_upgrade(archive: str, tmp_path: Path) -> None:
    extract(require(f"released/{archive}"), tmp_path)
    demo = ("-P", "-m", "quickstart", "--exit", "--port", "0", "--state", str(tmp_path / "state"))
    assert "steps are not repeated" in TODAY.run(*demo)
    check_demo(tmp_path / "state")


@pytest.mark.story
@pytest.mark.parametrize("archive", DEMOS)
def test_a_backup_of_an_earlier_release_is_restored_over_a_current_database(
    archive: str, tmp_path: Path
) -> None:
    extract(require(f"released/{archive}"), tmp_path)
    record = json.loads((tmp_path / "state" / "quickstart.json").read_text())
    shutil.copytree(tmp_path / "state" / "site", tmp_path / "backup")
    with closing(Installation(tmp_path / "state")) as at:
        at.run_on_coordinator(TODAY, "manage.py", "migrate", "--no-input")
        at.run_on_coordinator(
            TODAY, "manage.py", "create_organisation", "--name", "Later", "--admin-username", "zoe"
        )
        at.load(tmp_path / "backup" / "coordinator.sqlite3")
        assert "zoe" not in at.run_on_coordinator(TODAY, "manage.py", "restored", "access")
        at.start_coordinator(TODAY)
        at.start_nodes(TODAY, "alice", "carol", "dave", "service")
        at.sign(record["vault_id"], target_group_id=record["signing_group_id"])
