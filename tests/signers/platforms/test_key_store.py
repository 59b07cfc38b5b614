"""Tests of nodes whose key is in DPAPI or the Keychain."""

import pytest

from signers.platforms import desktop
from signers.store.engine import encryption
from tests.signers.http_server import ENROLLED, reply, server
from tests.signers.platforms.helpers import signer

PASSWORD = "written down on paper"


@pytest.fixture
def node(key_store, tmp_path):
    assert signer(tmp_path / "node", "init").exit_code == 0
    return tmp_path / "node"


def join(folder):
    with server(reply(ENROLLED)) as (url, seen):
        return signer(folder, "join", url, "code"), seen


def test_a_new_node_has_its_key_in_no_file(key_store, tmp_path):
    assert join(tmp_path / "node")[0].exit_code == 0
    key = encryption.read_key_file(tmp_path / "node.key").value
    stored = b"".join(path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())
    assert [
        form for form in (key, key.hex().encode(), key.hex().encode().hex().encode()) if form in stored
    ] == []
    assert signer(tmp_path / "node", "keys").exit_code == 0


def test_a_node_whose_key_is_not_read_back_does_not_enrol(key_store, tmp_path, monkeypatch):
    monkeypatch.setattr(key_store, "load", lambda _: b"00" * 32)
    result, seen = join(tmp_path / "node")
    assert "returned another value" in result.output
    assert (seen, list(tmp_path.iterdir())) == ([], [])


@pytest.mark.core
def test_a_locked_keychain_does_not_lead_to_a_key_file(keychain, tmp_path):
    keychain.is_locked = True
    result, seen = join(tmp_path / "node")
    assert "key_store_failed: Keychain cannot keep a secret (security exited with status 36" in result.output
    assert (seen, list(tmp_path.iterdir())) == ([], [])


def test_the_key_is_on_no_command_line(keychain, tmp_path):
    signer(tmp_path / "node", "init")
    (stored,) = keychain.items.values()
    assert stored not in " ".join(keychain.command_lines)


@pytest.mark.core
def test_a_missing_key_file_is_not_generated_anew(node):
    node.with_suffix(".key").unlink()
    assert "key_needed" in join(node)[0].output
    assert "already_initialised" in signer(node, "init").output
    assert not node.with_suffix(".key").exists()


@pytest.mark.parametrize("ending", [b"00000000", b"no hex \xff"])
def test_a_key_that_the_store_does_not_know_is_not_generated_anew(node, ending):
    file = node.with_suffix(".key")
    file.write_bytes(content := file.read_bytes()[:-9] + ending)
    assert "key_store_failed" in join(node)[0].output
    assert file.read_bytes() == content


def test_a_key_reference_from_another_operating_system_gives_an_explanatory_error(
    node, key_store, monkeypatch
):
    monkeypatch.setattr(key_store, "name", "Other")
    assert "another operating system" in signer(node, "keys").output


def test_an_existing_node_keeps_its_key_file_until_its_holder_changes_that(key_store, tmp_path):
    node, file = tmp_path / "node", tmp_path / "node.key"
    signer(node, "--key-file", file, "init")
    assert join(node)[0].exit_code == 0
    assert encryption.parse_key(file.read_bytes())
    assert "other_key_file" in signer(node, "change-password", "--new-key-store").output
    old = file.rename(tmp_path / "old.key")
    assert signer(node, "--key-file", old, "change-password", "--new-key-store").exit_code == 0
    assert file.read_bytes().startswith(b"quorate-key-store/1 ")
    assert signer(node, "keys").exit_code == 0
    assert "wrong_key_file" in signer(node, "--key-file", old, "keys").output


@pytest.mark.core
def test_change_password_moves_a_node_from_the_key_store_to_a_key_file(node, tmp_path, monkeypatch):
    change = ("change-password", "--new-key-file")
    assert "other_key_file" in signer(node, *change, tmp_path / "node.key").output
    assert "only one" in signer(node, *change, tmp_path / "move.key", "--new-key-store").output
    assert signer(node, *change, tmp_path / "move.key").exit_code == 0
    monkeypatch.setattr(desktop, "KEY_STORE", None)
    assert signer(node, "--key-file", tmp_path / "move.key", "keys").exit_code == 0
    assert "needs Windows or macOS" in signer(node, "change-password", "--new-key-store").output


@pytest.mark.core
def test_a_backup_needs_only_the_password_on_paper(node, tmp_path, monkeypatch):
    paper, backup = tmp_path / "paper", tmp_path / "backup"
    encryption.write_private_text(paper, PASSWORD)
    assert signer(node, "backup", "make", backup, "--backup-password-file", paper).exit_code == 0
    monkeypatch.setattr(desktop, "KEY_STORE", None)
    assert "another operating system" in signer(node, "keys").output
    restore = ("--key-file", tmp_path / "new.key", "restore", backup, "--backup-password-file", paper)
    assert signer(tmp_path / "new", *restore).exit_code == 0


def test_a_restore_over_a_node_that_has_lost_its_key_generates_no_key(node, tmp_path):
    encryption.write_private_text(tmp_path / "paper", PASSWORD)
    backup = tmp_path / "backup", "--backup-password-file", tmp_path / "paper"
    signer(node, "backup", "make", *backup)
    node.with_suffix(".key").unlink()
    assert "already_initialised" in signer(node, "restore", *backup).output
    assert not node.with_suffix(".key").exists()


def test_the_same_key_is_not_reported_as_a_new_key(node):
    assert "already has this key" in signer(node, "change-password", "--new-key-store").output
