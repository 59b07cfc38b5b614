"""A live coordinator with a wallet signer, shared by the tests of this folder."""

from collections.abc import Iterator

import pytest

from tests.live.wallets.wallet_stack import WalletSite, wallet_site


@pytest.fixture(scope="package")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[WalletSite]:
    """The running coordinator. A test that kills one of its processes must restart it."""
    with wallet_site(tmp_path_factory.mktemp("wallets")) as running:
        yield running
