"""A laptop's recovery kit: what it has, when it counts, how it is tested, and how kits are combined."""

import gzip
import io
import re
import shutil
import subprocess
import sys
from hashlib import sha256
from zipfile import ZIP_BZIP2, ZIP_DEFLATED, ZipFile

import pytest
from embit.ec import PrivateKey

from chains.addresses import ethereum_address
from signers.backups import backup_restore, file_format, rotation, saved_copy
from signers.backups.saved_copy import SavedCopy
from signers.cli.app import _NodeFolder
from signers.cli.context import CliContext
from signers.desktop.welcome import WelcomePage
from signers.errors import NodeError
from signers.store import backup_records
from signers.web.uploads import Upload
from tests.signers.backup_files import PASSWORD, back_up
from tests.signers.desktop.pages import Visitor, start_page
from tests.signers.world import VAULT
from verifier import quorate_recover
from wire.address_list import AddressQuery, list_addresses


def start_app(world, name="a"):
    visitor = Visitor(start_page(world.nodes[name]))
    return visitor, visitor.confirm_password()


def download_kit(world, name):
    visitor, password = start_app(world, name)
    return visitor.download(password), password


def reported(world):
    return {
        name: event for name, event in backup_records.load_backup_status(world.store("a")).items() if event
    }


def evm_address(world, index):
    roots = [key.extended() for key in world.nodes["a"].anchor(VAULT).root_keys]
    return list_addresses(roots, AddressQuery(chain="eth", first=index, count=1))["addresses"][0]["address"]


def spendable(text):
    """Return the EVM addresses of the private keys in a text."""
    return {
        ethereum_address(PrivateKey(bytes.fromhex(key)).sec())
        for key in re.findall(r"key to import.*?([0-9a-f]{64})", text)
    }


@pytest.mark.core
def test_the_command_of_a_kits_own_guide_prints_the_keys_of_the_funds(keyed, tmp_path):
    (first, password), (second, other) = (download_kit(keyed, name) for name in "ab")
    ZipFile(io.BytesIO(first)).extractall(folder := tmp_path / "offline")
    assert not [path for path in folder.iterdir() if password.encode() in path.read_bytes()]
    sheet = (folder / "print-this-sheet.html").read_text()
    assert evm_address(keyed, 0) in sheet
    assert sha256((folder / "quorate_recover.py").read_bytes()).hexdigest() in sheet
    (folder / "alice.zip").write_bytes(first)
    (folder / "bob.zip").write_bytes(second)
    (folder / "passwords").write_text(f"{password}\n{other}\n")
    line = re.search(r"quorate_recover.py reveal [^#\n]*", (folder / "disaster-recovery.md").read_text())[0]
    command = [sys.executable, "-E", "-S", *line.split(), "--passwords", "passwords"]
    output = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stdout
    assert {evm_address(keyed, 0), evm_address(keyed, 100)} <= spendable(output)


@pytest.mark.core
def test_no_file_of_a_laptop_counts_until_its_holder_says_where_the_copy_is(keyed, tmp_path):
    visitor, password = start_app(keyed)
    automatic = rotation.rotate_backups(keyed.nodes["a"], tmp_path, PASSWORD, 7).newest
    assert visitor.post("/backup/confirm", place="nothing was downloaded").status == 400
    backup_restore.run_restore_test(keyed.nodes["a"], file_format.read(automatic), PASSWORD)
    visitor.download(password)
    assert {visitor.post("/backup/confirm", place=each).status for each in (" ", "x" * 201, "\0")} == {400}
    assert not reported(keyed)
    assert [visitor.post("/backup/confirm", place="<b>bank").status for _ in range(2)] == [303, 303]
    assert list(before := reported(keyed)) == ["backup", "drill"]
    assert "&lt;b&gt;bank" in visitor.get("/backup").text
    keyed.run(keyed.ask.refresh())
    assert "<b>bank" not in str(keyed.mailbox.calls)
    assert visitor.post("/backup/confirm", place="the kit of the old shares").status == 400
    assert "Save a new recovery kit" in visitor.get("/").text
    assert reported(keyed) == before


