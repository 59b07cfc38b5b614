"""Fixtures for the tests of the wallet API."""

import pytest

from quorate.audit import throttle
from quorate.waas.api import ceremony_responses
from tests.fixture_cache import standing
from tests.quorate.waas.wallet_environment import World


@pytest.fixture
def world(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> World:
    """A wallet environment. The test drives its signer, so the API does not wait for the signer."""
    throttle.forget()
    monkeypatch.setattr(ceremony_responses, "_SIGNER_S", 0)
    return standing(World.make)
