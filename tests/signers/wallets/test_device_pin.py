"""A compromised coordinator gets no share by taking the wallet signer's place beside the Python device."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from threading import Thread

import pytest

from signers.errors import NodeError
from signers.rooms.key_store import READY
from signers.wallets.device import DeviceParams, WalletDevice
from signers.wallets.wallet_shares import WalletShares
from tests.signers.wallets.signer_rig import OldDevice, refusal
from tests.signers.wallets.state_device import UserWallet
from wire.wallets.signer_proof import is_signer_proof, make_signer_proof
from wire.wallets.wallet_order import RoomInvitation

pytestmark = pytest.mark.security
KEY = {"create": "", "import": "01" * 32}


class Phone:
    """The shipped device, in a room whose invitation the test chooses."""

    def __init__(self, rig, operation, patience_s=30):
        old = OldDevice(rig, UserWallet(rig))
        self.rig, self.keys = rig, old.shares.keys
        self.device = WalletDevice(self.keys, rig.relay, patience_s)
        self.order = old.order(operation, old.shares.create_party())
        self.params = DeviceParams(
            private_key=KEY[operation], ed25519_hex="seed", signer=rig.store.identity.node_id
        )

    def join(self, server_ids, **changes):
        self.rig.relay.fetch_purpose = lambda _: (
            RoomInvitation(self.order, tuple(server_ids)).encode().decode()
        )
        return self.device.join(self.order.room_id, replace(self.params, **changes))


def start_impostor(rig, order, notes):
    """Play the server's part without the wallet signer, and return the party, its store and its thread."""
    keys = OldDevice(rig, UserWallet(rig)).shares.keys
    shares = WalletShares(keys, rig.relay, 30, notes)
    key = shares.create_party()

    def deal():
        with suppress(NodeError):
            shares.make_shares(RoomInvitation(order, (key.party_id,)), [key])

    (thread := Thread(target=deal)).start()
    return key.party_id, keys, thread


def prove(rig, session_id, party_id):
    identity = rig.store.identity
    return make_signer_proof(
        identity.signing_key + identity.encryption_key, identity.sign, session_id, party_id
    )


@pytest.mark.core
@pytest.mark.parametrize("operation", KEY)
def test_R32_the_device_deals_with_its_pinned_signer_only(rig, operation):
    phone = Phone(rig, operation)
    server_ids = rig.offer(phone.order)["server_ids"]
    assert refusal(phone.join, server_ids, signer="") == "signer_missing"
    assert phone.join(server_ids).address
    rig.next_report(phone.order)


@pytest.mark.parametrize("operation", KEY)
@pytest.mark.parametrize("proof", ["none", "of another session", "of another party"])
def test_R32_an_impostor_gets_no_share(rig, operation, proof):
    phone = Phone(rig, operation)
    notes = {
        "none": None,
        "of another session": lambda _, party_id: prove(rig, bytes(32), party_id),
        "of another party": lambda session_id, _: prove(rig, session_id, "other"),
    }[proof]
    party_id, keys, thread = start_impostor(rig, phone.order, notes)
    assert refusal(phone.join, [party_id]) == "wrong_signer"
    thread.join()
    assert [key.share for key in (*keys.all(), *phone.keys.all())] == [b"", b""]


def test_R32_the_check_also_runs_after_a_crash_of_the_device(rig, monkeypatch):
    phone = Phone(rig, "create")
    party_id, keys, thread = start_impostor(rig, phone.order, None)
    poll = rig.relay.poll_room

    def crash_at_hello(room_id, request):
        if request.envelopes and request.party != party_id:
            raise SystemExit
        return poll(room_id, request)

    with monkeypatch.context() as patch:
        patch.setattr(rig.relay, "poll_room", crash_at_hello)
        with pytest.raises(SystemExit):
            phone.join([party_id])
    with pytest.raises(NodeError):
        phone.join([party_id])
    rig.relay.close_rooms()
    thread.join()
    assert [key.share for key in (*keys.all(), *phone.keys.all())] == [b"", b""]


def test_R32_a_stranger_cannot_pose_as_another_device_of_the_user(rig):
    phone = Phone(rig, "create", patience_s=1)
    phone.order = replace(phone.order, threshold=3, client_ids=(*phone.order.client_ids, "stranger"))
    assert refusal(phone.join, ["server"]) == "unknown_party"


def test_a_proof_counts_only_for_the_pinned_node(rig):
    check = partial(is_signer_proof, session_id=bytes(32), party_id="party")
    proof, signer = prove(rig, bytes(32), "party"), rig.store.identity.node_id
    assert check(signer, proof=proof)
    assert not check(signer[:-1], proof=proof)
    assert not check(signer, proof=proof + b"\0")


def test_the_address_appears_only_when_the_signers_second_store_has_its_share(rig):
    phone = Phone(rig, "create")
    server_ids = rig.offer(phone.order)["server_ids"]

    def close_after_report():
        assert refusal(rig.next_report, phone.order) == "second_store_down"
        rig.relay.close_rooms()

    def unmount(*_):
        rig.second.rename(rig.folder / "away")
        return confirm(*_)

    confirm, rig.signer._confirm_shares = rig.signer._confirm_shares, unmount
    (thread := Thread(target=close_after_report)).start()
    assert refusal(phone.join, server_ids) == "unknown_room"
    thread.join()
    assert [key.state for key in phone.keys.all()] == [READY]
