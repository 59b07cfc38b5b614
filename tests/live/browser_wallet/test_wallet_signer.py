"""The wallet signer keeps a usable share, whichever share sets the coordinator tells it to activate."""

from contextlib import suppress
from functools import partial
from threading import Barrier, BrokenBarrierError

import pytest

from signers.threads import run_concurrently
from signers.wallets.wallet_shares import WalletShares, certified_statement
from tests.signers.rooms.conftest import relay
from tests.signers.rooms.holders import ED25519, holders, key_gen, refresh

__all__ = ["relay"]

pytestmark = pytest.mark.campaign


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
