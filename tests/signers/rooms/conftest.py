"""The fixture for a relay process that all tests in a file share."""

from collections.abc import Iterator

import pytest

from signers.rooms.relay_client import HttpRelay
from tests.signers.rooms.relays import running_relay


@pytest.fixture(scope="module")
def relay(tmp_path_factory: pytest.TempPathFactory) -> Iterator[HttpRelay]:
    with running_relay(tmp_path_factory.mktemp("relay")) as server:
        yield server
