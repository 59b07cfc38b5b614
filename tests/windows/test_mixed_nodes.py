"""A Windows node beside Linux nodes. All three holders are needed, so nothing succeeds without it."""

import shutil
import signal
import subprocess

import pytest
from embit.bip32 import HDKey

from product import ROOT
from quickstart.nodes import DemoNode, DemoNodeError
from tests.live.backups import MAIN, PROGRAMS, back_up, password_of, restore
from tests.live.ceremonies import (
    PATHS,
    ceremony_state,
    check_signatures,
    request_signature,
    root_keys,
    succeeded,
    wait_for_epoch,
)
from tests.live.recording_proxy import carries_round
from tests.live.stack import Stack
from tests.windows.machine import WindowsNode, windows_machine

pytestmark = [pytest.mark.campaign, pytest.mark.paired, pytest.mark.timeout(1800)]


@pytest.fixture(scope="module")
def windows():
    """Yield a system on which everybody can read a new file, unless the node gives it an ACL."""
    with windows_machine(umask=0o022) as machine:
        yield machine


@pytest.fixture(scope="module")
def stack(windows, tmp_path_factory):
    stack = Stack(tmp_path_factory.mktemp("stack"))
    stack.nodes["bob"] = WindowsNode(
        "bob", stack.nodes["bob"].folder, windows, windows.python, "-m", "signers"
    )
    try:
        stack.start()
        yield stack
    finally:
        stack.close()


def sign(stack, vault_id):
    for scheme in ("ecdsa", "ed25519"):
        request = succeeded(stack, vault_id, request_signature(stack, vault_id, scheme, PATHS))
        check_signatures(stack, scheme, PATHS, request)


def refresh(stack, vault_id, group_id, epoch):
    succeeded(stack, vault_id, stack.native(vault_id, "Refresh", group_id))
    wait_for_epoch(stack, group_id, MAIN, epoch)


def test_a_windows_node_completes_keygen_signing_refresh_restore_and_recovery(stack, windows, tmp_path):
    bob = stack.nodes["bob"]
    assert bob.key_file.read_text().startswith("quorate-key-store/1 DPAPI ")
    vault_id, group_id = stack.main_key("mixed", MAIN, threshold=3)
    sign(stack, vault_id)
    with pytest.raises(DemoNodeError, match="already_running"):
        bob.run_command("run")
    refresh(stack, vault_id, group_id, 2)
    files = back_up(stack, MAIN, "quorate")

    stack.kill("node-bob")
    restore(stack, "bob", files[1])
    assert bob.key_file.read_text().startswith("quorate-key-store/1 DPAPI ")
    bob.run_command("backup", "resume-rules", "--yes")
    refresh(stack, vault_id, group_id, 3)
    sign(stack, vault_id)

    on_linux = DemoNode("bob", tmp_path / "bob")
    on_linux.run_command("restore", str(files[1]), "--backup-password-file", str(password_of(files[1])))
    assert on_linux.root_public_keys(group_id, 2) == root_keys(stack, vault_id)

    for path in (*files, *(ROOT / "verifier" / name for name in PROGRAMS)):
        shutil.copy(path, tmp_path)
    passwords = "".join(password_of(file).read_text() for file in files)
    (tmp_path / "passwords").write_text(passwords, encoding="utf-8-sig", newline="\r\n")
    arguments = ("reveal", *(file.name for file in files), "--passwords", "passwords")
    done = windows.run(windows.python, "-E", "-S", PROGRAMS[0], *arguments, cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    printed = dict(line.strip().rsplit(maxsplit=1) for line in done.stdout.splitlines() if "xprv" in line)
    assert (
        HDKey.from_string(printed["xprv"]).to_public().to_base58() == root_keys(stack, vault_id)["SECP256K1"]
    )


@pytest.mark.parametrize("number", range(4))
def test_a_node_that_is_killed_in_a_keygen_finishes_it(stack, number):
    with stack.proxies["bob"].holding(carries_round(number)) as gate:
        vault_id = stack.vault(f"killed in round {number}")
        request_id = stack.key_gen(vault_id, stack.group(vault_id, MAIN, 3))
        assert gate.hit.wait(120)
        stack.wait_for(lambda: ceremony_state(stack, request_id)[1] == number, "the others' messages")
        pid = (stack.nodes["bob"].folder / "node.pid").read_text()
        stack.kill("node-bob")
        assert ceremony_state(stack, request_id) == ("open", number)
        stack.restart("node-bob")
    succeeded(stack, vault_id, request_id)
    sign(stack, vault_id)
    assert (stack.nodes["bob"].folder / "node.pid").read_text() != pid


def test_a_node_moves_to_linux_and_back_after_change_password(stack, tmp_path):
    vault_id, _ = stack.main_key("moved", MAIN, threshold=3)
    bob = stack.nodes["bob"]
    # Wine turns SIGINT into Ctrl+C.
    process = stack.processes.children["node-bob"].process
    process.send_signal(signal.SIGINT)
    assert process.wait(120) == 0
    assert not (bob.folder / "node.pid").exists()

    bob.run_command("change-password", "--new-key-file", tmp_path / "move.key")
    subprocess.run(["chmod", "-R", "go=", bob.folder, bob.key_file, tmp_path], check=True)
    on_linux = DemoNode("bob", bob.folder)
    with pytest.raises(DemoNodeError, match="another operating system"):
        on_linux.held_keys()
    on_linux.key_file = tmp_path / "move.key"
    bob.key_file.unlink()
    stack.processes.start("bob-on-linux", on_linux.command("run"))
    sign(stack, vault_id)
    stack.kill("bob-on-linux")

    bob.run_command("--key-file", on_linux.key_file, "change-password", "--new-key-store")
    stack.restart("node-bob")
    sign(stack, vault_id)
