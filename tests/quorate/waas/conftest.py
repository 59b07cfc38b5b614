"""Fixtures for the tests of the wallet API."""

import pytest

from foundation.audit import throttle
from quorate.waas.api import ceremony_responses
from quorate.waas.services import outcomes
from tests.fixture_cache import cached_setup
from tests.quorate.waas.wallet_environment import WalletTestEnvironment


@pytest.fixture
def wallet_env(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> WalletTestEnvironment:
    """A wallet environment. The test drives its signer, so the API does not wait for the signer."""
    throttle.reset()
    monkeypatch.setattr(ceremony_responses, "_SIGNER_WAIT_S", 0)
    # The simulated parties never enter their rooms.
    monkeypatch.setattr(outcomes, "EMPTY_ROOM_S", 300)
    return cached_setup(WalletTestEnvironment.make)
