"""Tests of the code for Linux, and of the code for macOS against Apple's manual pages."""

import errno
import fcntl
import os
import plistlib
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from signers.cli.context import CliContext
from signers.desktop.launcher import Launcher
from signers.errors import NodeError
from signers.platforms import linux_desktop, macos_desktop, program
from signers.platforms.systemd_units import parse_state_folder
from signers.store.engine.encryption import write_new_private_file
from signers.store.engine.opening import open_database
from signers.store.tables.ban_file import BanFile
from tests.services.systemd import check_units

ARGUMENTS = ["--state", '/home/Zoë & "100%" $HOME', "app"]
F_FULLFSYNC = 51


@pytest.fixture
def mac(monkeypatch):
    """Offer F_FULLFSYNC, and record the calls of fcntl and fsync."""
    calls = Mock()
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", calls.fcntl)
    monkeypatch.setattr(os, "fsync", calls.fsync)
    return calls


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    return tmp_path


@pytest.mark.core
def test_a_mac_flushes_the_drive_for_a_file_its_folder_and_the_bans(mac, tmp_path):
    write_new_private_file(tmp_path / "file", b"")
    BanFile(tmp_path).prepare()
    assert [call.args[1:] for call in mac.mock_calls] == [(F_FULLFSYNC,)] * 3


@pytest.mark.core
def test_a_mac_falls_back_to_fsync_only_where_the_flush_is_unsupported(mac, tmp_path):
    mac.fcntl.side_effect = OSError(errno.ENOTSUP, "Not supported")
    write_new_private_file(tmp_path / "on a share", b"")
    assert mac.fsync.call_count == 2
    mac.fcntl.side_effect = OSError(errno.EIO, "Disk failed")
    with pytest.raises(NodeError, match="Disk failed"):
        write_new_private_file(tmp_path / "on a bad disk", b"")


@pytest.mark.core
def test_start_at_login_installs_a_launch_agent_on_macos(home, monkeypatch):
    monkeypatch.setattr(program, "desktop", macos_desktop)
    program.set_start_at_login(home, ["replaced"])
    program.set_start_at_login(home, ARGUMENTS)
    (file,) = (home / "Library/LaunchAgents").iterdir()
    agent = plistlib.loads(file.read_bytes())
    assert file.name == f"{agent.pop('Label')}.plist"
    assert agent == {
        "ProgramArguments": [*program.own_command(), *ARGUMENTS],
        "RunAtLoad": True,
        "KeepAlive": {"SuccessfulExit": False},
        "ThrottleInterval": 30,
        "ProcessType": "Interactive",
        "AssociatedBundleIdentifiers": ["quorate.signer"],
    }
    program.set_start_at_login(home, None)
    assert not file.exists()


def test_start_at_login_installs_one_user_unit_per_node_on_linux(home, monkeypatch):
    monkeypatch.setattr(linux_desktop, "run_tool", systemctl := Mock())
    folder = home / ".config/systemd/user"
    program.set_start_at_login(home / "first", ARGUMENTS)
    (unit,) = folder.iterdir()
    systemctl.assert_called_once_with("systemctl", "--user", "enable", unit.name)
    assert parse_state_folder(unit.read_text()) == ARGUMENTS[1]
    assert "Restart=on-failure" in unit.read_text()
    check_units(folder, home, "--user")
    program.set_start_at_login(home / "second", ARGUMENTS)
    program.set_start_at_login(home / "first", None)
    systemctl.assert_called_with("systemctl", "--user", "disable", unit.name)
    assert [each != unit for each in folder.iterdir()] == [True]


@pytest.mark.core
def test_start_at_login_fails_with_an_explanation_on_linux_without_systemd(home, monkeypatch):
    monkeypatch.setenv("PATH", str(home))
    with pytest.raises(NodeError, match="start at login: systemctl cannot be started"):
        program.set_start_at_login(home, ARGUMENTS)


def test_a_second_connection_keeps_the_locks_of_the_first(tmp_path):
    """Without the lock, another process deletes the write-ahead log when it closes the database."""
    read = "import sqlite3; c = sqlite3.connect('node.sqlite3'); c.execute('SELECT * FROM t'); c.close()"
    with closing(open_database(tmp_path)) as first:
        first.execute("CREATE TABLE t (a)")
        with closing(open_database(tmp_path)):
            subprocess.run([sys.executable, "-c", read], cwd=tmp_path, check=True)
            assert (tmp_path / "node.sqlite3-wal").exists()


