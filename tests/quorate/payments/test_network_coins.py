"""A vault pays the coin of a well-known network without an entry in its address book."""

import pytest
from django.conf import settings

pytestmark = [pytest.mark.paired, pytest.mark.embedded]


@pytest.mark.parametrize(("chain_id", "symbol"), [(11155111, "testETH"), (59144, "ETH")])
def test_the_asset_eth_resolves_to_the_coin_of_a_known_network_and_is_refused_elsewhere(
    pipeline, monkeypatch, chain_id, symbol
):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {chain_id: "https://coins.example"})
    pipeline.chain.chain_id = chain_id
    transfer = pipeline.broadcast(chain_id=chain_id, asset="ETH")
    pipeline.settle()
    assert {"state": "Confirmed", "asset": symbol, "amount": "1"}.items() <= pipeline.get(transfer).items()
    reply = pipeline.post(chain_id=777)
    assert reply.error == (400, 2006, "asset")
    assert '{"chain": "chain 777", "contract": ""' in reply.json["error_message"]
