"""Tests of fetching the node's key from an external command, with real commands that work and that fail."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from signers.cli import main
from signers.errors import NodeError
from signers.store.engine import external_key_command
from signers.store.engine.external_key_command import run_key_command
from tests.waiting import wait_for

KEY = bytes(range(32)).hex()


def command_failure(command: str) -> tuple[str, str]:
    with pytest.raises(NodeError) as caught:
        run_key_command(command)
    assert KEY not in str(caught.value)
    return caught.value.code, caught.value.message


def script(text: str) -> str:
    return shlex.join(["sh", "-c", text])


@pytest.fixture
def key_program(tmp_path: Path) -> str:
    """Return the command of a program that prints the key."""
    path = tmp_path / "my keeper"
    path.write_text(f"#!/bin/sh\necho {KEY}\n")
    path.chmod(0o700)
    return shlex.quote(str(path))


def test_the_output_of_a_key_command_is_used_as_the_key(key_program: str) -> None:
    assert run_key_command(key_program).value.hex() == KEY
    assert run_key_command(script(f"printf {KEY} | cat")).value.hex() == KEY
    assert KEY not in repr(run_key_command(key_program))


def test_key_command_arguments_get_no_shell_expansion(tmp_path: Path) -> None:
    """No shell: what an argument says is what the program gets."""
    seen = tmp_path / "seen"
    command_failure(
        f"{sys.executable} -c 'import sys; open(sys.argv[1], \"w\").write(sys.argv[2])' {seen} '$HOME;*`id`'"
    )
    assert seen.read_text() == "$HOME;*`id`"


@pytest.mark.core
@pytest.mark.parametrize(
    ("command", "code", "says"),
    [
        ("", "bad_key_command", "empty"),
        ("cat 'open", "bad_key_command", "No closing quotation"),
        ("/no/such/program", "key_command_failed", "program cannot be started: No such file"),
        ("true", "bad_key", "true must print 32 bytes"),
        (script("echo 0102"), "bad_key", "must print 32 bytes"),
        (script(f"echo key: {KEY}"), "bad_key", "must print 32 bytes"),
        (
            script(f"echo {KEY}; exit 3"),
            "key_command_failed",
            "exited with status 3: it printed no error message",
        ),
        (
            script("echo 'permission denied' >&2; exit 1"),
            "key_command_failed",
            "sh exited with status 1: permission denied",
        ),
        (script(f"echo 'not {KEY}' >&2; exit 1"), "key_command_failed", "sh exited with status 1: not ..."),
        ("cat /dev/zero", "bad_key", "printed too much output"),
    ],
)
def test_each_key_command_failure_is_explained_without_quoting_the_key(
    command: str, code: str, says: str
) -> None:
    found, message = command_failure(command)
    assert found == code
    assert says in message


@pytest.mark.parametrize("command", ["sleep 60 & wait", "cat /dev/zero >&2", "exec >&- 2>&-; sleep 60"])
def test_a_key_command_that_hangs_is_killed_with_its_children(
    monkeypatch: pytest.MonkeyPatch, command: str, tmp_path: Path
) -> None:
    monkeypatch.setattr(external_key_command, "TIMEOUT_S", 0.5)
    pid = tmp_path / "pid"
    assert command_failure(script(f"echo $$ > {pid}; {command}"))[0] == "key_command_failed"
    wait_for(lambda: not is_group_alive(pid.read_text().strip()), seconds=20)


def is_group_alive(group: str) -> bool:
    """Return whether any process of the group is running. Zombies do not count."""
    listed = subprocess.run(["ps", "-eo", "pgid=,stat="], capture_output=True, text=True, check=True).stdout
    return any(own == group and state[0] != "Z" for own, state in map(str.split, listed.splitlines()))


def run(folder: Path, *arguments: str) -> Result:
    return CliRunner().invoke(main, ["--state", str(folder), *arguments])


def test_init_unlock_and_change_password_accept_a_key_command(tmp_path: Path, key_program: str) -> None:
    folder = tmp_path / "node"
    assert run(folder, "--key-command", key_program, "init").exit_code == 0
    assert [path.name for path in tmp_path.glob("*.key")] == []
    assert run(folder, "--key-command", key_program, "keys").exit_code == 0
    # The same bytes in a file are the same key.
    key = tmp_path / "elsewhere"
    key.write_text(KEY)
    key.chmod(0o600)
    assert run(folder, "--key-file", str(key), "keys").exit_code == 0
    other = script(f"echo {KEY[::-1]}")
    assert "wrong_key_file" in run(folder, "--key-command", other, "keys").output
    changed = run(folder, "--key-command", key_program, "change-password", "--new-key-command", other)
    assert changed.output == "Changed the password or key that unlocks this node.\n"
    assert run(folder, "--key-command", other, "keys").exit_code == 0
    assert "wrong_key_file" in run(folder, "--key-command", key_program, "keys").output


def test_init_creates_no_node_if_the_key_command_fails(tmp_path: Path) -> None:
    assert "key_command_failed" in run(tmp_path / "node", "--key-command", "false", "init").output
    assert "not_initialised" in run(tmp_path / "node", "info").output
