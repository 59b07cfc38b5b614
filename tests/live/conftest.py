"""The live stack fixture. It has its own servers, and the tests that one worker runs share it."""

from collections.abc import Iterator

import pytest

from tests.campaigns.kill_matrix import SETTINGS
from tests.live.stack import Stack, running_stack


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark every test as needing real ECDSA setup, because other processes generate the keys."""
    item.add_marker("paired")


@pytest.fixture(scope="package")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """A stack whose nodes approve automatically. A test may kill any process, but must leave all of them
    running.
    """
    with running_stack(tmp_path_factory.mktemp("stack"), **SETTINGS) as started:
        yield started
