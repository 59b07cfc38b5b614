"""Wallets survive the loss or the restore of either of the wallet signer's stores, and nothing revives."""

from dataclasses import replace
from threading import Event

import pytest

from mpc.ecdsa import EcdsaSigning
from mpc.errors import BannedParticipant
from signers.backups import file_format, second_store
from signers.backups.contents import BackupPart, SavedShare
from signers.backups.password import generate_password
from signers.backups.second_store import record_name
from signers.errors import NodeError
from signers.rooms.key_store import RoomKey
from signers.store.engine.encryption import PASSWORD, UnlockSecret
from tests.signers.wallets.signer_rig import OldDevice, refusal, token
from tests.signers.wallets.state_device import UserWallet, hash_of, id_of
from verifier import quorate_recover
from wire.wallets.wallet_report import COPIES_PATH, CopyResponse

pytestmark = pytest.mark.security

# Each function prepares a fault, and returns the function that applies it later.
FAULTS = {
    "crash": lambda rig: rig.restart,
    "lost disk": lambda rig: rig.lose_disk,
    "old disk": lambda rig: rig.copy_disk(),
    "old backup": lambda rig: rig.back_up(),
    "lost store": lambda rig: rig.lose_store,
    "old store": lambda rig: rig.copy_store(),
}


def fail(*_):
    raise NodeError("storage_failed", "the test has stopped the commit here")


@pytest.mark.parametrize("step", ["write", "save", "done"])
@pytest.mark.parametrize("fault", FAULTS)
def test_R26_one_fault_at_any_step_of_a_commit_loses_and_revives_nothing(rig, wallet, fault, step):
    stolen = wallet.add_device()
    apply_fault = FAULTS[fault](rig)
    wallet.run("revoke", wallet.device, target=id_of(stolen))
    room = wallet.open("refresh")
    if step == "done":
        room.run(wallet.device)
    else:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(rig.store.second if step == "write" else rig.store.disk, step, fail)
            assert refusal(room.run, wallet.device) == "storage_failed"
    apply_fault()
    rig.signer.upkeep.run_once()
    is_committed = step == "done" or (step == "save" and "store" not in fault)
    live, dead = (room.dealt[0], wallet.device) if is_committed else (wallet.device, room.dealt[0])
    assert len(rig.files_of(wallet)) == 1
    assert rig.in_file(wallet) == rig.store.disk.read(wallet.id)
    assert rig.in_file(wallet).hashes == {hash_of(live), hash_of(wallet.backup)}
    assert rig.reported[wallet.id]["state"] == wallet.hello.state
    assert wallet.signs(live)
    assert refusal(wallet.signs, dead) == refusal(wallet.signs, stolen) == "set_not_live"


@pytest.mark.parametrize("fault", FAULTS)
def test_R26_a_wallet_from_before_the_second_store_survives_one_fault(rig, fault):
    wallet = UserWallet(rig)
    device = OldDevice(rig, wallet)
    first = device.create_without_store()
    # An earlier release wrote no such rows.
    rig.database.execute("DELETE FROM wallet_records")
    apply_fault = FAULTS[fault](rig)
    rig.signer.upkeep.run_once()
    assert rig.status == "none"
    assert refusal(wallet.open, "upgrade") == refusal(UserWallet(rig).open, "create") == "second_store_down"
    rig.allow()
    rig.signer.upkeep.run_once()
    assert (rig.status, len(rig.in_file(wallet).keys)) == ("ok", 1)
    second = device.run("refresh", first)
    assert device.run("sign", second)
    apply_fault()
    rig.allow()
    assert refusal(device.run, "sign", first) == "wallet_not_active"
    assert device.run("sign", second)
    assert len(rig.in_file(wallet).keys) == 1


@pytest.mark.parametrize("lack", [{"has_store": False}, {"is_replicated": False}], ids=["none", "same disk"])
def test_no_entrance_creates_a_wallet_that_one_disk_would_lose(rig, lack):
    rig.allow(**lack)
    assert refusal(UserWallet(rig).create) == "second_store_down"
    for operation in ("create", "import"):
        assert refusal(OldDevice(rig, UserWallet(rig)).run, operation) == "second_store_down"
    assert rig.store.disk.summaries() == rig.store.disk.keys.all() == []
    rig.signer.upkeep.run_once()
    assert rig.status == "none"


