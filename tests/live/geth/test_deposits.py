"""geth's receipts, bloom filters and traces yield the same deposits as anvil's."""

from pathlib import Path

import pytest

from tests.chains.evm_builders import abi_call
from tests.live.differential.anvil import deploy_source
from tests.live.geth.conftest import COIN, TOKEN
from tests.live.geth.node import ETHER

pytestmark = [pytest.mark.campaign, pytest.mark.timeout(1800)]


def test_coin_token_and_internal_call_deposits_are_confirmed_and_swept_completely(payer, stack, geth):
    path = f"/vaults/{payer.vault_id}"
    payer.recipient = address = stack.api.post(f"{path}/addresses", {"external_id": "customer"})["address"]
    wallet = deploy_source(geth, Path(__file__).parents[1] / "deposits/Payer.sol")
    for function in ("pretend(address)", "forward(address)"):
        data = abi_call(function, int(address, 16))
        geth._from_anybody({"to": f"0x{wallet.hex()}", "data": f"0x{data.hex()}", "value": hex(ETHER)})
    payer.pay(COIN, "0.5")
    payer.pay(TOKEN, "3")

    def list_confirmed():
        rows = stack.api.get(f"{path}/deposits", to=address, state="Confirmed")["data"]
        return len(rows) >= 3 and sorted((row["amount"], row["asset"], row["internal"]) for row in rows)

    assert stack.wait_for(list_confirmed, "the deposits", 180) == [
        ("0.5", COIN, True),
        ("1", COIN, False),
        ("3", TOKEN, True),
    ]
    for asset in (TOKEN, COIN):
        assert (
            payer.final(payer.pay(asset, "all", to=payer.address, **{"from": address}))["state"]
            == "Confirmed"
        )
    assert payer.received() == (0, 0)
