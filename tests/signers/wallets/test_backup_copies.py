"""The wallet signer retires nothing before it has a copy of the new backup (R32)."""

from dataclasses import replace
from uuid import uuid4

import pytest

from signers.backups.second_store import copy_name
from signers.coordinator.transport import TransportError
from tests.signers.wallets.signer_rig import OldDevice, refusal
from tests.signers.wallets.state_device import UserWallet, hash_of
from wire.wallets.wallet_report import MAX_COPY, CopyResponse

pytestmark = pytest.mark.security


def copy_of(rig, wallet):
    return rig.store.second.read(copy_name(wallet.id))[1].decode()


def fail_with(status):
    def fail(_):
        raise TransportError("unreachable", "the coordinator is down", status=status)

    return fail


def test_the_copy_is_stored_before_the_backup_is_committed(rig, wallet, monkeypatch):
    rig.answer_copy = lambda request: CopyResponse(" ".join(request.new_files))
    commit, seen = rig.store.commit, []
    monkeypatch.setattr(rig.store, "commit", lambda *x: seen.append(copy_of(rig, wallet)) or commit(*x))
    (backup,) = wallet.run("backup", wallet.device)
    assert seen == [hash_of(backup)]
    rig.lose_disk()
    rig.signer.upkeep.run_once()
    assert (copy_of(rig, wallet), rig.status) == (hash_of(backup), "ok")


@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (lambda _: CopyResponse(is_missing=True), "backup_missing"),
        (lambda _: CopyResponse("x" * (MAX_COPY + 1)), "bad_answer"),
        (fail_with(503), "unreachable"),
        (fail_with(404), "unreachable"),
    ],
)
def test_without_a_copy_the_old_backup_stays(rig, wallet, answer, code):
    rig.answer_copy = answer
    rig.signer.upkeep.run_once()
    assert refusal(wallet.run, "backup", wallet.device) == code
    assert wallet.signs(wallet.add_device())


def test_a_set_under_rules_1_is_not_activated_without_a_copy(rig):
    wallet = UserWallet(rig)
    device = OldDevice(rig, wallet)
    old = device.run("create")
    new = device.run("refresh", old)
    rig.answer_copy = fail_with(503)
    assert refusal(device.run, "sign", new) == "unreachable"
    rig.answer_copy = lambda request: CopyResponse(is_missing=bool(request.new_set))
    assert refusal(device.run, "sign", new) == "backup_missing"
    assert device.run("sign", old)
    rig.answer_copy = lambda request: CopyResponse(f"{request.share_set} {request.new_set}")
    assert device.run("sign", new)
    assert copy_of(rig, wallet).split() == [hash_of(device.held(each)) for each in (old, new)]


def test_during_an_outage_the_copy_of_an_activated_set_waits_on_the_disk(rig):
    wallet, shown = UserWallet(rig), []
    device = OldDevice(rig, wallet)
    rig.answer_copy = lambda _: CopyResponse("old")
    old = device.run("create")
    new = device.run("refresh", old)
    with rig.store_down():
        rig.answer_copy = fail_with(503)
        assert refusal(device.run, "sign", new) == "unreachable"
        rig.answer_copy = lambda request: CopyResponse(is_missing=bool(request.new_set))
        assert refusal(device.run, "sign", new) == "backup_missing"
        assert device.run("sign", old)
        rig.answer_copy = lambda _: CopyResponse("new")
        assert device.run("sign", new)
    rig.restart()
    rig.wanted = [wallet.id]
    # The coordinator leaves the copy unanswered if it cannot decrypt it.
    for answer in ("", "both", ""):
        rig.answer_copy = lambda request, answer=answer: shown.append(request) or CopyResponse(answer)
        rig.signer.upkeep.run_once()
    assert [(each.sealed, each.interim) for each in shown] == [("old", "new"), ("old", "new"), ("both", "")]


def test_an_answer_without_a_copy_leaves_the_one_on_the_disk(rig, wallet):
    for answer in ("new", ""):
        rig.answer_copy = lambda _, answer=answer: CopyResponse(answer)
        rig.signer.upkeep.copies.keep_on_disk(rig.store.load(wallet.id), "set")
    assert rig.store.disk.read_copy(wallet.id) == "new"


def test_a_wanted_copy_is_shown_and_replaced_and_changes_no_state(rig, wallet):
    state, revision, shown = wallet.hello.state, rig.in_file(wallet).revision, []
    rig.answer_copy = lambda request: (
        shown.append(request.sealed) or CopyResponse("" if request.sealed else "new")
    )
    # The coordinator cannot make the signer store anything for a wallet that it does not have.
    rig.wanted = [wallet.id, str(uuid4()), f"v2:{wallet.id}", "../node"]
    with rig.store_down():
        rig.signer.upkeep.run_once()
    for _ in range(2):
        rig.signer.upkeep.run_once()
    assert shown == ["", "new"]
    assert len(list(rig.second.glob("backups/*/*"))) == 1
    assert (wallet.hello.state, rig.in_file(wallet).revision) == (state, revision + 1)


def test_a_coordinator_with_an_older_state_is_refilled_before_the_hello(rig, wallet):
    state, shown = wallet.hello.state, []
    rig.answer_copy, rig.wanted = lambda request: shown.append(request) or CopyResponse(), [wallet.id]
    wallet.open("status", state=state)
    assert not shown
    wallet.open("status", state="")
    assert [each.wallet_id for each in shown] == [wallet.id]


def test_a_signer_without_a_second_store_asks_for_no_copy_and_keeps_its_revision(rig):
    rig.allow(has_store=False)
    rig.restart()
    wallet = UserWallet(rig)
    rig.answer_copy = fail_with(503)
    device = OldDevice(rig, wallet)
    assert device.run("sign", device.create_without_store())
    before = rig.store.load(wallet.id).revision
    rig.signer.upkeep.copies.renew(wallet.id)
    assert rig.store.load(wallet.id).revision == before


def test_no_copy_is_replaced_if_the_store_returns_just_after_the_record_was_loaded(rig, wallet, monkeypatch):
    # The record could not get the new revision that reveals a rollback of that copy.
    frozen = replace(rig.store.load(wallet.id), is_frozen=True)
    monkeypatch.setattr(rig.store, "load", lambda _: frozen)
    rig.answer_copy = lambda _: CopyResponse("new")
    rig.signer.upkeep.copies.renew(wallet.id)
    assert copy_of(rig, wallet) == ""
