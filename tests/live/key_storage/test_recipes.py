"""The manual's recipes for a node's key in a TPM, a PKCS#11 token and AWS KMS, on real nodes."""

import re
import shutil

import pytest

from tests.live.ceremonies import succeeded, wait_for_epoch
from tests.live.key_storage import devices
from tests.live.key_storage.machine import Machine, recipe
from tests.live.stack import Stack

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(900)]

PASSWORD = "the password of the backup\n"
SIGNER = "quorate-signer --key-command ~/.quorate/device/key-command"
MOVE = "Moving an existing node to the device"


@pytest.fixture(scope="module")
def stack(tmp_path_factory):
    made = Stack(tmp_path_factory.mktemp("stack"), proxied=False)
    try:
        made.start()
        yield made
    finally:
        made.close()


def unit_command(machine, heading):
    """Follow a section of the manual, write the units in the same shell, and return the node's ExecStart."""
    machine.run(f"{recipe(heading).rstrip()} && quorate-signer unit --name node --to ~/units", PASSWORD * 2)
    return re.search(r"^ExecStart=(.*)", (machine.home / "units/node.service").read_text(), re.M)[1]


@pytest.mark.parametrize(
    ("heading", "attach", "holder", "reason"),
    [
        pytest.param("TPM 2.0", devices.tpm, "alice", "The TPM is unavailable", id="tpm"),
        pytest.param("PKCS#11 token or HSM", devices.pkcs11, "bob", "token is unavailable", id="pkcs11"),
        pytest.param("AWS KMS", devices.kms, "carol", "Could not connect to the endpoint", id="kms"),
    ],
)
def test_a_node_signs_after_a_move_an_outage_and_a_restore(stack, tmp_path, heading, attach, holder, reason):
    # The group is 2 of 2, so every signature needs this holder's share.
    vault_id, group_id = stack.main_key(holder, [holder, "dave"])
    wait_for_epoch(stack, group_id, [holder], 1)
    process, old, new = f"node-{holder}", Machine(tmp_path / "old"), Machine(tmp_path / "new")
    stack.kill(process)
    stack.nodes[holder].folder.rename(old.folder / "node")
    shutil.copy(stack.nodes[holder].key_file, old.folder / "node.key")

    def sign(text):
        assert stack.api.vault(vault_id).signed(text=text, group=group_id, timeout=120).signatures

    with attach(old) as outage:
        old.run(recipe(heading))
        with outage():
            assert reason in old.attempt(recipe(MOVE)).stderr
        start = unit_command(old, MOVE)
        assert not (old.folder / "node.key").exists()
        with_old_key = old.attempt(f"quorate-signer --key-file {stack.nodes[holder].key_file} run")
        assert "error: wrong_" in with_old_key.stderr

        key, files = old.run("~/.quorate/device/key-command").strip(), old.files()
        leaks = [path for path, data in files.items() if key.encode() in data or bytes.fromhex(key) in data]
        assert leaks == []
        # A repeated recipe must not replace the key that the node now depends on.
        assert "File exists" in old.attempt(recipe(heading)).stderr

        stack.processes.start(process, old.command(start))
        sign("after the move")
        with outage():
            sign("during the outage")
            stack.kill(process)
            failed = old.attempt(start)
            assert failed.returncode == 1
            assert re.fullmatch(f"error: key_command_failed: .*{reason}.*\n", failed.stderr)
        stack.restart(process)
        sign("after the restart")
        stack.kill(process)

    with attach(new):
        # The old machine's files do not give the key to a machine with another device.
        shutil.copytree(old.folder / "device", new.folder / "copy")
        copied = new.attempt("~/.quorate/copy/key-command")
        assert (copied.returncode != 0, len(copied.stdout)) == (True, 0)

        shutil.copy(old.home / "node.quorate", new.home)
        shutil.rmtree(old.home)
        new.run(recipe(heading))
        start = unit_command(new, "Restoring on another machine")
        assert not (new.folder / "node.key").exists()
        new.run(f"{SIGNER} backup resume-rules --yes")
        stack.processes.start(process, new.command(start))
        succeeded(stack, vault_id, stack.native(vault_id, "Refresh", group_id))
        sign("after the restore")
        stack.kill(process)
