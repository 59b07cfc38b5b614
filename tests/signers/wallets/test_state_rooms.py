"""A wallet changes only for a proved live share, whatever a coordinator with the user's tokens asks."""

import json
import time
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from signers.wallets import state_room, state_rules
from signers.wallets.wallet_shares import RoomEmpty
from tests.signers.wallets.signer_rig import OldDevice, refusal, token
from tests.signers.wallets.state_device import UserWallet, before, hash_of, id_of
from tests.waiting import wait_for
from wire.ceremonies.envelope import ABORT
from wire.wallets.wallet_state import SavedSets

DEVICE_OPERATIONS = ("refresh", "backup", "revoke", "guard", "sign", "export")


def rows(rig):
    tables = ("wallets", "wallet_records", "wallet_tokens", "local_keys", "bans")
    return [rig.database.rows(f"SELECT * FROM {table}") for table in tables]  # noqa: S608


def forged(held, other):
    """Return a set with its own party key, but with the share of another set."""
    return held._replace(share=replace(held.share, secret_shares=other.share.secret_shares))


@pytest.mark.core
@pytest.mark.parametrize("chain", ["SVM", "BTC", "EVM"])
def test_each_device_and_the_backup_has_its_own_set(rig, chain):
    wallet = UserWallet(rig, chain).create(label="Laptop")
    phone = wallet.add_device()
    (laptop,), (backup,) = wallet.run("refresh", wallet.device), wallet.run("backup", phone)
    assert [(each.id, each.device_id, each.label) for each in wallet.state.sets] == [
        (id_of(phone), id_of(phone), ""),
        (id_of(laptop), id_of(wallet.device), "Laptop"),
        (id_of(backup), "", ""),
    ]
    assert (wallet.state.counter, wallet.state.backup_files) == (4, (hash_of(backup),))
    assert (
        rig.in_file(wallet).hashes
        == rig.store.disk.read(wallet.id).hashes
        == {*map(hash_of, (phone, laptop, backup))}
    )
    for device in (phone, laptop):
        assert wallet.run("sign", device, message="ab" * 32, formatted=True).signatures
    assert refusal(wallet.run, "refresh", wallet.device) == refusal(wallet.add_device) == "set_not_live"
    assert wallet.run("export", phone).secret == wallet.run("export", laptop).secret
    assert (wallet.state.exported, wallet.state.counter) == (True, 5)


@pytest.mark.core
def test_R32_a_token_without_a_share_gets_no_message_and_stores_nothing(rig, wallet):
    proofs = {}
    wallet.run("revoke", wallet.device, tamper=proofs.setdefault)
    stored = rows(rig)
    for operation in (*DEVICE_OPERATIONS, "restore", "create"):
        room = (UserWallet(rig, "BTC") if operation == "create" else wallet).open(operation)
        acting = {"restore": wallet.backup, "create": None}.get(operation, wallet.device)
        assert (
            refusal(
                room.run, acting, tamper=lambda round, body: body if round else with_proof(body, proofs[0])
            )
            == "bad_proof"
        )
        sent = rig.relay.sent[room.opening.room_id]
        assert [each.type for sender, each in sent if sender == room.hello.party] == [ABORT]
    assert refusal(wallet.run, "revoke", forged(wallet.device, wallet.backup)) == "bad_proof"
    assert rows(rig) == stored


def with_proof(body, earlier):
    return json.dumps(json.loads(body) | {"proof": json.loads(earlier)["proof"]}).encode()


def test_R32_only_the_owner_and_the_right_kind_of_set_can_act(rig, wallet):
    for operation in DEVICE_OPERATIONS:
        assert refusal(wallet.run, operation, wallet.backup, wallet.backup) == "set_not_live"
    assert refusal(wallet.run, "restore", wallet.device) == "set_not_live"
    assert (
        refusal(wallet.open("sign", share_set_id=id_of(wallet.backup)).run, wallet.device) == "set_not_live"
    )
    for stranger in (token(sub="mallory"), token(iss="other")):
        for operation in ("status", "create", "sign"):
            assert refusal(wallet.open, operation, token=stranger) == "wallet_unknown"
        assert refusal(UserWallet(rig, "BTC").open("create", token=stranger).run) == "token_foreign"
    assert refusal(UserWallet(rig).open, "sign") == "wallet_unknown"
    assert refusal(UserWallet(rig, "EVM", wallet.id).open, "sign") == "wrong_chain"
    assert refusal(wallet.open, "sign", open=True) == "given_up"
    for operation in ("sign", "export"):
        assert refusal(wallet.open(operation, message="other").run, wallet.device) == "message_differs"


