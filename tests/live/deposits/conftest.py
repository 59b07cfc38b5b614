"""Fixtures for this folder: each test has its own anvil, with the contract Payer.sol as its token."""

from datetime import timedelta
from pathlib import Path

import httpx2
import pytest
from django.conf import settings

from quorate.evm.scanning import leased_chain, retries
from quorate.evm.scanning.reading import balances
from quorate.networks.providers import failover
from quorate.payments.models import AddressCounter
from tests.live.deposits.exchange import CONFIRMATIONS, CUSTOMER, UNLISTED_TOKEN, Exchange
from tests.live.differential.anvil import anvil, deploy_source
from tests.quorate.payments.conftest import pipeline
from tests.quorate.payments.fake_chain import TOKEN

__all__ = ["pipeline"]


@pytest.fixture(scope="package")
def payer_code(tmp_path_factory):
    with anvil(tmp_path_factory.mktemp("compiler") / "anvil.log") as chain:
        address = deploy_source(chain, Path(__file__).with_name("Payer.sol"))
        return chain.ask("eth_getCode", f"0x{address.hex()}", "latest")


@pytest.fixture
def mode():
    return "full"


@pytest.fixture
def exchange(pipeline, mode, payer_code, monkeypatch, tmp_path):
    with anvil(tmp_path / "anvil.log", "--no-mining", "--auto-impersonate", "--order", "fifo") as chain:
        for address in (TOKEN, UNLISTED_TOKEN):
            chain.ask("anvil_setCode", address, payer_code)
        chain.fund(CUSTOMER)
        made = Exchange(pipeline, chain)
        client = httpx2.Client(transport=httpx2.MockTransport(made.respond))
        monkeypatch.setattr(failover, "_client", lambda: client)
        monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {1: "https://one.example"})
        monkeypatch.setitem(settings.QUORATE, "ETHEREUM_CONFIRMATIONS", {1: CONFIRMATIONS})
        monkeypatch.setattr(retries, "_FIRST_DELAY", timedelta(days=1))
        monkeypatch.setitem(settings.QUORATE, "DEPOSIT_SCAN_MODES", {1: mode} if mode else {})
        monkeypatch.setattr(balances, "_known_sizes", {})
        leased_chain._get_pacer.cache_clear()
        # Reading the balances of all of the first 100 addresses would take most of each test's time.
        AddressCounter.objects.update(unwatched=[[0, 2]])
        made.confirm()
        yield made
