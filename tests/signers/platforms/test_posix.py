"""Tests of the code for Linux, and of the code for macOS against Apple's manual pages."""

import errno
import fcntl
import os
import plistlib
import subprocess
import sys
from contextlib import closing
from unittest.mock import Mock

import pytest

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


def test_a_mac_flushes_the_drive_for_a_file_its_folder_and_the_bans(mac, tmp_path):
    write_new_private_file(tmp_path / "file", b"")
    BanFile(tmp_path).prepare()
    assert [call.args[1:] for call in mac.mock_calls] == [(F_FULLFSYNC,)] * 3


def test_a_mac_falls_back_to_fsync_only_where_the_flush_is_unsupported(mac, tmp_path):
    mac.fcntl.side_effect = OSError(errno.ENOTSUP, "Not supported")
    write_new_private_file(tmp_path / "on a share", b"")
    assert mac.fsync.call_count == 2
    mac.fcntl.side_effect = OSError(errno.EIO, "Disk failed")
    with pytest.raises(NodeError, match="Disk failed"):
        write_new_private_file(tmp_path / "on a bad disk", b"")


def test_start_at_login_installs_a_launch_agent_on_macos(home, monkeypatch):
    monkeypatch.setattr(program, "desktop", macos_desktop)
    program.set_start_at_login(home, ["replaced"])
    program.set_start_at_login(home, ARGUMENTS)
    (file,) = (home / "Library/LaunchAgents").iterdir()
    agent = plistlib.loads(file.read_bytes())
    assert file.name == f"{agent.pop('Label')}.plist"
    assert agent == {"ProgramArguments": [*program.own_command(), *ARGUMENTS], "RunAtLoad": True}
    program.set_start_at_login(home, None)
    assert not file.exists()


def test_start_at_login_installs_one_user_unit_per_node_on_linux(home, monkeypatch):
    monkeypatch.setattr(linux_desktop, "run_tool", systemctl := Mock())
    folder = home / ".config/systemd/user"
    program.set_start_at_login(home / "first", ARGUMENTS)
    (unit,) = folder.iterdir()
    systemctl.assert_called_once_with("systemctl", "--user", "enable", unit.name)
    assert parse_state_folder(unit.read_text()) == ARGUMENTS[1]
    check_units(folder, home, "--user")
    program.set_start_at_login(home / "second", ARGUMENTS)
    program.set_start_at_login(home / "first", None)
    systemctl.assert_called_with("systemctl", "--user", "disable", unit.name)
    assert [each != unit for each in folder.iterdir()] == [True]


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
