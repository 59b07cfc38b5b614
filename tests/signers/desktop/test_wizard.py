"""Tests of the wizard's steps and of the backup password, with real nodes."""

import re
import time
from unittest.mock import Mock

import pytest

from signers.backups import backup_restore, file_format
from signers.backups.automatic import AutomaticBackups
from signers.backups.saved_copy import SavedCopy
from signers.desktop.launcher import Launcher
from signers.desktop.welcome import WelcomePage
from signers.errors import NodeError, RefusalError
from signers.store.engine import encryption
from signers.web.backup_pages import MAX_PASSWORD_ATTEMPTS
from tests.signers.desktop.pages import ORIGIN, Visitor, start_page
from tests.signers.holder_actions import change_policy
from tests.signers.web.page_client import hidden_fields, words
from tests.signers.world import VAULT

WRONG = "not the backup password"


def let_time_pass(monkeypatch, seconds):
    later = time.time() + seconds
    monkeypatch.setattr(time, "time", lambda: later)


@pytest.mark.core
def test_the_wizard_resumes_at_each_step_after_a_restart(world, tmp_path):
    visitor = Visitor(start_page(world.nodes["a"]))

    def resumed():
        visitor.page = start_page(world.restart("a"))
        return visitor.destination()

    assert resumed() == "/setup/passkey"
    assert visitor.destination("/setup/backup") == "/"
    assert visitor.get("/overview").status == 200
    visitor.post("/setup/skip", step="passkey")
    form = visitor.get("/messages").text
    assert resumed() == "/messages"
    assert words(visitor.get("/messages").text) == words(form)
    password = visitor.read_password()
    assert resumed() == "/setup/password"
    visitor.post("/setup/password", password=password.lower().replace("-", " "))
    assert resumed() == "/pairing"
    request = world.open_request()
    world.sync()
    path = visitor.destination(resumed())
    assert path == f"/request/{request.digest}"
    visitor.post(f"{path}/approve", **hidden_fields(visitor.get(path).text, "approve"))
    assert "Keep this computer on" in visitor.get(resumed()).text
    world.approve(request, "b", "c")
    world.finish(request)
    assert visitor.post("/backup/download", password=WRONG).status == 400
    assert "Test and download" in visitor.get(resumed()).text
    (tmp_path / "copy").write_bytes(visitor.download(password))
    assert resumed() == "/setup/backup"
    visitor.post("/backup/confirm", place="two sticks")
    assert resumed() == ""
    backup = file_format.read(tmp_path / "copy")
    assert backup_restore.verify_backup(backup, encryption.parse_password(password)).shares
    assert not [path for path in world.state("a").glob("node.*") if password.encode() in path.read_bytes()]
    assert "Save a new recovery kit" not in visitor.get("/").text
    SavedCopy(world.store("a")).record("of earlier shares")
    assert "Save a new recovery kit" in visitor.get("/").text


@pytest.mark.core
def test_a_node_accepts_no_share_before_the_password_is_written_down(world):
    node = world.nodes["a"]
    visitor = Visitor(start_page(node))
    request = world.open_request()
    world.sync()
    visitor.read_password()
    assert "step_required" in visitor.post("/setup/skip", step="password").text
    for _ in range(MAX_PASSWORD_ATTEMPTS + 1):
        assert visitor.post("/setup/password", password=WRONG).status == 400
    with pytest.raises(RefusalError, match="write down the backup password"):
        node.approve(node.store.requests.get(request.digest))
    visitor.confirm_password()
    world.sync()
    assert node.store.requests.get(request.digest).verdict == "ask"
    assert not visitor.read_password()


def test_a_backup_without_a_share_does_not_finish_the_wizard(world):
    visitor = Visitor(start_page(world.nodes["a"]))
    visitor.save_kit(visitor.confirm_password())
    assert visitor.destination() == "/pairing"


def test_an_old_session_can_neither_see_nor_replace_the_backup_password_once_shares_exist(keyed, monkeypatch):
    old = Visitor(start_page(keyed.nodes["a"]))
    let_time_pass(monkeypatch, 601)
    assert not old.read_password()
    fresh = Visitor(old.page)
    password = fresh.confirm_password()
    assert old.post("/setup/new-password").status == 403
    old.save_kit(password)
    fresh.post("/setup/new-password")
    assert fresh.confirm_password() != password
    assert fresh.post("/backup/confirm", place="the kit with the lost password").status == 400
    assert fresh.destination() == "/setup/backup"


@pytest.mark.core
def test_a_password_file_is_kept_and_can_be_neither_seen_nor_guessed(world):
    backups = AutomaticBackups(world.nodes["a"])
    encryption.write_private_text(backups.password_file, "quorate-backup-of-the-timer")
    visitor = Visitor(start_page(world.nodes["a"]))
    assert not visitor.read_password()
    request = world.open_request()
    world.sync()
    assert world.store("a").requests.get(request.digest).code == "no_backup_password"
    for _ in range(MAX_PASSWORD_ATTEMPTS):
        visitor.post("/setup/password", password=WRONG)
    assert "try again after" in visitor.post("/setup/password", password="quorate-backup-of-the-timer").text


