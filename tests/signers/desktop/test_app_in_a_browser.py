"""Tests of the real `app` command in Chromium: starting, quitting, failing and restoring."""

import re
import shlex
from contextlib import closing
from pathlib import Path
from zipfile import ZipFile

import pytest

from signers.backups import backup_restore, file_format
from signers.backups.password import generate_password
from signers.store.engine import encryption
from tests.services.browser import chromium, tab
from tests.signers.desktop.browser_steps import join, press, see
from tests.signers.desktop.computer import Computer, take_password
from tests.signers.desktop.pages import Visitor, start_page
from tests.signers.http_server import enrolment_handler, reply, server
from tests.waiting import wait_for


@pytest.fixture
def computer(tmp_path):
    with closing(Computer(tmp_path / "Zoë's home")) as made:
        yield made


@pytest.fixture
def at(computer):
    with chromium() as browser, tab(browser, f"http://127.0.0.1:{computer.port}") as made:
        yield made


@pytest.fixture
def coordinator():
    """Yield the URL of a coordinator that enrols nodes, and is otherwise out of service."""
    enrol = enrolment_handler({"taken": "another node"})
    with server(
        lambda request, body: (enrol if "enrol" in request.path else reply(b"", 503))(request, body)
    ) as made:
        yield made[0]


@pytest.mark.story
def test_the_app_joins_opens_again_quits_and_starts_at_login(computer, at, coordinator):
    address = computer.start_app()
    (file,) = computer.home.glob("*.html")
    assert (address, file.stat().st_mode & 0o777) == (file.as_uri(), 0o600)
    ticket = re.search(r"/open\?ticket=[\w-]+", file.read_text())[0]
    at.page.goto(address)
    join(at, f"{coordinator}/#node=taken")
    see(at, "was used by another node")
    at.keep_all("app-join")
    assert not file.exists()
    assert not computer.state.exists()
    join(at, f"{coordinator}/#node=code")
    see(at, "You have joined")
    wait_for(lambda: "Your node is offline" in at.page.reload().text(), seconds=120)
    at.keep_all("app-passkey")
    press(at, "Skip")
    see(at, "Set up notifications")
    press(at, "Skip")
    see(at, "quorate-backup-")
    take_password(at.page)
    at.keep_all("app-password")
    with tab(at.context.browser, at.origin) as other:
        other.open(ticket, 403)
        other.keep_all("app-login")
        other.page.goto(computer.start_app())
        see(other, "Write down your backup password")
    assert computer.processes[1].wait(60) == 0
    press(at, "Quit")
    see(at, "has stopped")
    assert computer.processes[0].wait(60) == 0

    (unit,) = computer.home.glob(".config/systemd/user/*.service")
    assert computer.calls("systemctl") == [f"--user enable {unit.name}"]
    computer.run(shlex.split(re.search(r"ExecStart=(.*)", unit.read_text())[1]))
    log = computer.state.with_suffix(".app") / "app.log"
    wait_for(lambda: log.read_text().count("event=started") == 2, seconds=120)
    at.page.goto(f"{at.origin}/app")
    see(at, "starts when you log in")
    at.keep_all("app-this-computer")
    assert len(computer.calls("browser")) == 2
    assert not re.search("ticket|quorate-backup-", log.read_text())


@pytest.mark.security
def test_the_app_sends_nothing_to_a_program_on_its_port_and_reports_a_missing_key_file(
    computer, at, coordinator
):
    with server(reply({})) as (url, seen):
        computer.port = int(url.rpartition(":")[2])
        at.page.goto(computer.start_app())
        join(at, f"{coordinator}/#node=code")
        see(at, "You have joined")
        at.page.goto(computer.start_app())
        see(at, f"Another program is using port {computer.port}")
    assert not seen
    computer.close()
    computer.state.with_suffix(".key").unlink()
    at.page.goto(computer.start_app())
    see(at, "node.key does not exist")
    assert computer.processes[-1].wait(60) == 1
    assert not computer.state.with_suffix(".key").exists()


@pytest.mark.story
def test_a_new_laptop_restores_a_backup_and_keeps_its_password(computer, at, coordinator, keyed, tmp_path):
    password, file, damaged = generate_password(), tmp_path / "a.quorate", tmp_path / "cut.quorate"
    secret = encryption.parse_password(password)
    keyed.store("a").set_setting("coordinator", coordinator)
    original = backup_restore.create_backup(keyed.nodes["a"], file, secret)
    damaged.write_bytes(file.read_bytes()[:-100])
    at.page.goto(computer.start_app())
    at.page.get_by_role("link", name="Restore a backup").click()
    see(at, "Your newest recovery kit")
    at.keep_all("app-restore")
    for path, typed, result in (
        (damaged, password, "Nothing was restored"),
        (file, generate_password(), "the password is wrong"),
        (file, password.lower(), "Set up notifications"),
    ):
        assert not computer.state.exists()
        at.page.get_by_label("backup file").set_input_files(path)
        at.page.get_by_label("Backup password").fill(typed)
        at.page.get_by_label("will never run again").check()
        press(at, "Restore")
        see(at, result)
    press(at, "Skip")
    see(at, "No requests are waiting")
    at.page.get_by_role("link", name="say where it is").click()
    at.page.get_by_label("Where are the copies?").fill("two USB sticks")
    press(at, "I have saved the kit away from this computer")
    see(at, "Copies of your current shares: two USB sticks")
    (automatic,) = wait_for(
        lambda: list(computer.state.with_suffix(".backups").glob("*.quorate")), seconds=120
    )
    assert list(backup_restore.verify_backup(file_format.read(automatic), secret).sets()) == list(
        original.sets()
    )
    at.page.goto(f"{at.origin}/backup")
    at.page.get_by_label("Backup password").fill(password)
    with at.page.expect_download() as download:
        press(at, "Test and download a recovery kit")
    at.page.get_by_label("Recovery kit", exact=True).set_input_files(download.value.path())
    at.page.get_by_label("Password of this kit").fill(password)
    press(at, "Test my kit")
    see(at, "they match their certificates")
    at.keep_all("app-kit")
    at.page.goto(Path(ZipFile(download.value.path()).extract("print-this-sheet.html", tmp_path)).as_uri())
    see(at, "Never write the password here")
    at.keep("app-kit-sheet")


@pytest.mark.story
def test_the_offline_mode_shows_the_keys_and_stores_nothing(computer, at, keyed):
    def read_files():
        return {path: path.read_bytes() for path in computer.home.rglob("*") if path.is_file()}

    at.page.goto(computer.start_app())
    at.page.get_by_role("link", name="Recover the keys offline").click()
    at.page.get_by_label("This computer is offline").check()
    before = read_files()
    for name, result in (("a", "Add the kits of 1 more"), ("b", "These kits recover the key")):
        visitor = Visitor(start_page(keyed.nodes[name]))
        password = visitor.confirm_password()
        kit = {"name": "kit.zip", "mimeType": "application/zip", "buffer": visitor.download(password)}
        at.page.get_by_label("Recovery kit", exact=True).set_input_files(kit)
        at.page.get_by_label("Password of this kit").fill(password)
        press(at, "Add this kit")
        see(at, result)
    at.keep_all("app-offline")
    press(at, "Show the private keys")
    see(at, "Ethereum (customer) m/44/60/0/0/100")
    at.page.locator("dd").evaluate_all(
        "all => all.forEach(x => x.textContent = 'x'.repeat(x.innerText.length))"
    )
    at.keep("app-offline-keys")
    press(at, "Quit")
    assert computer.processes[0].wait(60) == 0
    assert read_files() == before
    assert not computer.state.exists()