def test_a_store_on_the_signers_disk_still_serves_and_restores_existing_wallets(rig, wallet):
    older = UserWallet(rig)
    device = OldDevice(rig, older)
    key = device.run("create")
    rig.allow(is_replicated=False)
    key, (laptop,) = device.run("refresh", key), wallet.run("refresh", wallet.device)
    rig.signer.upkeep.run_once()
    rig.lose_disk()
    assert device.run("sign", key)
    assert wallet.signs(laptop)


@pytest.mark.core
def test_while_the_store_is_down_wallets_sign_and_a_revocation_stops_the_device(rig, wallet):
    stolen = wallet.add_device()
    state, early = wallet.hello.state, wallet.open("refresh")
    with rig.store_down():
        assert refusal(early.run, wallet.device) == "second_store_down"
        for operation in ("create", "restore", "refresh", "backup", "guard", "export"):
            assert refusal(wallet.run, operation, wallet.device) == "second_store_down"
        assert wallet.run("revoke", wallet.device, target=id_of(stolen)) == {
            "state": state,
            "blocked": [id_of(stolen)],
        }
        rig.restart()
        rig.signer.upkeep.run_once()
        assert (rig.status, refusal(wallet.signs, stolen)) == ("down", "set_not_live")
        assert wallet.signs(wallet.device)
    rig.signer.upkeep.run_once()
    rig.lose_disk()
    assert (wallet.hello.blocked, refusal(wallet.signs, stolen)) == ((), "set_not_live")


def test_R26_under_rules_1_only_a_copied_set_can_replace_the_active_set(rig):
    wallet = UserWallet(rig)
    device = OldDevice(rig, wallet)
    first = device.run("create")
    second = device.run("refresh", first)
    early_refresh, early_signature = device.open("refresh", first), device.open("sign", first)
    # A removed setting counts as an outage, because the store would otherwise keep erased shares.
    rig.allow(has_store=False)
    assert refusal(early_refresh) == refusal(device.open, "refresh", first) == "second_store_down"
    (uncopied,) = {*device.shares.keys.all()} - {device.shares.keys.get(x.key_id) for x in (first, second)}
    assert refusal(device.run, "sign", uncopied) == "second_store_down"
    assert device.run("sign", second)
    assert refusal(early_signature) == refusal(device.run, "sign", first) == "wallet_not_active"
    rig.allow()
    rig.store.sweep()
    assert rig.in_file(wallet).hashes == {hash_of(device.held(second))}


@pytest.mark.core
def test_R26_an_uncopied_set_is_refused_even_without_a_rival(rig):
    device = OldDevice(rig, UserWallet(rig))
    first = device.run("create")
    refresh = device.open("refresh", first)
    with rig.store_down():
        assert refusal(refresh) == "second_store_down"
        (uncopied,) = (key for key in device.shares.keys.all() if key.key_id != first.key_id)
        assert refusal(device.run, "sign", uncopied) == "second_store_down"
        assert device.run("sign", first)


def test_R26_no_set_is_activated_on_the_disk_alone_beside_a_copied_rival(rig):
    device = OldDevice(rig, UserWallet(rig))
    first = device.run("create")
    rivals = [device.run("refresh", first) for _ in range(2)]
    with rig.store_down():
        assert refusal(device.run, "sign", rivals[0]) == "second_store_down"
        assert device.run("sign", first)
    assert device.run("sign", rivals[0])


@pytest.mark.core
def test_R26_a_failed_activation_is_not_acknowledged(rig):
    wallet = UserWallet(rig)
    device = OldDevice(rig, wallet)
    first = device.run("create")
    chosen, rival = (hash_of(device.held(device.run("refresh", first))) for _ in range(2))

    def activate(share_set, **claims):
        """Return whether the signer reports a failure, and whether it acknowledges the activation."""
        activation, sent = {"wallet_id": wallet.id, "share_set": share_set, "token": token(**claims)}, []

        def call(path, body, wait_s):
            if path == COPIES_PATH:
                return CopyResponse().to_json()
            offered = [] if sent else [activation]
            sent.append(body)
            return {"ceremonies": [], "activations": offered, "errors": [], "server_time": 0}

        rig.call = call
        for _ in range(2):
            rig.signer.sync_once(0)
        return sent[1]["reports"] == [{"not_activated": share_set}], sent[-1]["activated"] == [share_set]

    with rig.store_down():
        assert activate(chosen) == (True, False)
    assert activate(chosen, exp=1) == activate(chosen, sub="bob") == (True, False)
    assert activate(chosen) == (False, True)
    assert activate(rival) == (True, False)
    assert rig.in_file(wallet).hashes == {chosen}


