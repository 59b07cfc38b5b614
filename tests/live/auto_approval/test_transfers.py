"""A transfer on each network, from the API through the Celery worker and the nodes to a real chain."""

import secrets

import pytest

from chains.addresses import evm_checksum_address
from tests.bitcoin_nodes import Btcd, start_node
from tests.quorate.bitcoin.conftest import BTC, NETWORK, PAYEE

HOLDERS = ["alice", "bob", "carol"]


@pytest.fixture(scope="module")
def vault(stack):
    vault_id, _ = stack.main_key("Transfers", HOLDERS)
    return stack.api.vault(vault_id, xpub=False)


def mine_until(stack, mine, probe, what):
    return stack.wait_for(lambda: probe() or (mine() and None), what, 180)


def test_ether_is_paid_once_although_the_transfer_is_requested_twice(stack, vault, ethereum):
    payee = evm_checksum_address(secrets.token_bytes(20))
    (sender,) = stack.api.get(f"/vaults/{vault.id}/addresses", chain="eth", count="1")["addresses"]
    ethereum.fund(sender["address"])
    body = {"chain_id": 1, "from": sender["address"], "to": payee, "asset": "ETH", "amount": "1.5"}
    first, second = (
        stack.api.post(f"/vaults/{vault.id}/transfers", body | {"external_id": "invoice-1"})["transfer_id"]
        for _ in range(2)
    )
    mine_until(
        stack,
        lambda: ethereum.balance(payee) and ethereum.ask("anvil_mine", "0x20"),
        lambda: stack.api.get(f"/transfers/{first}")["state"] == "Confirmed",
        "the confirmation",
    )
    assert (second, ethereum.balance(payee)) == (first, 15 * 10**17)


def test_a_bitcoin_deposit_is_confirmed_and_pays_a_transfer(stack, vault):
    account = vault.bitcoin(NETWORK)
    with start_node(Btcd, stack.bitcoin_port) as node:
        address = account.allocate_address("customer").address
        stack.wait_for(
            lambda: stack.sql("SELECT 1 FROM bitcoin_networkcursor WHERE tip_number > 0"), "the scan"
        )
        node.pay({address: 2 * BTC})
        mine_until(stack, node.mine, lambda: account.deposits(state="Confirmed"), "the deposit")
        account.transfer(to=PAYEE, amount="0.25", external_id="invoice-2")
        (txid,) = stack.wait_for(lambda: node.rpc("getrawmempool"), "the broadcast", 180)
        (paid,) = mine_until(
            stack, node.mine, lambda: account.transfers(state="Confirmed"), "the confirmation"
        )
        outputs = (node.rpc("gettxout", txid, position) for position in range(2))
        assert {x["scriptPubKey"]["address"]: float(x["value"]) for x in outputs}[PAYEE] == 0.25
        assert paid.transaction_hash == txid
