"""Fixtures for this folder: the packed wallet, and a coordinator with a wallet signer."""

import pytest

from bin._wallet_example import install_example, install_wallet
from tests.live.browser_wallet.project import WalletProject, add_application
from tests.live.wallets.wallet_stack import running_wallet_stack


@pytest.fixture(scope="package")
def project(tmp_path_factory):
    """A project without the wallet's optional peers. Packing the wallet runs `tsc --strict`."""
    return WalletProject(tmp_path_factory.mktemp("wallet"), install_wallet)


@pytest.fixture(scope="package")
def vite_project(tmp_path_factory):
    return WalletProject(tmp_path_factory.mktemp("vite"), install_example)


@pytest.fixture(scope="package")
def coordinator(tmp_path_factory):
    with running_wallet_stack(tmp_path_factory.mktemp("wallets")) as running:
        yield running


@pytest.fixture(scope="package")
def application(coordinator):
    return add_application(coordinator)