@pytest.mark.core
def test_a_translocated_app_is_not_started_at_login(home, monkeypatch):
    monkeypatch.setattr(program, "desktop", macos_desktop)
    monkeypatch.setattr(sys, "executable", "/private/var/folders/x/T/AppTranslocation/1/d/signer")
    with pytest.raises(NodeError, match="drag it to Applications"):
        program.set_start_at_login(home, ARGUMENTS)
    assert not list(home.rglob("*.plist"))


@pytest.mark.core
def test_the_launcher_of_a_mac_starts_the_app_through_launchd(monkeypatch):
    jobs = []

    def launchctl(*arguments):
        assert arguments[:3] == ("/bin/launchctl", "bootstrap", f"gui/{os.getuid()}")
        jobs.append(plistlib.loads(Path(arguments[3]).read_bytes()))

    monkeypatch.setattr(macos_desktop, "run_tool", launchctl)
    for _ in range(2):
        macos_desktop.start_in_background(ARGUMENTS)
    assert jobs[0]["Label"] != jobs[1]["Label"]
    assert (jobs[0]["ProgramArguments"], jobs[0]["AbandonProcessGroup"]) == (ARGUMENTS, True)


@pytest.mark.core
def test_only_a_new_node_in_the_default_folder_is_excluded_from_time_machine(home, monkeypatch):
    monkeypatch.setattr("signers.cli.context.desktop", macos_desktop)
    monkeypatch.setattr(macos_desktop, "run_tool", tmutil := Mock())
    for folder in (None, None, home / "server"):
        with CliContext(folder).open_node_store(create=True):
            pass
    state = home / ".quorate/node"
    tmutil.assert_called_once_with(
        "/usr/bin/tmutil", "addexclusion", str(state), f"{state}.backups", f"{state}.app"
    )


@pytest.mark.core
def test_a_mac_is_identified_by_its_hardware(monkeypatch):
    monkeypatch.setattr(macos_desktop, "run_tool", lambda *_: plistlib.dumps([{"IOPlatformUUID": "A-1"}]))
    assert macos_desktop.read_machine_id() == "A-1"


@pytest.mark.core
@pytest.mark.parametrize("desktop", [linux_desktop, macos_desktop])
def test_the_page_opens_in_the_program_for_http_links(home, monkeypatch, desktop):
    handlers = [
        {"LSHandlerContentType": "public.html", "LSHandlerRoleAll": "editor"},
        {"LSHandlerURLScheme": "http", "LSHandlerRoleAll": "firefox"},
    ]
    (settings := home / macos_desktop._HANDLERS).parent.mkdir(parents=True)
    settings.write_bytes(plistlib.dumps({"LSHandlers": handlers}))
    monkeypatch.setattr(linux_desktop, "run_tool", lambda *_: b"firefox\n")
    monkeypatch.delenv("BROWSER", raising=False)
    monkeypatch.setattr("signers.desktop.launcher.desktop", desktop)
    monkeypatch.setattr("signers.platforms.processes.ChildProcess", start := Mock())
    monkeypatch.setattr("webbrowser.open", fallback := Mock())
    Launcher(home).open_browser()
    assert (start.call_args.args[0][-2], fallback.called) == ("firefox", False)
    start.side_effect = FileNotFoundError
    Launcher(home).open_browser()
    fallback.assert_called_once_with((home / "quorate-signer-start.html").as_uri())


@pytest.mark.core
def test_repeated_automatic_starts_show_an_error_once(home, monkeypatch):
    monkeypatch.setattr(Launcher, "open_browser", opened := Mock())
    monkeypatch.setattr("signers.desktop.launcher.time", Mock(strftime=lambda _: "today"))
    for error, always, count in (
        ("locked", False, 1),
        ("locked", False, 1),
        ("locked", True, 2),
        ("é", False, 3),
    ):
        Launcher(home).show_error(error, always=always)
        assert opened.call_count == count


def test_windows_gets_the_start_page_as_a_path_without_percent_encoding(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path / "J\u00fcrgen"))
    launcher = Launcher(tmp_path)
    monkeypatch.setattr("signers.desktop.launcher.os", SimpleNamespace(name="nt", environ={"BROWSER": ""}))
    monkeypatch.setattr("webbrowser.open", opened := Mock())
    launcher.open_browser()
    opened.assert_called_once_with(str(tmp_path / "J\u00fcrgen" / "quorate-signer-start.html"))
