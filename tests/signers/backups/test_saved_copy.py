"""A share counts as saved only after somebody has said where its copy is."""

import json

import pytest

from signers.backups import rotation
from signers.backups.saved_copy import SavedCopy
from signers.store.backup_records import BACKUP, DRILL, PASSWORD_STATE, PLACE, load_backup_status
from tests.signers.backup_files import PASSWORD
from tests.signers.checks.client_requests import move_clock
from tests.signers.erasure_steps import lose_and_restore, make_backup, save_backup
from tests.signers.web.page_client import holder

__all__ = ["holder"]


def reported(world, event=BACKUP):
    return (load_backup_status(world.store("a"))[event] or {"sets": []})["sets"]


def active(world):
    return [
        world.nodes["a"].store.anchors.newest_certificate(x.group_id).hash().hex()
        for x in world.store("a").shares.active()
    ]


@pytest.fixture
def backup(keyed):
    """Return a function that runs a `backup` command of node a, and returns its output."""
    password = keyed.folder / "password"
    password.write_bytes(PASSWORD.value)
    password.chmod(0o600)

    def run(command, *arguments, status=0):
        options = ("--backup-password-file", password) if command in ("make", "drill", "keep") else ()
        result = keyed.command("a", "backup", command, *map(str, (*arguments, *options)))
        assert result.exit_code == status, result.output
        return result.output

    return run


@pytest.fixture
def folder(keyed):
    (made := keyed.folder / "automatic").mkdir()
    return made


@pytest.mark.core
@pytest.mark.security
def test_a_file_counts_after_its_test_and_the_holders_statement(keyed, backup):
    backup("make", file := keyed.folder / "a.quorate")
    assert "backup drill" in backup("confirm", "in the safe", status=1)
    assert "backup confirm PLACE" in backup("drill", file)
    assert "say in 1 to 200 characters" in backup("confirm", " ", status=1)
    assert (reported(keyed), reported(keyed, DRILL)) == ([], [])
    backup("confirm", "in the safe")
    assert reported(keyed) == reported(keyed, DRILL) == active(keyed)
    keyed.run(keyed.ask.refresh())
    backup("confirm", "in the safe", status=1)
    assert reported(keyed) != active(keyed)


@pytest.mark.security
def test_one_statement_covers_all_automatic_backups_of_one_folder(keyed, backup, folder, monkeypatch):
    assert "To make it count" in backup("keep", folder)
    assert "not an existing folder" in backup("confirm", "x", "--folder", folder / "typo", status=1)
    assert reported(keyed) == []
    backup("confirm", "the file server", "--folder", folder)
    assert (reported(keyed), reported(keyed, DRILL)) == (active(keyed), [])
    backup("drill", *folder.iterdir())
    assert reported(keyed, DRILL) == active(keyed)
    keyed.run(keyed.ask.refresh())
    move_clock(monkeypatch, 2000)
    assert "To make it count" in backup("keep", keyed.folder)
    assert reported(keyed) != active(keyed)
    rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7)
    assert reported(keyed) == active(keyed)


def test_two_automatic_backups_within_one_second_are_both_kept(keyed, folder, monkeypatch):
    now = rotation.clock()
    monkeypatch.setattr(rotation, "clock", lambda: now)
    first = rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7)
    keyed.run(keyed.ask.refresh())
    second = rotation.rotate_backups(keyed.nodes["a"], folder, PASSWORD, 7)
    assert sorted(folder.iterdir()) == [first.newest, second.newest]


def test_a_setting_makes_the_statement_for_a_container(keyed, backup, folder, monkeypatch):
    monkeypatch.setenv("QUORATE_NODE_BACKUP_PLACE", "")
    backup("keep", folder)
    assert reported(keyed) == []
    monkeypatch.setenv("QUORATE_NODE_BACKUP_PLACE", "the file server")
    assert "To make it count" not in backup("keep", folder)
    assert reported(keyed) == active(keyed)


def test_the_page_asks_for_no_other_copy_if_the_automatic_backups_count(holder, backup, folder):
    assert "none confirmed" in holder.get("/backup")[1]
    backup("keep", folder, "--place", "the file server")
    page = holder.get("/backup")[1]
    assert "the file server" in page
    assert "none confirmed" not in page


def test_an_outdated_automatic_backup_does_not_displace_a_kit(keyed, backup, folder):
    backup("keep", folder)
    keyed.run(keyed.ask.refresh())
    save_backup(keyed, "a")
    backup("confirm", "the file server", "--folder", folder)
    assert reported(keyed) == active(keyed)


@pytest.mark.security
def test_a_retraction_also_covers_later_automatic_backups(keyed, backup, folder):
    save_backup(keyed, "a")
    backup("keep", folder, "--place", "the file server")
    backup("retract")
    backup("keep", folder)
    assert (reported(keyed), reported(keyed, DRILL)) == ([], [])
    backup("confirm", "in the safe", status=1)


@pytest.mark.security
def test_a_restored_node_counts_its_file_only_after_a_new_statement(keyed, backup, folder):
    backup("keep", folder, "--place", "the file server")
    lose_and_restore(keyed, "a", make_backup(keyed, "a"))
    assert (reported(keyed), SavedCopy(keyed.store("a")).mirror) == ([], ("", ""))
    backup("confirm", "in the safe")
    assert reported(keyed) == active(keyed)


@pytest.mark.released
@pytest.mark.parametrize(
    ("settings", "counts"),
    [
        ({}, False),
        ({PLACE: "a safe, for earlier shares"}, False),
        ({PASSWORD_STATE: "confirmed"}, False),
        ({PASSWORD_STATE: "confirmed", PLACE: "a safe"}, True),
    ],
    ids=["server", "server with an earlier kit", "laptop without a kit", "laptop with a kit"],
)
def test_of_the_records_of_0_7_0_only_a_laptops_confirmed_kit_counts(keyed, settings, counts):
    store = keyed.store("a")
    for event in (BACKUP, DRILL, "saved_copy"):
        store.set_setting(f"last_{event}", json.dumps({"time": 1000, "sets": active(keyed)}))
        store.set_setting(f"last_{event}_more", json.dumps({"time": 1000, "sets": []}))
    for name, value in settings.items():
        store.set_setting(name, value)
    keyed.announce("a")
    expected = {"time": 1000, "sets": active(keyed)} if counts else {"time": 1001, "sets": []}
    assert load_backup_status(store) == {BACKUP: expected, DRILL: expected}
    assert any(keyed.mailbox.saved.values()) == counts
