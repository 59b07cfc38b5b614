"""The wallet signer keeps a usable share and keeps it secret, whatever the coordinator and its relay do."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from threading import Barrier, BrokenBarrierError

import pytest

from signers.coordinator.transport import TransportError
from signers.rooms.errors import CeremonyFailed
from signers.rooms.key_store import BOUND, RUNNING
from signers.threads import run_concurrently
from signers.wallets.wallet_shares import WalletShares, certified_statement
from tests.refusals import refusal_code
from tests.signers.rooms.conftest import relay
from tests.signers.rooms.holders import ED25519, holders, key_gen, refresh
from tests.signers.rooms.relays import LyingRelay
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.wallets.wallet_order import RoomInvitation, WalletOperation, WalletOrder

pytestmark = pytest.mark.security

__all__ = ["relay"]


def create(group, relay):
    keys = key_gen(group, relay, curves=ED25519)
    return [holder.keys.update(key, owner="wallet") for holder, key in zip(group, keys, strict=True)]


def activate(shares, key):
    shares.erase_superseded("wallet", certified_statement(key).certificate_hash().hex())


def test_a_second_key_under_the_wallets_id_does_not_erase_the_first(tmp_path, relay):
    signer, user, stranger = holders(tmp_path, 3)
    first, second = (create([signer, peer], relay)[0] for peer in (user, stranger))
    activate(WalletShares(signer.keys, relay, 60), second)
    assert first.key_id in {key.key_id for key in signer.keys.all()}


def test_concurrent_activations_do_not_erase_each_other(tmp_path, relay, monkeypatch):
    group = holders(tmp_path, 2)
    old = create(group, relay)
    successors = [refresh(group, old, relay)[0] for _ in range(2)]
    shares = WalletShares(group[0].keys, relay, 60)
    delete, both_deleting = shares.keys.delete, Barrier(2, timeout=1)

    def delete_together(key):
        with suppress(BrokenBarrierError):
            both_deleting.wait()
        delete(key)

    monkeypatch.setattr(shares.keys, "delete", delete_together)
    for future in run_concurrently([partial(activate, shares, key) for key in successors]):
        future.result()
    assert len(shares.keys.all()) == 1


def order_for(operation, relay, user_key):
    terms = {
        "refresh": {"threshold": 2, "client_ids": (user_key.party_id,), "server_shares": 1},
        "sign": {"message_hash": "00" * 32},
        "export": {"recipient": user_key.party_id},
    }
    share_set = certified_statement(user_key).certificate_hash().hex()
    return WalletOrder(
        WalletOperation(operation),
        "shop",
        "wallet",
        relay.create_room(2),
        "SVM",
        share_set=share_set,
        **terms[operation],
    )


def take_part(shares, order, key):
    if order.operation.makes_shares:
        return shares.make_shares(RoomInvitation(order, ()), [key])
    return shares.export(order, [key]) if order.recipient else shares.sign(order, [key], "hello")


@pytest.mark.parametrize("operation", ["refresh", "sign", "export"])
def test_R26_a_room_that_was_opened_early_cannot_use_an_erased_share(tmp_path, relay, operation):
    group = holders(tmp_path, 2)
    old = create(group, relay)
    successor, order = refresh(group, old, relay)[0], order_for(operation, relay, old[1])

    def activate_during_the_wait(request, response):
        activate(signer, successor)
        return response

    signer = WalletShares(group[0].keys, LyingRelay(relay, activate_during_the_wait), 60)
    sides = zip((signer, WalletShares(group[1].keys, relay, 60)), old, strict=True)
    results = run_concurrently([partial(take_part, shares, order, key) for shares, key in sides])
    assert [refusal_code(CeremonyFailed, each.result) for each in results] == [
        "wallet_not_active",
        "peer_left",
    ]
    assert [key.key_id for key in signer.keys.all()] == [successor.key_id]


def test_R26_a_set_replaces_its_unfinished_rivals_but_no_later_set(tmp_path, relay):
    group = holders(tmp_path, 2)
    first = create(group, relay)
    second, rival = (refresh(group, first, relay) for _ in range(2))
    third = refresh(group, second, relay)
    shares = WalletShares(group[0].keys, relay, 60)
    # A party that joins in a reshare has no source.
    shares.keys.update(rival[0], state=BOUND, certificate=b"", source="")
    activate(shares, first[0])
    assert len(shares.keys.all()) == 4
    activate(shares, second[0])
    assert {key.key_id for key in shares.keys.all()} == {second[0].key_id, third[0].key_id}

    order = order_for("refresh", relay, first[1])
    left_by_a_crash = shares.keys.create("user", "wallet", 0, source=first[0])
    shares.keys.update(left_by_a_crash, state=RUNNING, room=order.room_id)
    with pytest.raises(CeremonyFailed, match="the share set was replaced"):
        WalletShares(shares.keys, relay, 1).resume(order)


def test_R19_the_signer_sends_no_share_to_a_device_that_the_relay_merely_lists(tmp_path, relay):
    group, sent = holders(tmp_path, 2), []
    keys = create(group, relay)

    def collect(request):
        sent.extend(Envelope.parse(data).type for data in request.envelopes)
        if request.round == 0:
            raise TransportError("unknown_room", "closed", status=404)
        return replace(request, envelopes=(), wait_ms=0)

    parties = tuple(sorted(key.party_id for key in keys))
    lying = LyingRelay(relay, lambda _, response: replace(response, parties=parties), collect)
    signer, order = WalletShares(group[0].keys, lying, 60), order_for("export", relay, keys[1])
    assert refusal_code(CeremonyFailed, signer.export, order, keys[:1]) == "unknown_room"
    assert ROUND_MESSAGE not in sent
    assert not signer.keys.get(keys[0].key_id).exported