@pytest.mark.released
def test_a_download_with_release_0_4_0_ends_the_wizard_but_is_not_a_confirmed_copy(keyed):
    visitor, _ = start_app(keyed)
    keyed.store("a").set_setting("downloaded_backup", SavedCopy(keyed.store("a")).hash_shares())
    assert "Save a new recovery kit" in visitor.get("/").text


def test_the_running_app_tests_only_its_own_current_kit(keyed, monkeypatch):
    visitor, password = start_app(keyed)
    own, (foreign, other) = visitor.save_kit(password), download_kit(keyed, "b")
    monkeypatch.setattr(saved_copy, "clock", lambda: 7)
    assert "match their certificates" in visitor.upload("/backup/test", own, password=password).text
    assert reported(keyed)["drill"]["time"] == 7
    assert "the password is wrong" in visitor.upload("/backup/test", own, password=other).text
    assert visitor.upload("/backup/test", own, password=password, token="forged").status == 403
    keyed.run(keyed.ask.refresh())
    assert "lacks the main share" in visitor.upload("/backup/test", own, password=password).text
    monkeypatch.delattr(file_format.BackupFile, "unlock")
    assert "of another node" in visitor.upload("/backup/test", foreign, password=other).text
    assert visitor.upload("/recover", foreign, password=other, offline="on").status == 404


@pytest.mark.core
def test_a_removed_holder_is_asked_to_destroy_the_kits(keyed):
    visitor, password = start_app(keyed)
    visitor.save_kit(password)
    visitor.post("/backup/destroyed")
    assert "Destroy the kits" not in visitor.get("/").text
    keyed.run(keyed.ask.reshare("bc"))
    keyed.save_shares()
    assert "Destroy the kits" in visitor.get("/").text
    visitor.post("/backup/destroyed")
    assert "Destroy the kits" not in visitor.get("/").text


def test_the_offline_mode_combines_kits_and_then_never_becomes_a_node(keyed):
    (first, password), (second, other) = (download_kit(keyed, name) for name in "ab")
    visitor = Visitor(WelcomePage(pytest.fail, pytest.fail, None))

    def reveal(**form):
        return visitor.post("/recover", vault=VAULT, **form).text

    assert "confirm that it is offline" in visitor.upload("/recover", first, password=password).text
    assert "password is wrong" in visitor.upload("/recover", first, password=other, offline="on").text
    for _ in range(2):
        visitor.upload("/recover", first, password=password, offline="on")
    assert "Kits opened: 1." in visitor.get("/recover").text
    assert "needs more kits" in reveal(addresses="1", customers="1")
    visitor.upload("/recover", second, password=other)
    page = visitor.get("/recover").text
    assert (evm_address(keyed, 0) in page, spendable(page)) == (True, set())
    assert {evm_address(keyed, 0), evm_address(keyed, 101)} <= spendable(reveal(addresses="1", customers="2"))
    assert spendable(reveal(find=evm_address(keyed, 9).lower())) == {evm_address(keyed, 9)}
    assert "must be between" in reveal(addresses="-1", customers="1")
    assert not spendable(reveal(addresses="1", customers="1", token="forged"))
    visitor.post("/join", link="a link")
    visitor.upload("/restore", first, password=password, retired="on")
    assert not visitor.page.has_node