def test_an_order_with_a_field_that_does_not_fit_is_refused(wallet):
    for terms in (
        {"label": "x"},
        {"guarded": True},
        {"known": ("x",)},
        {"target": "x"},
        {"message": "x"},
        {"new_parties": ()},
        {"new_parties": ("x",)},
    ):
        assert refusal(wallet.run, "refresh", wallet.device, **terms) == "malformed_order"
    for label in ("é" * 33, 'a"', "a\n"):
        assert refusal(wallet.run, "restore", wallet.backup, label=label) == "malformed_order"
    assert refusal(wallet.run, "sign", wallet.device, tamper=lambda *_: b"\xff") == "malformed_order"
    assert refusal(wallet.run, "sign", wallet.device, counter=2) == "state_changed"
    assert wallet.run("sign", wallet.device, message="\n\u0301").signatures


@pytest.mark.parametrize("change", [{"sets": ("00" * 32,)}, {"backup_files": ()}])
def test_R26_a_set_counts_only_after_the_device_has_saved_it(wallet, change):
    def tamper(round, body):
        return replace(SavedSets.parse(body), **change).encode() if round == 9 else body

    assert refusal(wallet.run, "backup", wallet.device, tamper=tamper) == "malformed_order"
    assert wallet.state.counter == 1


def test_R32_a_token_is_limited_also_in_rooms_that_were_opened_together(wallet, monkeypatch):
    text = token()
    first, second, third = (wallet.open("sign", token=text) for _ in range(3))
    first.run(wallet.device)
    assert refusal(second.run, wallet.device) == "token_used"
    monkeypatch.setattr(
        state_room, "time", SimpleNamespace(time=lambda: time.time() + 700, monotonic=time.monotonic)
    )
    assert refusal(third.run, wallet.device) == "token_expired"


def test_only_revocations_and_the_guard_need_no_right(rig, wallet):
    bitcoin = UserWallet(rig, "BTC").create()
    rig.allow(["sign"])
    assert (
        refusal(bitcoin.run, "sign", bitcoin.device, message="ab" * 32, formatted=True)
        == "operation_not_allowed"
    )
    rig.allow([])
    for operation in ("create", "upgrade", "restore", "refresh", "backup", "sign", "export"):
        assert refusal(wallet.run, operation, wallet.device) == "operation_not_allowed"
    wallet.run("guard", wallet.device, wallet.backup, guarded=True)
    wallet.run("revoke", wallet.device, wallet.backup, target=id_of(wallet.device))
    assert (wallet.state.guarded, wallet.state.devices) == (True, [])


def test_a_guarded_wallet_needs_the_current_backup_also_in_an_earlier_room(wallet):
    laptop, phone = wallet.device, wallet.add_device()
    early_export, early_revocation = wallet.open("export"), wallet.open("revoke")
    assert refusal(wallet.run, "guard", laptop, guarded=True) == "backup_required"
    wallet.run("guard", laptop, wallet.backup, guarded=True)
    assert refusal(early_export.run, phone) == "state_changed"
    assert refusal(early_revocation.run, phone, target=id_of(laptop)) == "backup_required"
    for operation in ("export", "backup", "guard"):
        assert refusal(wallet.run, operation, phone) == "backup_required"
        assert refusal(wallet.run, operation, phone, forged(wallet.backup, phone)) == "bad_proof"
    early_revocation = wallet.open("revoke")
    (backup,) = wallet.run("backup", laptop, wallet.backup)
    assert refusal(early_revocation.run, phone, wallet.backup, target=id_of(laptop)) == "backup_required"
    assert wallet.run("export", phone, backup)
    wallet.run("revoke", phone, target=id_of(phone))
    assert [each.id for each in wallet.state.devices] == [id_of(laptop)]


def test_the_last_way_to_the_key_cannot_be_removed(rig, wallet):
    for target in ("", id_of(wallet.backup), "unknown"):
        wallet.run("revoke", wallet.device, wallet.backup, target=target)
    assert wallet.state.counter == 1
    phone = wallet.add_device()
    with rig.store_down():
        wallet.run("revoke", phone, target=id_of(phone))
        assert refusal(wallet.run, "revoke", wallet.device, target=id_of(wallet.device)) == "backup_required"
    wallet.run("revoke", wallet.device, wallet.backup, target=id_of(wallet.device))
    assert wallet.signs(wallet.add_device())


def test_a_thief_escapes_a_revocation_neither_by_a_refresh_nor_in_an_open_room(wallet):
    stolen = wallet.add_device()
    revocation, (refreshed,) = wallet.open("revoke"), wallet.run("refresh", stolen)
    signing, revenge = wallet.open("sign"), wallet.open("revoke")
    revocation.run(wallet.device, target=id_of(stolen))
    assert refusal(signing.run, refreshed) == "set_not_live"
    assert refusal(revenge.run, refreshed, target=id_of(wallet.device)) == "set_not_live"


