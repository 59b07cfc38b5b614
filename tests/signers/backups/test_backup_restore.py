"""Tests of node backups: a restore brings back the shares but not the history (R30), and a damaged backup is
diagnosed.
"""

import errno
import hashlib
import json
import os
from dataclasses import replace
from pathlib import Path

import pytest

from signers.backups import backup_restore, file_format
from signers.backups.saved_copy import SavedCopy
from signers.errors import NodeError
from signers.store import backup_records
from signers.store.engine.encryption import UnlockSecret, parse_password
from signers.workflow.node import open_store
from tests.live.secret_search import encodings_of
from tests.signers.backup_files import (
    PASSWORD,
    back_up,
    backup_contents,
    decrypt_backup,
    restore_from,
)
from tests.signers.interruptions import approved_refresh
from tests.signers.platforms.helpers import has_mode
from tests.signers.tampering import sync_until_ceremony_ends, sync_until_round
from tests.signers.world import CHEAP as CHEAP_KEY
from tests.signers.world import GROUP, SECRET, VAULT, World


def error_code(path: Path, secret: UnlockSecret = PASSWORD) -> str:
    with pytest.raises(NodeError) as caught:
        backup_contents(path, secret)
    assert path.name in caught.value.message
    return caught.value.code


@pytest.mark.core
def test_a_node_started_from_its_backup_is_the_same_node(keyed: World) -> None:
    before = keyed.nodes["a"]
    before.store.anchors.mark_exported(VAULT, 1)
    keys, node_id, policy = before.keys(), before.identity.node_id, before.policy()
    pins, anchor = before.store.pins.all(), before.anchor(VAULT)
    after = restore_from(keyed, "a", back_up(keyed))
    assert (after.keys(), after.identity.node_id, after.policy()) == (keys, node_id, policy)
    assert (after.store.pins.all(), after.anchor(VAULT)) == (pins, anchor)
    assert after.store.anchors.exported() == {VAULT: 1}  # R19: for ever
    assert all(after.store.pins.get(each.node_id, after.data_key) == each for each in pins)
    # It deals and receives as before.
    request = keyed.run(keyed.ask.refresh())
    assert node_id in request.ceremony.dealers
    assert keyed.epochs() == {"a": 2, "b": 2, "c": 2}


def test_r30_a_backup_has_no_session_and_none_of_its_secrets(keyed: World) -> None:
    approved_refresh(keyed)
    sync_until_round(keyed, "a", 1)
    (session,) = keyed.store("a").sessions.active()
    ceremonies = keyed.nodes["a"].runner._ceremonies
    seeds = ceremonies.load_machine(session, ceremonies.load(session))._secrets
    path = back_up(keyed)
    text = decrypt_backup(path, PASSWORD)
    assert set(json.loads(text)) == {
        *("v", "made_at", "identity", "card", "coordinator", "organisation_id", "policy"),
        *("shares", "pins", "anchors", "certificates", "tables"),
    }
    assert session.session_id.encode() not in text
    # From these two the session draws all its secrets.
    drawn = [seed for seed in (seeds.dealing_seed, seeds.receiving_seed) if seed]
    assert drawn
    assert not any(form in text for seed in drawn for form in encodings_of(seed))
    assert any(form in text for form in encodings_of(keyed.nodes["a"].identity.secret()[:32]))
    restore_from(keyed, "a", path)
    assert keyed.store("a").sessions.not_closed() == []


@pytest.mark.usefixtures("both_kinds")
def test_a_node_restored_from_before_a_refresh_is_quarantined_until_the_next_refresh(keyed: World) -> None:
    path = back_up(keyed)
    keyed.run(keyed.ask.refresh())
    restore_from(keyed, "a", path)
    assert keyed.epochs()["a"] == 1
    keyed.sync("a")
    quarantine = keyed.store("a").shares.quarantine(VAULT)
    assert quarantine is not None
    assert quarantine.code == "rolled_back"
    refused_request = keyed.ask.refresh()
    keyed.approve(refused_request)
    sync_until_ceremony_ends(keyed, refused_request)
    assert refused_request.refusals[keyed.node_id("a")][0] == "quarantined"
    dealers = (keyed.node_id("b"), keyed.node_id("c"), keyed.node_id("a"))
    keyed.run(keyed.ask.repair("a", eligible=dealers))
    assert keyed.epochs() == {"a": 3, "b": 3, "c": 3}
    assert keyed.store("a").shares.quarantine(VAULT) is None


def test_a_flipped_byte_anywhere_is_found_before_the_password_is_asked_for(keyed: World) -> None:
    path = back_up(keyed)
    data = path.read_bytes()
    codes = set()
    for at in {*range(120), *range(120, len(data), 97), len(data) - 1}:
        path.write_bytes(data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :])
        with pytest.raises(NodeError) as caught:
            file_format.read(path)
        assert path.name in caught.value.message
        codes.add(caught.value.code)
    assert codes == {"not_a_backup", "backup_damaged"}


@pytest.mark.core
def test_each_fault_of_a_backup_has_its_own_code(keyed: World, tmp_path: Path) -> None:
    path = back_up(keyed)
    data = path.read_bytes()
    assert error_code(path, parse_password("another password")) == "wrong_backup_password"
    path.write_bytes(data[:-40])
    assert error_code(path) == "backup_damaged"
    path.write_bytes(b"")
    assert error_code(path) == "not_a_backup"
    with pytest.raises(NodeError, match="absent"):
        file_format.read(tmp_path / "absent")