def test_a_hanging_write_that_arrives_late_undoes_no_revocation(rig, wallet, monkeypatch):
    stolen, released, write = wallet.add_device(), Event(), second_store.write_new_private_file
    real_write = rig.store.second.write

    def write_impatiently(*arguments):
        with monkeypatch.context() as patch:
            patch.setattr(second_store, "_WAIT_S", 0)
            real_write(*arguments)

    monkeypatch.setattr(second_store, "write_new_private_file", lambda *x: released.wait(60) and write(*x))
    rig.store.second.write, room = write_impatiently, wallet.open("refresh")
    assert refusal(room.run, stolen) == "second_store_down"
    del rig.store.second.write
    assert wallet.run("revoke", wallet.device, target=id_of(stolen))["blocked"]
    released.set()
    rig.store.second._last_failed.result(60)
    assert (wallet.state.counter, refusal(wallet.signs, room.dealt[0])) == (4, "set_not_live")


def test_R32_an_old_disk_without_its_store_serves_no_revoked_device(rig, wallet):
    stolen = wallet.add_device()
    old_disk, old_backup, old_store = rig.copy_disk(), rig.back_up(), rig.copy_store()
    witness = wallet.run("revoke", wallet.device, target=id_of(stolen))["state"]
    with rig.store_down():
        old_backup()
        assert refusal(wallet.signs, stolen) == "second_store_down"
        old_disk()
        assert refusal(wallet.open, "sign", state=witness) == "signer_behind"
    old_store()
    assert wallet.open("status", state=witness.replace("alice", "carol")).hello.state == wallet.hello.state
    assert not UserWallet(rig).open("status", state=witness).hello.state
    assert refusal(wallet.open("sign", state=witness).run, stolen) == "set_not_live"
    assert wallet.signs(wallet.device)


def test_R26_old_shares_stay_for_a_recovery_while_the_backups_share_is_lost(rig, wallet):
    faults = rig.copy_disk(), rig.copy_store()
    wallet.run("backup", wallet.device)
    witness = wallet.hello.state
    for apply_fault in faults:
        apply_fault()
    assert wallet.open("status", state=witness).hello.held == (hash_of(wallet.device),)
    assert hash_of(wallet.backup) in rig.in_file(wallet).hashes
    assert refusal(wallet.add_device) == "set_not_live"
    wallet.run("backup", wallet.device)
    assert hash_of(wallet.backup) not in rig.in_file(wallet).hashes


def test_an_old_disk_creates_no_second_wallet(rig):
    old_disk = rig.copy_disk()
    UserWallet(rig).create()
    old_disk()
    assert refusal(UserWallet(rig).create) == "wallet_exists"


@pytest.mark.core
def test_each_store_repairs_the_other_unless_it_may_be_older(rig, wallet):
    old_disk = rig.copy_disk()
    rig.database.execute("DELETE FROM local_keys")
    assert wallet.signs(wallet.device)
    assert refusal(rig.store.second.write, record_name(wallet.id), 1, b"late") == "second_store_down"
    rig.files_of(wallet)[0].write_bytes(b"damaged")
    rig.signer.upkeep.run_once()
    assert len(rig.in_file(wallet).keys) == 2
    # An old record must not pass for a newer revision.
    rig.files_of(wallet)[0].rename(rig.files_of(wallet)[0].with_suffix(".9"))
    old_disk()
    rig.signer.upkeep.run_once()
    assert (rig.status, refusal(wallet.signs, wallet.device)) == ("down", "signer_behind")
    rig.state = rig.folder / "new"
    assert "backup_damaged" in rig.command("wallet-store", "restore", rig.second, *rig.password, status=1)


def test_R31_no_restore_brings_back_the_ot_state_of_a_ban(rig, monkeypatch):
    wallet, receive = UserWallet(rig, "EVM").create(), EcdsaSigning.receive
    old_disk = rig.copy_disk()

    def catch_the_device(machine, bodies):
        if machine.index == 2:
            raise BannedParticipant(1, "ot_check", "failed")
        return receive(machine, bodies)

    with monkeypatch.context() as patch:
        patch.setattr(EcdsaSigning, "receive", catch_the_device)
        assert refusal(wallet.signs, wallet.device) == "ot_check"
    assert rig.in_file(wallet).revision == 2
    rig.allow(["sign"])
    assert refusal(wallet.run, "refresh", wallet.device) == "operation_not_allowed"
    old_disk()
    rig.allow(["sign"])
    assert wallet.hello.stale == (hash_of(wallet.device),)
    assert refusal(wallet.signs, wallet.device) == "refresh_needed"
    assert wallet.signs(wallet.run("refresh", wallet.device)[0])


