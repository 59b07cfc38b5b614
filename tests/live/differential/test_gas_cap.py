"""The coordinator finds the gas cap of EIP-7825 exactly where anvil enforces it."""

import pytest
from django.conf import settings

from quorate.evm.provider import RpcProvider
from quorate.evm.transfers import gas_cap
from tests.live.differential.anvil import anvil

GAS = 20_000_000


@pytest.mark.parametrize(("fork", "limit"), [("prague", GAS), ("osaka", gas_cap.EIP_7825_CAP)])
def test_the_gas_cap_is_found_where_the_chain_enforces_it(tmp_path, monkeypatch, fork, limit):
    with anvil(tmp_path / "anvil.log", "--hardfork", fork, "--enable-tx-gas-limit") as chain:
        monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {1: chain.url})
        provider, sender = RpcProvider(1), chain.ask("eth_accounts")[0]
        assert gas_cap.limit_gas(provider, provider.latest_block(), sender, GAS) == limit
        chain.ask("eth_sendTransaction", {"from": sender, "to": sender, "gas": hex(limit)})
        if limit < GAS:
            with pytest.raises(AssertionError, match="gas"):
                chain.ask("eth_sendTransaction", {"from": sender, "to": sender, "gas": hex(limit + 1)})