def test_a_label_taken_from_another_backup_does_not_open(keyed: World) -> None:
    """Whoever can only write to the file cannot make it another vault's, epoch's or node's."""
    ours, theirs = back_up(keyed, "a"), back_up(keyed, "b")
    (_, line, sealed), other = ours.read_bytes().splitlines(), theirs.read_bytes().splitlines()[1]
    salts = (json.loads(each)["salt"].encode() for each in (other, line))
    rest = other.replace(*salts) + b"\n" + sealed + b"\n"
    ours.write_bytes(b"quorate-backup/1 " + hashlib.sha256(rest).hexdigest().encode() + b"\n" + rest)
    assert error_code(ours) == "wrong_backup_password"


def test_a_backup_is_private_and_never_overwritten(world: World) -> None:
    path = back_up(world)
    before = path.read_bytes()
    assert has_mode(path, 0o600)
    with pytest.raises(NodeError, match="choose another name"):
        back_up(world)
    assert path.read_bytes() == before
    assert [each.name for each in world.folder.glob("*.partial")] == []


def test_a_full_disk_leaves_no_half_backup(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(NodeError, match="No space left") as caught:
        back_up(world)
    assert caught.value.code == "file_unwritable"
    assert list(world.folder.glob("a.quorate*")) == []
    assert backup_records.load_backup_status(world.store("a")) == {"backup": None, "drill": None}


def test_a_restore_test_is_recorded_and_leaves_shares_and_files_unchanged(keyed: World) -> None:
    path, node = back_up(keyed), keyed.nodes["a"]
    shares, files = node.store.shares.all(), sorted(keyed.state("a").iterdir())
    label = backup_restore.run_restore_test(node, file_format.read(path), PASSWORD)
    assert (node.store.shares.all(), sorted(keyed.state("a").iterdir())) == (shares, files)
    SavedCopy(node.store).confirm("in the safe")
    noted = backup_records.load_backup_status(node.store)
    (held,) = node.keys()
    assert noted["drill"]["sets"] == noted["backup"]["sets"] == [held.certificate_hash]
    assert noted["drill"]["time"] >= noted["backup"]["time"] == label.made_at


def test_a_restore_test_with_a_wrong_password_fails_and_is_not_recorded(world: World) -> None:
    path, node = back_up(world), world.nodes["a"]
    with pytest.raises(NodeError, match="the password is wrong for"):
        backup_restore.run_restore_test(node, file_format.read(path), parse_password("forgotten for ever"))
    assert backup_records.load_backup_status(node.store)["drill"] is None


def test_a_backup_from_before_a_refresh_fails_the_restore_test_as_superseded(keyed: World) -> None:
    path, foreign = back_up(keyed, "a"), back_up(keyed, "b")
    keyed.run(keyed.ask.refresh())
    node = keyed.nodes["a"]
    with pytest.raises(NodeError, match="lacks the main share of epoch 2") as caught:
        backup_restore.run_restore_test(node, file_format.read(path), PASSWORD)
    assert caught.value.code == "backup_superseded"
    with pytest.raises(NodeError) as caught:
        backup_restore.run_restore_test(node, file_format.read(foreign), PASSWORD)
    assert caught.value.code == "foreign_backup"


def test_a_backup_fails_if_a_pin_was_edited_in_the_database(world: World) -> None:
    world.store("a").database.execute("UPDATE pins SET kind = 'service'")
    with pytest.raises(NodeError) as caught:
        back_up(world)
    assert caught.value.code == "pin_tampered"


@pytest.mark.core
@pytest.mark.released
def test_an_older_backup_is_restored_and_a_newer_one_is_refused(world: World) -> None:
    saved, store = backup_contents(back_up(world)), open_store(world.folder / "restored")
    newer = replace(saved, tables={**saved.tables, "invented_later": []})
    with pytest.raises(NodeError, match="invented_later") as caught:
        backup_restore.restore_node(newer, store, SECRET, world.folder, CHEAP_KEY)
    assert (caught.value.code, store.initialised) == ("newer_backup", False)
    older = {name: rows for name, rows in saved.tables.items() if name != "wallets"}
    backup_restore.restore_node(replace(saved, tables=older), store, SECRET, world.folder, CHEAP_KEY)
    assert store.card().node_id == world.node_id("a")
    store.close()


def test_a_node_is_never_restored_over_another_one(keyed: World) -> None:
    saved, other = backup_contents(back_up(keyed)), keyed.nodes["b"]
    with pytest.raises(NodeError) as caught:
        backup_restore.restore_node(saved, other.store, SECRET, keyed.state("b"))
    assert caught.value.code == "already_initialised"
    assert other.store.card().node_id == keyed.node_id("b")


def test_no_secret_is_in_a_repr(keyed: World) -> None:
    found, saved = file_format.read(back_up(keyed)), backup_contents(back_up(keyed, "b"))
    (share,) = saved.shares
    printed = repr(found) + repr(saved)
    for secret in (saved.identity, *share.share.secret_shares):
        assert secret.hex() not in printed
        assert repr(secret) not in printed
    assert GROUP in printed


def test_a_guess_at_a_backup_password_takes_128_mib(world: World, real_password_costs: None) -> None:
    assert 2 ** file_format.read(back_up(world)).cost * 8 * 128 == 128 << 20
