"""Tests of the pages on which a holder backs up the node and freezes a vault without a terminal."""

from contextlib import closing

import pytest

from signers.backups import backup_restore, file_format
from signers.backups.password import generate_password
from signers.store import backup_records
from signers.store.engine.encryption import parse_password
from signers.web import backup_pages
from signers.web.rendering import PageRenderer
from tests.signers.http_server import reply, server
from tests.signers.platforms.helpers import has_mode
from tests.signers.web.page_client import Browser
from tests.signers.world import VAULT
from tests.waiting import wait_for

PASSWORD = "a password for the backup"


@pytest.fixture
def browser(keyed):
    with closing(Browser(keyed)) as made:
        yield made


def recorded_events(world):
    return [event for event, value in backup_records.load_backup_status(world.store("a")).items() if value]


def test_r30_a_backup_with_a_new_password_is_tested_and_stays_on_the_nodes_disk(keyed, browser):
    token, folder = browser.open(), keyed.folder / "a.backups"
    for password, again, reason in ((PASSWORD, PASSWORD + "x", "differ"), ("short", "short", "at least 12")):
        response, text = browser.post("/backup/save", token=token, password=password, again=again)
        assert (response.status, reason in text.partition("That did not work")[2][:100]) == (400, True)
    assert browser.post("/backup/save", token="guess", password=PASSWORD, again=PASSWORD)[0].status == 403
    assert browser.post("/backup/download", token=token, password=PASSWORD)[0].status == 400
    assert (folder.exists(), recorded_events(keyed)) == (False, [])

    _, text = browser.post("/backup/save", token=token, password=PASSWORD, again=PASSWORD)
    (path,) = folder.iterdir()
    assert str(path) in text
    assert PASSWORD not in text
    assert has_mode(path, 0o600)
    assert len(backup_restore.verify_backup(file_format.read(path), parse_password(PASSWORD)).shares) == 1
    assert recorded_events(keyed) == []
    browser.post("/backup/confirm", token=token, place="the safe")
    assert recorded_events(keyed) == ["backup", "drill"]
    keyed.sync("a")
    assert keyed.mailbox.calls[-1][1]["backups"]["drill"]


def test_r30_a_download_needs_the_password_of_the_automatic_backups(keyed, browser, tmp_path):
    token, password = browser.open(), generate_password()
    password_file = keyed.folder / "a.backup-password"
    password_file.write_text(password + "\n")
    password_file.chmod(0o600)
    assert password not in browser.get("/backup")[1]
    response, text = browser.post("/backup/download", token=token, password=PASSWORD)
    assert (response.status, "quorate-backup/1" in text, recorded_events(keyed)) == (400, False, [])

    response, text = browser.post(
        "/backup/download", token=token, password=password.lower().replace("-", " ")
    )
    assert response.headers["Content-Disposition"].startswith("attachment")
    saved = tmp_path / "downloaded.quorate"
    saved.write_bytes(text.encode(errors="surrogateescape"))
    assert len(backup_restore.verify_backup(file_format.read(saved), parse_password(password)).shares) == 1
    assert not list(keyed.state("a").glob("download-*"))


def test_r30_the_page_accepts_five_wrong_backup_passwords_an_hour(keyed, browser, monkeypatch):
    token, password_file = browser.open(), keyed.folder / "a.backup-password"
    password_file.touch(mode=0o600)
    password_file.write_text(PASSWORD + "\n")

    def statuses(*passwords):
        return [browser.post("/backup/download", token=token, password=each)[0].status for each in passwords]

    assert statuses(*["a wrong password"] * 4, PASSWORD) == [400] * 4 + [200]
    assert statuses(*["a wrong password"] * 5, PASSWORD) == [400] * 5 + [429]
    # A new process of the page has no more attempts.
    response = backup_pages.BackupPages(keyed.nodes["a"], PageRenderer()).respond(
        "POST", "/backup/download", {"password": PASSWORD}
    )
    assert (response.status, "try again after" in response.text) == (429, True)
    assert "wrong_backup_password" in {entry.code for entry in keyed.store("a").log_entries()}
    later = backup_pages.clock() + 3600 * 1000
    monkeypatch.setattr(backup_pages, "clock", lambda: later)
    assert statuses(PASSWORD) == [200]


def test_a_freeze_takes_effect_on_the_node_even_if_the_coordinator_refuses_it(keyed, browser):
    token, store, path = browser.open(), keyed.store("a"), f"/freeze/{VAULT}"
    assert path in browser.get("/vaults")[1]
    assert "Freeze this vault" in browser.get(path)[1]
    assert browser.post(path, token="guess")[0].status == 403
    assert "no_anchor" in browser.post("/freeze/unknown", token=token)[1]
    assert not store.freezes.active(VAULT)

    with server(reply({}, 503)) as (url, _):
        store.set_setting("coordinator", url)
        assert browser.post(path, token=token, reason="odd")[0].status == 303
        assert "the other nodes have not been told" in browser.get("/")[1]
    assert [freeze.reason for freeze in store.freezes.active(VAULT)] == ["odd"]
    with server(reply({})) as (url, received):
        store.set_setting("coordinator", url)
        assert browser.post(path, token=token, reason="odd payment")[0].status == 303
        wait_for(lambda: browser.work() or "not been told" not in browser.get("/")[1])
    assert [b"odd payment" in body for _, _, body in received].count(True) == 1
    assert "Lift the freeze" in browser.get("/vaults")[1]


def test_r30_the_access_code_cannot_put_a_backup_with_another_password_among_the_automatic_ones(
    keyed, browser
):
    (keyed.folder / "a.backup-password").write_text(generate_password())
    response, text = browser.post("/backup/save", token=browser.open(), password=PASSWORD, again=PASSWORD)
    assert (response.status, "has a backup password" in text) == (400, True)
    assert not (keyed.folder / "a.backups").exists()
