"""Tests of the systemd units that the `unit` command writes.

`systemd-analyze` must accept them. Because systemd does not run in the test environment, the tests run the
units' command lines themselves.
"""

import json
import os
import re
import shlex
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from signers.backups import backup_restore, file_format
from signers.cli import main, systemd_unit
from signers.platforms import systemd_units
from signers.store.engine.encryption import read_password_file, write_private_text
from signers.workflow.node import open_store
from tests.services.systemd import check_units
from tests.signers.cli.running import as_key_file
from tests.signers.http_server import EMPTY, reply, server
from tests.signers.world import World
from tests.waiting import wait_for

UNITS = ["quorate-node-backup.service", "quorate-node-backup.timer", "quorate-node.service"]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A node whose path would be cut and changed by careless quoting."""
    state = tmp_path / "the 100% $HOME node"
    assert run(state, "--key-file", f"{state}.key", "init").exit_code == 0
    return state


def run(state: Path, *arguments: str) -> Result:
    return CliRunner().invoke(main, ["--state", str(state), *arguments])


def write(state: Path, *arguments: str) -> Path:
    to = state.parent / "units"
    result = run(state, "unit", "--to", str(to), *arguments)
    assert result.exit_code == 0, result.output
    return to


def command(unit: Path) -> list[str]:
    """As systemd reads it: quotes, then %% and $$."""
    (line,) = re.findall(r"^ExecStart=(.*)$", unit.read_text(), re.MULTILINE)
    return [word.replace("%%", "%").replace("$$", "$") for word in shlex.split(line)]


@pytest.mark.parametrize("user", ["daemon", ""])
def test_systemd_accepts_the_units(folder: Path, user: str) -> None:
    program = ("/bin/true", "--state", str(folder))
    file = folder / "environment %"
    file.write_text("")
    plan = systemd_units.NodeUnits("quorate-node", program, program, user, (folder,), file, page=program)
    to = folder.parent / "units"
    to.mkdir()
    for name, text in plan.render().items():
        (to / name).write_text(text)
    check_units(to, folder, "--system" if user else "--user")


def test_the_commands_in_the_units_run_and_back_up_a_node(folder: Path) -> None:
    to = write(folder)
    assert sorted(path.name for path in to.iterdir()) == UNITS

    def long_poll(request: Any, body: bytes) -> None:
        time.sleep(json.loads(body)["wait_ms"] / 1000)
        reply(EMPTY)(request, body)

    with server(long_poll) as (url, seen):
        store = open_store(folder)
        store.set_setting("coordinator", url)
        # Somewhere else, with nothing of this shell's: as systemd starts it.
        node = subprocess.Popen(command(to / UNITS[2]), cwd="/", env={"PATH": os.environ["PATH"]})
        try:
            wait_for(lambda: bool(seen), seconds=60)
            backup = subprocess.run(
                command(to / UNITS[0]), cwd="/", env={}, capture_output=True, text=True, check=False
            )
            assert backup.returncode == 0, backup.stderr
        finally:
            node.send_signal(signal.SIGTERM)
            assert node.wait(30) == 0
        (made,) = Path(f"{folder}.backups").iterdir()
        assert file_format.read(made).label.node_id == store.card().node_id
        backup_restore.verify_backup(
            file_format.read(made), read_password_file(Path(f"{folder}.backup-password"))
        )
        store.close()


@pytest.mark.core
def test_rerunning_unit_keeps_the_backup_password_and_edited_unit_files(folder: Path) -> None:
    to = write(folder)
    password = Path(f"{folder}.backup-password").read_text()
    assert re.fullmatch(r"quorate-backup(-[0-9A-Z]{4}){7}\n", password)
    (to / UNITS[2]).write_text("# mine\n")
    result = run(folder, "unit", "--to", str(to))
    assert "unit_exists" in result.output
    assert (to / UNITS[2]).read_text() == "# mine\n"
    write(folder, "--name", "second", "--page")
    assert command(to / "second-page.service")[-2:] == ["confirm-page", "--keep"]
    assert len(list(to.iterdir())) == 7
    assert Path(f"{folder}.backup-password").read_text() == password


def test_unit_refuses_to_overwrite_the_units_of_another_node(tmp_path: Path, folder: Path) -> None:
    to = write(folder)
    before = {path.name: path.read_text() for path in to.iterdir()}
    other = tmp_path / "other"
    assert run(other, "--key-file", f"{other}.key", "init").exit_code == 0
    assert f"runs the node in {folder}: use another --name" in run(other, "unit", "--to", str(to)).output
    assert {path.name: path.read_text() for path in to.iterdir()} == before
    assert not Path(f"{other}.backups").exists()


@pytest.mark.core
def test_unit_refuses_a_setup_that_cannot_run_as_a_service(tmp_path: Path, folder: Path) -> None:
    to = ("--to", str(tmp_path / "units"))
    assert "not_initialised" in run(tmp_path / "none", "unit", *to).output
    url = "postgresql://node:secret@127.0.0.1/node"
    named = run(folder, "--database", url, "unit", *to)
    assert "--environment-file" in named.output
    Path(f"{folder}.key").unlink()
    assert "cannot prompt for a password" in run(folder, "unit", *to).output
    assert not (tmp_path / "units").exists()


def test_unit_warns_that_the_service_does_not_inherit_a_proxy(tmp_path, folder, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://alice:proxy-secret@127.0.0.1:3128")
    output = run(folder, "unit", "--to", str(tmp_path / "units")).output
    assert "HTTPS_PROXY" in output
    assert "--environment-file" in output
    assert "proxy-secret" not in output


@pytest.mark.core
def test_unit_start_reports_not_started_without_systemctl(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "")
    result = run(folder, "unit", "--start", "--to", str(folder.parent / "units"))
    assert "not_started" in result.output
    assert " run" in result.output


# what the timer does


@pytest.fixture
def password(tmp_path: Path) -> Path:
    write_private_text(tmp_path / "password", "correct horse battery staple")
    return tmp_path / "password"


def rename_backup(backup: Path) -> Path:
    """Rename the backup, because names have a resolution of one second. A node id may contain a T too."""
    return backup.rename(backup.with_name("T0".join(backup.name.rsplit("T", 1))))


def test_a_backup_is_made_when_the_shares_have_changed(world: World, tmp_path: Path, password: Path) -> None:
    state, kept = as_key_file(world, "a"), tmp_path / "kept"

    def keep(*options: str) -> str:
        arguments = ("backup", "keep", str(kept), "--backup-password-file", str(password), *options)
        result = run(state, *arguments)
        assert result.exit_code == 0, result.output
        return result.output

    missing = run(state, "backup", "keep", str(kept), "--backup-password-file", str(password))
    assert "no_folder" in missing.output
    kept.mkdir()
    assert keep().startswith("Wrote ")
    assert " is up to date.\n" in keep()
    (first,) = kept.iterdir()
    world.keygen()
    first = rename_backup(first)
    assert keep().startswith("Wrote ")
    (second,) = set(kept.iterdir()) - {first}
    assert len(file_format.read(second).label.sets) == 1
    assert " is up to date.\n" in keep()
    assert f"Deleted {first.name}" in keep("--days", "0")
    assert list(kept.iterdir()) == [second]
    # A backup that is damaged, or that its password does not open any more, is none.
    second.write_bytes(second.read_bytes()[:-9])
    second = rename_backup(second)
    output = keep("--days", "0")
    assert output.startswith("Wrote ")
    assert f"{second.name} is damaged (its checksum does not match)" in output
    assert second.exists()


def test_a_user_does_not_enable_lingering_that_is_already_on(tmp_path, monkeypatch):
    monkeypatch.setattr(systemd_unit, "_LINGER_FOLDER", tmp_path)
    (tmp_path / "carol").touch()
    for user, first in (("alice", "loginctl"), ("carol", "systemctl")):
        assert systemd_unit._start_commands("node", user, as_root=False, page=False)[0][0] == first
