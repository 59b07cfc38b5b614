"""Fixtures for deposits: a vault whose first addresses are watched, and the browser of its administrator."""

import pytest

from quorate.evm import addresses
from tests.quorate.console.conftest import recently_logged_in
from tests.quorate.deposits.rows import Rows
from tests.quorate.payments.conftest import pipeline
from tests.tss.request_helpers import create_member

__all__ = ["pipeline"]


@pytest.fixture
def vault(pipeline):
    addresses.watch_next_addresses()
    return pipeline.coordinator.vault


@pytest.fixture
def ada(pipeline):
    create_member(pipeline.coordinator, "ada", "admin")
    return recently_logged_in("ada")


@pytest.fixture
def rows(db):
    return Rows()
