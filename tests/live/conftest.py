"""The installation that the end-to-end tests of one worker share. It has its own servers."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.bitcoin_nodes import url_of
from tests.campaigns.kill_matrix import SETTINGS
from tests.live.chains.ethereum import AnvilChain
from tests.live.differential.anvil import anvil
from tests.live.stack import Stack, running_stack
from tests.services.server import free_port


def pytest_itemcollected(item: pytest.Item) -> None:
    """Mark every test as needing real ECDSA setup, because other processes generate the keys."""
    item.add_marker("paired")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run the files that use `stack` last in this folder, so that it does not poll during the others."""
    places = [number for number, item in enumerate(items) if item.path.is_relative_to(Path(__file__).parent)]
    tests = [items[number] for number in places]
    users = {item.path for item in tests if "stack" in item.fixturenames}
    for number, item in zip(places, sorted(tests, key=lambda item: item.path in users), strict=True):
        items[number] = item


@pytest.fixture(scope="package")
def stack(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    """A stack whose nodes approve automatically. A test may kill any process, but must leave all of them
    running.
    """
    port = free_port()
    bitcoin = {"BITCOIN_NODES": f"btc-regtest={url_of(port)}", "BITCOIN_CONFIRMATIONS": "btc-regtest=1"}
    with running_stack(tmp_path_factory.mktemp("stack"), **SETTINGS, **bitcoin) as started:
        started.bitcoin_port = port
        yield started


@pytest.fixture(scope="package")
def ethereum(stack: Stack) -> Iterator[AnvilChain]:
    """The stack's chain. It runs until the stack stops, because the coordinator remembers used nonces."""
    with anvil(stack.folder / "anvil.log", port=stack.ethereum_port) as chain:
        yield chain