def test_an_interrupted_activation_leaves_an_old_ecdsa_device_working(rig):
    wallet = UserWallet(rig, "EVM")
    device = OldDevice(rig, wallet)
    key, record = device.run("create"), rig.in_file(wallet)
    activated = replace(record, revision=record.revision + 1, share_set=hash_of(device.held(key)))
    rig.store.second.write(record_name(wallet.id), activated.revision, activated.encode())
    assert device.run("sign", key)


@pytest.mark.security
def test_a_store_on_the_signers_file_system_counts_only_if_it_is_replicated_or_in_a_demo(rig):
    second = rig.store.second
    second.require_independent()
    with rig.store_down(), pytest.raises(second_store.StoreDown):
        second.require_independent()
    for settings, advice in (
        ({"has_store": False}, "is not set: run `wallet-store init`"),
        ({"is_replicated": False}, "second_store_is_replicated = true"),
    ):
        rig.allow(**settings)
        with pytest.raises(second_store.StoreDown) as refused:
            second.require_independent()
        assert advice in refused.value.cause
    second.probe()
    (rig.state / "policy.toml").write_text("version = 1\ndemo = true\n")
    second.require_independent()


def test_another_node_can_neither_initialise_nor_use_the_store(rig, wallet):
    assert "already_initialised" in rig.command(
        "wallet-store", "restore", rig.second, *rig.password, status=1
    )
    rig.state = rig.folder / "other"
    rig.command("init")
    assert "foreign_backup" in rig.command("wallet-store", "init", rig.second, *rig.password, status=1)
    rig.allow()
    rig.restart()
    assert refusal(UserWallet(rig).create) == "second_store_down"
    rig.second = rig.second.rename(rig.folder / "moved")
    rig.lose_disk()
    assert wallet.signs(wallet.add_device())
    assert b"alice" not in rig.files_of(wallet)[0].read_bytes()


@pytest.mark.core
def test_the_unit_runs_the_wallet_signer_with_its_store_and_backups(rig, monkeypatch):
    monkeypatch.setattr("os.geteuid", lambda: 0)
    command = ("unit", "--wallet-signer", "--to", rig.folder)
    rig.command(*command)
    lines = dict(
        x.partition("=")[::2] for x in (rig.folder / "quorate-node.service").read_text().splitlines()
    )
    assert lines["ExecStart"].rstrip('"').endswith("wallet-signer")
    assert str(rig.second) in lines["ReadWritePaths"]
    assert (rig.folder / "quorate-node-backup.timer").exists()
    rig.allow(has_store=False)
    assert "wallet-store init" in rig.command(*command, status=1)
    rig.second = "relative"
    rig.allow()
    assert "must be an absolute path" in rig.command(*command, status=1)


def test_the_recovery_script_takes_a_typed_code_and_combines_only_one_set(rig, wallet, capsys):
    (device,), code = wallet.run("refresh", wallet.device), generate_password()
    rig.command("backup", "make", rig.folder / "signer", *rig.password)
    for name, held in (("backup", wallet.backup), ("device", device)):
        key = RoomKey(name, "wallet", "user", wallet.id, held.party.name)
        part = BackupPart(
            shares=(
                SavedShare.from_room_key(
                    key, held.party.secret, held.share, wallet.certificates[hash_of(held)]
                ),
            )
        )
        data = file_format.encode(
            name, 0, [(part.sets(), part.encode())], UnlockSecret(PASSWORD, code.encode()), 10
        )
        (rig.folder / name).write_bytes(b"".join(data))
    (rig.folder / "typed").write_text(f"{code.lower().replace('-', ' ')}\n{rig.password[1].read_text()}")
    command = ["verify", "--passwords", str(rig.folder / "typed"), str(rig.folder / "backup")]
    assert quorate_recover.main([*command, str(rig.folder / "signer")]) == 0
    assert wallet.state.root_key in capsys.readouterr().out
    assert quorate_recover.main([*command, str(rig.folder / "device")]) == 1
    assert "another share set" in capsys.readouterr().out


def test_an_old_file_with_the_current_shares_is_written_again(rig, wallet):
    old_store = rig.copy_store()
    wallet.run("guard", wallet.device, wallet.backup, guarded=True)
    old_store()
    rig.store.load(wallet.id)
    assert rig.in_file(wallet).state.guarded


def test_a_wallet_that_is_damaged_in_both_stores_is_counted_as_unusable(rig, wallet):
    rig.database.execute("DELETE FROM local_keys")
    rig.files_of(wallet)[0].write_bytes(b"damaged")
    assert rig.store.sweep(read_all=True) == 1
