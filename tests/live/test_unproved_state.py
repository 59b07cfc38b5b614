"""The current code opens the unproved vaults that release 0.7.0 stored.

`released/unproved-0.7.0.tar.xz` is a state folder on SQLite, made by `released/make_unproved.py`. Its nodes
have a demo's rules. `made.json` has each vault's id, groups and root keys.

* Main is 2 of alice, bob and carol, Signing is dave and the service signer, and Recovery is erin and frank.
  grace and heidi have all pins and trust anchors, but no share.
* Treasury has the three groups. carol, erin and frank have slept through a PolicyChange.
* Tiered has the three groups. erin and frank have slept through a Refresh of Main, and through a PolicyChange
  that has added a tier for which all three Main holders must approve.
* Stalled has only a Main group. Its Refresh lacks the last message of carol, who has slept since.
* `backups/` has backups of alice, bob, erin and frank, with their `password`. They are older than the stalled
  Refresh and the PolicyChange of Treasury.
* `dumps/` has older databases: `first-keys` has only the Main groups, and `three-groups` has no later change.
"""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.campaigns.releases import MixedInstallation, run_stories, unpack
from tests.installation import TODAY

pytestmark = [pytest.mark.timeout(600), pytest.mark.released]
ARCHIVE = Path(__file__).parent / "released" / "unproved-0.7.0.tar.xz"


@pytest.fixture
def at(tmp_path):
    unpack(ARCHIVE, tmp_path / "state")
    with closing(MixedInstallation(tmp_path / "state")) as installation:
        yield installation


@pytest.fixture
def made(at):
    return json.loads((at.folder / "made.json").read_text())


def test_unproved_vaults_sign_and_complete_their_stalled_ceremony(at, made):
    at.start_coordinator(TODAY)
    at.start_nodes(TODAY, "alice", "bob", "dave", "service")
    for vault in made.values():
        assert sorted(at.root_keys(vault["vault_id"]).values()) == vault["root_keys"]
    assert at.signer(TODAY, "alice", "changes", "list").count("history: not proved") == len(made)
    stalled = made["Stalled"]
    at.sign(made["Treasury"]["vault_id"])
    at.sign(stalled["vault_id"], ("alice", "bob"), ["ecdsa"])

    def read_state():
        return at.api.get(f"/requests/{stalled['request_id']}")["state"]

    assert read_state() == "Failed"
    at.start_nodes(TODAY, "carol")
    at.wait_for(lambda: read_state() == "Succeeded", "the stalled Refresh")
    at.wait_for(lambda: at.signer(TODAY, "carol", "keys").count("epoch 2") == 2, "carol's new share")
    at.sign(stalled["vault_id"], ("alice", "carol"), ["ecdsa"])


def test_the_backups_and_the_older_databases_of_unproved_vaults_open(at, made):
    backups = at.folder / "backups"
    for name in ("alice", "bob", "erin", "frank"):
        arguments = str(backups / f"{name}.quorate"), "--backup-password-file", str(backups / "password")
        restored = at.signer(TODAY, f"{name}-restored", "restore", *arguments)
        assert all(text in restored for text in (at.node_id(name), made["Tiered"]["vault_id"]))
    for name, groups in (("first-keys", 3), ("three-groups", 7)):
        with closing(sqlite3.connect(at.folder / "dumps" / f"{name}.sqlite3")) as database:
            assert database.execute("SELECT COUNT(*) FROM tss_shareset").fetchone() == (groups,)


def test_unproved_vaults_switch_refresh_and_recover_after_each_kind_of_loss(tmp_path):
    run_stories(
        ARCHIVE,
        tmp_path,
        "main_is_intact",
        "one_holder_is_lost_under_a_tier",
        "main_is_lost",
        "only_backups_are_left",
        "the_database_is_restored",
        "the_database_is_restored_and_main_is_lost",
    )