@pytest.mark.core
def test_all_sessions_are_revoked_after_another_program_has_used_the_port(world):
    node = world.nodes["a"]
    before = Visitor(start_page(node))
    during = Visitor(start_page(node, taken_port=2))
    assert "Another program is using port 2" in during.get("/app").text
    before.page = during.page = start_page(node)
    assert (before.get("/app").status, during.get("/app").status) == (403, 403)


def test_disabling_start_at_login_survives_a_restart(world):
    calls = []
    Visitor(start_page(world.nodes["a"], set_start_at_login=calls.append)).post("/app/manual-start")
    visitor = Visitor(start_page(world.nodes["a"], set_start_at_login=calls.append))
    assert "does not start when" in visitor.get("/app").text
    visitor.post("/app/start-at-login")
    assert calls == [True, False, True]


@pytest.mark.core
def test_broken_rules_and_a_failed_start_at_login_are_shown(world):
    def fail(enabled):
        raise NodeError("login_item_failed", "cannot change the start at login")

    world.nodes["a"].policy_path.write_text("[")
    text = Visitor(start_page(world.nodes["a"], set_start_at_login=fail)).get("/app").text
    assert "cannot change the start at login" in text
    assert "until its rules are fixed" in text


@pytest.mark.core
def test_joining_and_restoring_need_the_session_its_token_and_a_retired_node():
    links = []
    visitor = Visitor(WelcomePage(links.append, None, None))
    assert visitor.post("/join", link="forged", token="wrong").status == 403
    upload = f'--b\r\nContent-Disposition: form-data; name="token"\r\n\r\n{visitor.token}\r\n--b--\r\n'
    assert "you have not confirmed" in visitor.send("POST", "/restore", upload.encode(), b"--b").text
    assert visitor.send("POST", "/restore", b"\xff").status == 403
    visitor.post("/join", link="mine")
    visitor.cookie += "x"
    assert visitor.post("/join", link="of a stranger").status == 403
    assert links == ["mine"]


def test_the_browser_opens_only_an_invitation_to_an_account_and_only_on_request():
    visitor, link = Visitor(WelcomePage(len, None, None)), f"{ORIGIN}/account/recover#a&node=b"
    assert visitor.post("/join", link=f"<{link}>", open="on").headers == {"Refresh": f"0; url={link}"}
    assert visitor.post("/join", link=link).status == 303
    assert visitor.post("/join", link=f"{ORIGIN}/#node=b", open="on").status == 303


@pytest.mark.core
def test_a_ticket_works_once_and_for_five_minutes(tmp_path, monkeypatch):
    monkeypatch.setattr("pathlib.Path.home", lambda: tmp_path)
    launcher, tickets = Launcher(tmp_path), []
    for _ in range(2):
        launcher.write_login_page(ORIGIN)
        tickets.append(re.search(r"ticket=([\w-]+)", next(tmp_path.glob("*.html")).read_text())[1])
    assert [launcher.redeem(each) for each in ("", "é", tickets[0], tickets[0])] == [
        False,
        False,
        True,
        False,
    ]
    let_time_pass(monkeypatch, 301)
    assert not launcher.redeem(tickets[1])


@pytest.mark.core
def test_a_session_alone_cannot_replace_the_password_before_the_first_share(world, monkeypatch):
    visitor = Visitor(start_page(world.nodes["a"]))
    password = visitor.confirm_password()
    let_time_pass(monkeypatch, 601)
    assert visitor.post("/setup/new-password").status == 403
    assert AutomaticBackups(world.nodes["a"]).password().value == password.encode()


@pytest.mark.core
def test_an_unreadable_request_does_not_block_a_freeze_during_the_wizard(keyed):
    change_policy(keyed)
    keyed.sync("a")
    keyed.store("a").database.execute("UPDATE requests SET intent = '{}'")
    visitor = Visitor(start_page(keyed.nodes["a"]))
    assert {visitor.get(path).status for path in ("/overview", "/vaults", f"/freeze/{VAULT}")} == {200}


def test_the_app_leaves_a_node_alone_that_another_process_runs(world, tmp_path, monkeypatch):
    monkeypatch.setattr("pathlib.Path.home", lambda: tmp_path)
    monkeypatch.setattr("signers.desktop.launcher.Launcher.open_browser", opened := Mock())
    for name in ("logging.basicConfig", "signers.desktop.process.RotatingFileHandler"):
        monkeypatch.setattr(name, lambda *arguments, **options: True)
    monkeypatch.setattr("signers.web.server.PageServer.preferring", lambda port: pytest.fail("it started"))
    assert world.store("a").database.lock()
    assert "already_running" in world.command("a", "app").output
    opened.assert_called_once_with()
    assert not AutomaticBackups(world.nodes["a"]).has_password


def test_the_wizard_skips_the_passkey_step_on_a_node_that_has_a_share(keyed):
    assert Visitor(start_page(keyed.nodes["a"])).destination() == "/messages"
