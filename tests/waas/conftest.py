"""Fixtures for the tests of the wallet API."""

import pytest

from audit import rationing
from tests.standing import standing
from tests.waas.world import World
from waas.api import transports


@pytest.fixture
def world(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> World:
    """A wallet environment. The test drives its signer, so the API does not wait for the signer."""
    rationing.forget()
    monkeypatch.setattr(transports, "_SIGNER_S", 0)
    return standing(World.make)
