"""Backups of real nodes through their operators' commands, up to recovering a key from the backups alone."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from embit.bip32 import HDKey

from quickstart.nodes import DemoNodeError
from quickstart.processes import ROOT
from tests.live import secret_search
from tests.live.backups import MAIN, PROGRAMS, back_up, password_of, restore
from tests.live.ceremonies import root_keys, succeeded, wait_for_epoch, wait_until_asked
from tests.live.secret_search import SecretSearch
from tests.live.stack import Stack

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


def backups_shown(stack: Stack, vault_id: str) -> dict[str, Any]:
    shown: dict[str, Any] = stack.api.get(f"/vaults/{vault_id}/backups")
    return shown


def recover(folder: Path, act: str, files: list[Path]) -> subprocess.CompletedProcess[str]:
    """Recover on another machine that has only the files, their passwords, two scripts and plain Python."""
    folder.mkdir()
    for path in (*files, *(ROOT / "verifier" / name for name in PROGRAMS)):
        shutil.copy(path, folder)
    (folder / "passwords").write_text("".join(password_of(file).read_text() for file in files))
    command = [sys.executable, "-E", "-S", "-s", PROGRAMS[0], act, *(file.name for file in files)]
    return subprocess.run(
        [*command, "--passwords", "passwords"],
        cwd=folder,
        env={},
        capture_output=True,
        text=True,
        check=False,
    )


def test_backups_alone_recover_the_root_key_after_the_installation_is_lost(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    stack = Stack(tmp_path_factory.mktemp("stack"))
    try:
        stack.start()
        vault_id, main = stack.main_key("to be lost", MAIN)
        keys = root_keys(stack, vault_id)
        (old_bob,) = back_up(stack, ["bob"], "old")
        succeeded(stack, vault_id, stack.native(vault_id, "Refresh", main))
        wait_for_epoch(stack, main, MAIN, 2)

        # After a restore from an old backup, the coordinator shows the node that it is behind. Its operator
        # approves the next Refresh, in which the other nodes deal it a current share.
        stack.kill("node-bob")
        restore(stack, "bob", old_bob)
        bob = stack.nodes["bob"]
        stack.wait_for(lambda: "rolled_back" in bob.run_command("quarantine", "list"), "bob's quarantine")
        request_id = stack.native(vault_id, "Refresh", main)
        wait_until_asked(stack, "bob", request_id)
        bob.run_command("approve", request_id, "--yes")
        succeeded(stack, vault_id, request_id)
        wait_for_epoch(stack, main, MAIN, 3)
        assert bob.run_command("quarantine", "list") == ""
        with pytest.raises(DemoNodeError, match="backup_superseded"):
            bob.run_command(
                "backup", "drill", str(old_bob), "--backup-password-file", str(password_of(old_bob))
            )

        # With new backups of t holders, the coordinator reports the key as recoverable.
        assert not backups_shown(stack, vault_id)["recoverable"]
        files = back_up(stack, ["alice", "bob"], "new")
        stack.wait_for(lambda: backups_shown(stack, vault_id)["recoverable"], "the backups to be reported")
        known: dict[str, bytes] = {}
        for name in MAIN:
            known |= secret_search.long_term_secrets(stack.nodes[name])
        logs = list(secret_search.logs(stack))
        left = [path.name for name in MAIN for path in stack.nodes[name].folder.glob("drill-*")]
    finally:
        stack.close()
    assert left == []
    shutil.rmtree(stack.folder / "nodes")

    # Coordinator, nodes and databases are gone. Two files and their passwords are left.
    elsewhere = tmp_path_factory.mktemp("elsewhere")
    proved = recover(elsewhere / "verify", "verify", files)
    assert proved.returncode == 0, proved.stdout + proved.stderr
    revealed = recover(elsewhere / "reveal", "reveal", files)
    printed = dict(line.strip().rsplit(maxsplit=1) for line in revealed.stdout.splitlines() if "xprv" in line)
    root = HDKey.from_string(printed["xprv"])
    assert root.to_public().to_base58() == keys["SECP256K1"]
    assert keys["ED25519"] in revealed.stdout

    too_few = recover(elsewhere / "too few", "reveal", files[:1])
    assert (too_few.returncode, "add the backups of 1 more" in too_few.stdout) == (1, True)
    mixed = recover(elsewhere / "mixed", "reveal", [files[0], old_bob])
    assert (mixed.returncode, "bob.old: holds a share of epoch 1" in mixed.stdout) == (1, True)

    # No secret is in a log, in what `verify` prints, or readable in a backup.
    search = SecretSearch({**known, "root": root.key.secret})
    places = [("verify", proved.stdout.encode()), *((file.name, file.read_bytes()) for file in files)]
    assert search.find([*logs, *places]) == set()
    assert search.find([("reveal", revealed.stdout.encode())]) >= {("root", "reveal")}
    assert json.loads(files[0].read_bytes().splitlines()[1])["sets"][0]["vault_id"] == vault_id
