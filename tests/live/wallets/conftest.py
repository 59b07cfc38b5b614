"""A live coordinator with a wallet signer, shared by the tests of this folder."""

from collections.abc import Iterator

import pytest

from tests.live.wallets.wallet_stack import WalletStack, running_wallet_stack


@pytest.fixture(scope="package")
def coordinator(tmp_path_factory: pytest.TempPathFactory) -> Iterator[WalletStack]:
    """The running coordinator. A test that kills one of its processes must restart it."""
    with running_wallet_stack(tmp_path_factory.mktemp("wallets")) as running:
        yield running
