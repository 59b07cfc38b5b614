"""Fixtures for the tests of the wallet signer."""

import pytest

from signers.backups import second_store
from signers.wallets import wallet_shares
from tests.signers.wallets.signer_rig import SignerRig
from tests.signers.wallets.state_device import UserWallet


@pytest.fixture
def rig(tmp_path, monkeypatch):
    # A busy machine must not look like an absent user or a hanging store.
    monkeypatch.setattr(wallet_shares, "EMPTY_ROOM_S", 60)
    monkeypatch.setattr(second_store, "_WAIT_S", 60)
    running = SignerRig(tmp_path)
    yield running
    running.relay.close_rooms()


@pytest.fixture
def wallet(rig):
    """A Solana wallet under rules 2, with one device."""
    return UserWallet(rig).create(label="Laptop")
