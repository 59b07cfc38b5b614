"""Fixtures for Cobo's wallets and transactions."""

import pytest

from tests.quorate.bitcoin.conftest import bitcoin
from tests.quorate.cobo.backend import Backend
from tests.quorate.payments.conftest import pipeline
from tests.quorate.webhooks.conftest import receiver
from tests.vaults.conftest import documented_parameters

__all__ = ["bitcoin", "documented_parameters", "pipeline", "receiver"]


@pytest.fixture
def backend(pipeline):
    return Backend(pipeline)
