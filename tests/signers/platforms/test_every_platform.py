"""Tests of the promises that the code for every platform keeps."""

import signal
import subprocess
import sys
import time

import pytest

from signers.daemon import StopSignal, raise_on_stop_signal
from signers.errors import NodeError
from signers.input_files import read_private_file
from signers.platforms import processes
from signers.platforms.program import hold_lock, own_command
from signers.platforms.system_tools import run_tool
from signers.store.engine import external_key_command
from signers.store.engine.encryption import write_new_private_file
from signers.store.engine.opening import ensure_private_folder
from signers.store.tables.ban_file import BanFile
from tests.signers.platforms.helpers import set_mode

HOLD = """
import sys, time, pathlib
from signers.platforms.program import hold_lock
with hold_lock(pathlib.Path(sys.argv[1])) as held:
    print(held, flush=True)
    time.sleep(900)
"""
START = "import subprocess, sys; subprocess.run(sys.argv[1:], stdout=sys.stdout)"


def is_free(path):
    with hold_lock(path) as held:
        return held


def test_a_kill_ends_a_process_with_its_children_and_frees_their_lock(tmp_path):
    lock = tmp_path / "lock"
    command = [sys.executable, "-c", START, sys.executable, "-c", HOLD, str(lock)]
    with processes.ChildProcess(command, subprocess.PIPE) as process:
        try:
            assert process.stdout.readline().strip() == b"True"
            assert not is_free(lock)
        finally:
            process.kill()
    while not is_free(lock):
        time.sleep(0.01)


@pytest.mark.parametrize("number", processes.STOP_SIGNALS)
def test_each_stop_signal_raises_stop_signal(number):
    with pytest.raises(StopSignal), raise_on_stop_signal():
        signal.raise_signal(number)


def test_new_files_and_folders_are_private_and_others_are_refused(tmp_path):
    folder = tmp_path / "Zoë 鍵" / "node"
    ensure_private_folder(folder)
    write_new_private_file(file := folder / "secret", b"a\nb")
    assert read_private_file(file) == b"a\nb"
    set_mode(file, 0o644)
    with pytest.raises(NodeError, match="accessible to other users"):
        read_private_file(file)
    set_mode(folder, 0o755)
    with pytest.raises(NodeError, match="other users can access"):
        ensure_private_folder(folder)


def test_a_new_file_never_replaces_another(tmp_path):
    file = tmp_path / "file"
    with pytest.raises(NodeError, match="exists"):
        write_new_private_file(file, b"second", check=lambda _: file.write_bytes(b"first"))
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"first"]


def test_the_ban_file_round_trips_entries_that_contain_newline_bytes(tmp_path):
    file, bans = BanFile(tmp_path), {(b"\n\x1a" * 16, 10), (b"\r\n" * 16, 13)}
    file.prepare()
    assert all(map(file.add, bans))
    assert file.all() == bans


def key_command(code):
    return external_key_command.run_key_command(processes.join_command([sys.executable, "-c", code]))


def test_a_key_command_gives_its_key_or_its_error(monkeypatch):
    assert key_command("print('ab' * 32)").value == b"\xab" * 32
    with pytest.raises(NodeError, match="status 1: denied"):
        key_command("raise SystemExit('denied')")
    with pytest.raises(NodeError, match="too much output"):
        key_command("while True: print('x' * 999)")
    monkeypatch.setattr(external_key_command, "TIMEOUT_S", 0.1)
    with pytest.raises(NodeError, match="timed out"):
        key_command("import time; time.sleep(900)")


def test_the_error_of_a_system_tool_does_not_include_its_secret_input():
    with pytest.raises(OSError, match=r"exited with status 1$"):
        run_tool(sys.executable, "-c", "raise SystemExit(input())", secret_input=b"secret\n")


def test_the_program_can_start_itself_from_any_folder(tmp_path):
    assert b"version" in subprocess.check_output([*own_command(), "--version"], cwd=tmp_path)