def test_R26_a_withheld_change_cannot_commit_after_another(wallet):
    overtaken = before(9, wallet.add_device)
    assert refusal(wallet.run, "refresh", wallet.device, tamper=overtaken) == "state_changed"
    assert wallet.signs(wallet.device)


def test_a_device_above_the_limit_replaces_the_oldest(wallet, monkeypatch):
    monkeypatch.setattr(state_rules, "MAX_DEVICES", 2)
    added = [id_of(wallet.add_device()) for _ in range(2)]
    assert [each.id for each in wallet.state.devices] == added


def test_a_user_gets_no_second_wallet_for_a_chain(rig):
    first = UserWallet(rig)
    race = before(9, lambda: (first.create(), rig.reported.clear()))
    assert refusal(UserWallet(rig).create, tamper=race) == "wallet_exists"
    assert list(rig.reported) == [first.id]
    old = UserWallet(rig, "EVM")
    device = OldDevice(rig, old)
    key = device.run("create")
    assert refusal(old.create) == "wallet_exists"
    device.run("sign", key)
    assert refusal(UserWallet(rig, "EVM").create, known=(old.id,)) == "wallet_exists"
    assert refusal(UserWallet(rig, "BTC").create) == "wallet_exists"
    UserWallet(rig, "BTC").create(known=(old.id,))


@pytest.mark.core
def test_R32_a_moved_wallet_never_runs_under_rules_1_again(rig):
    wallet = UserWallet(rig)
    old = OldDevice(rig, wallet)
    key = old.run("create")
    early = old.open("sign", key)
    device, backup = wallet.run("upgrade", old.held(key))
    assert device.share.statement.curves[0].root_key == old.held(key).share.statement.curves[0].root_key
    assert rig.in_file(wallet).hashes == {hash_of(device), hash_of(backup)}
    assert refusal(early) == "wallet_not_active"
    assert refusal(old.run, "sign", key) == "wallet_upgraded"
    assert refusal(old.run, "create") == "wallet_exists"
    assert refusal(wallet.run, "upgrade", device) == "state_changed"
    assert (
        refusal(OldDevice(rig, UserWallet(rig, "SVM", f"v2:{wallet.id}")).run, "create") == "malformed_order"
    )
    assert wallet.signs(device)


def test_R26_a_move_is_refused_beside_another_key_and_for_an_import(rig):
    wallet, imported = UserWallet(rig), UserWallet(rig)
    user, coordinator, importer = OldDevice(rig, wallet), OldDevice(rig, wallet), OldDevice(rig, imported)
    keys, foreign = [], coordinator.run("create")
    late = before(9, lambda: keys.append(user.run("create")))
    assert refusal(wallet.run, "upgrade", coordinator.held(foreign), tamper=late) == "wallet_ambiguous"
    assert coordinator.run("sign", foreign)
    assert user.run("sign", keys[0])
    assert refusal(imported.run, "upgrade", importer.held(importer.run("import"))) == "upgrade_refused"


@pytest.mark.parametrize("operation", ["create", "import"])
def test_R32_rules_1_store_nothing_for_a_device_that_the_relay_merely_lists(rig, operation):
    device = OldDevice(rig, UserWallet(rig))
    order = device.order(operation, device.shares.create_party())
    rig.relay.parties[order.room_id].update(order.client_ids)
    rig.offer(order)
    rig.relay.close_rooms()
    assert refusal(rig.next_report, order) == "unknown_room"
    assert not any(rows(rig))
    assert not rig.relay.sent[order.room_id]


def test_a_guarded_wallet_refreshes_and_signs_without_the_backup(wallet):
    wallet.run("guard", wallet.device, wallet.backup, guarded=True)
    (refreshed,) = wallet.run("refresh", wallet.device)
    assert wallet.signs(refreshed)


def test_the_signer_returns_to_the_empty_room_of_dynamics_refresh(rig, wallet, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(state_room, "wait_for_user", Mock(side_effect=RoomEmpty))
        refresh, signature = wallet.open("refresh"), wallet.open("sign")
        wait_for(lambda: not rig.signer._running, "the signer to leave both rooms")
    assert refusal(rig.offer, signature.opening, open=True) == "given_up"
    assert rig.offer(refresh.opening, open=True)["hello"] == refresh.text
    (laptop,) = refresh.run(wallet.device)
    assert wallet.signs(laptop)
    wait_for(lambda: not rig.signer._running, "the end of the refresh")
    assert refusal(rig.offer, refresh.opening, open=True) == "given_up"
