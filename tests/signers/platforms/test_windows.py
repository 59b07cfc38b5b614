"""Tests of the code for Windows. Only bin/campaign windows collects them."""

import os
import socket
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from signers.errors import NodeError
from signers.platforms import processes, windows_api, windows_desktop
from signers.platforms.program import set_start_at_login
from signers.platforms.system_tools import run_tool
from signers.web.server import PageServer
from tests.signers.platforms.helpers import signer


def test_the_task_scheduler_gets_a_task_without_a_window_or_time_limit(tmp_path, monkeypatch):
    submitted = {}

    def record(*arguments):
        if "/xml" in arguments:
            task = ElementTree.parse(arguments[arguments.index("/xml") + 1])  # noqa: S314
            for path in ("Exec/{*}Command", "Exec/{*}Arguments", "LogonTrigger/{*}UserId"):
                submitted[path.partition("}")[2]] = task.findtext(".//{*}" + path)
        return run_tool(*arguments)

    # Wine stores a task's settings, but drops its trigger and action.
    monkeypatch.setattr(windows_desktop, "run_tool", record)
    tasks = Path(os.environ["SYSTEMROOT"], "System32/Tasks")
    before = set(tasks.glob("quorate-*"))
    set_start_at_login(tmp_path, ["replaced"])
    set_start_at_login(tmp_path, ["--state", r"C:\Zoë & Co\node", "app"])
    (file,) = set(tasks.glob("quorate-*")) - before
    task = file.read_text(encoding="utf-8-sig")
    assert submitted == {
        "Command": f'"{Path(sys.executable).with_name("pythonw.exe")}"',
        "Arguments": r'-P -m signers --state "C:\Zoë & Co\node" app',
        "UserId": windows_api.current_user(),
    }
    assert "<StopIfGoingOnBatteries>false<" in task
    assert "<ExecutionTimeLimit>PT0S<" in task
    set_start_at_login(tmp_path, None)
    assert not file.exists()
    with pytest.raises(NodeError, match="exited with status"):
        set_start_at_login(tmp_path, None)


def test_a_command_keeps_its_backslashes_and_apostrophes():
    words = [r"C:\Program Files\key.exe", r"\\server\O'Neil#1"]
    assert processes.split_command(processes.join_command(words)) == words


def test_output_to_a_pipe_is_utf8():
    code = "from signers.platforms import processes; processes.prepare_process(); print('鍵')"
    assert subprocess.check_output([sys.executable, "-c", code]).decode().strip() == "鍵"


def test_the_page_does_not_share_its_port():
    with PageServer(0) as server:
        assert not server.socket.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR)


def test_systemd_units_are_refused(tmp_path):
    assert "Windows has no systemd" in signer(tmp_path, "unit").output


def test_a_new_node_is_outside_the_roaming_profile_and_an_older_one_stays(tmp_path, monkeypatch):
    monkeypatch.setenv("USERPROFILE", str(tmp_path))
    monkeypatch.setenv("LOCALAPPDATA", str(tmp_path / "Local"))
    assert windows_desktop.find_default_folder() == tmp_path / "Local/.quorate"
    for folder in (tmp_path / ".quorate", tmp_path / "Local/.quorate"):
        (folder / "node").mkdir(parents=True)
        assert windows_desktop.find_default_folder() == folder


def test_the_machine_has_an_id():
    assert len(windows_desktop.read_machine_id()) == 36


def test_the_browser_for_http_links_gets_a_plain_path():
    program, page = windows_desktop.find_browser_command(Path(r"C:\Zoë\start.html"))
    assert (Path(program).suffix, page) == (".exe", r"C:\Zoë\start.html")