@pytest.mark.core
@pytest.mark.parametrize("read", [file_format.read, lambda path: quorate_recover.BackupFile(path, "kit")])
def test_a_kit_may_be_packed_again_but_must_have_one_whole_backup(keyed, tmp_path, read):
    backup, path = back_up(keyed).read_bytes(), tmp_path / "kit.zip"

    def pack(files, method=ZIP_DEFLATED):
        with ZipFile(path, "w", method) as kit:
            for name, data in files.items():
                kit.writestr(name, data)
        return path.read_bytes()

    whole = pack({"kit/a.quorate": backup, "__MACOSX/kit/._a.quorate": b"twin"})
    read(path)
    locked = bytearray(whole)
    locked[whole.index(b"PK\1\2") + 8] |= 1  # This flag marks a file with a ZIP password.
    shutil.make_archive(tmp_path / "kit", "tar", tmp_path, path.name)
    pack({"kit/a.quorate": backup, "kit/a (1).quorate": backup, "kit/._a.quorate": b"twin"})
    read(path)
    ZipFile(path).extractall(folder := tmp_path / "unpacked")
    read(folder)
    read(folder / "kit")
    for number, copies in enumerate(([], [backup, backup[::-1]], [backup] * 17)):
        (folder := tmp_path / f"folder {number}").mkdir()
        for name, data in enumerate(copies):
            (folder / f"{name}.quorate").write_bytes(data)
        with pytest.raises((NodeError, quorate_recover.Fault), match="exactly one"):
            read(folder)
    for data, reason in (
        (pack({"other.txt": backup}), "exactly one"),
        (pack({"a.quorate": backup, "b.quorate": backup[::-1]}), "exactly one"),
        (pack({"kit.zip": whole}), "unpack it"),
        (pack({"a.quorate": backup}, ZIP_BZIP2), "unknown format: unpack it"),
        (locked, "ZIP password.*unpack it"),
        (path.with_suffix(".tar").read_bytes(), "not a ZIP file: unpack it"),
        (gzip.compress(whole), "not a ZIP file: unpack it"),
        (pack({"a.quorate": backup + b"\n" * 10**6}), "exactly one"),
        (whole[:-30], "damaged"),
        (whole[:900] + bytes(9) + whole[909:], "damaged"),
    ):
        path.write_bytes(data)
        with pytest.raises((NodeError, quorate_recover.Fault), match=reason):
            read(path)


def test_a_restored_kit_counts_only_when_its_holder_says_where_it_is(keyed, tmp_path):
    visitor, password = start_app(keyed)
    context = CliContext(tmp_path / "new laptop")
    context.sibling_path(".app").mkdir()
    _NodeFolder(context, 0).restore(Upload(file=io.BytesIO(visitor.save_kit(password))), password)
    with context.unlock_node() as node:
        assert backup_records.load_backup_status(node.store)["backup"]["sets"] == []
        visitor = Visitor(start_page(node))
        visitor.post("/setup/skip", step="notifications")
        assert "no confirmed copy" in visitor.get("/").text
        assert visitor.post("/backup/confirm", place="bank").status == 303
        assert backup_records.load_backup_status(node.store)["backup"] == reported(keyed)["backup"]
        assert "no confirmed copy" not in visitor.get("/").text


def test_a_newer_kit_can_be_restored_after_the_nodes_folder_is_renamed(keyed, tmp_path):
    visitor, password = start_app(keyed)
    context = CliContext(tmp_path / "new laptop")
    context.sibling_path(".app").mkdir()
    for epoch in (1, 2):
        _NodeFolder(context, 0).restore(Upload(file=io.BytesIO(visitor.download(password))), password)
        with context.unlock_node() as node:
            assert [share.epoch for share in node.store.shares.active()] == [epoch]
        context.state.rename(tmp_path / f"epoch {epoch}")
        keyed.run(keyed.ask.refresh())


def test_the_offline_mode_says_why_a_kit_does_not_count(keyed):
    holder, password = start_app(keyed)
    visitor = Visitor(WelcomePage(pytest.fail, pytest.fail, None))
    for _ in range(2):
        visitor.upload("/recover", holder.download(password), password=password, offline="on")
    assert "holds the same share as Kit 1" in visitor.get("/recover").text
