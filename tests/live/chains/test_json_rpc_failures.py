"""The JSON-RPC responses for payments that are stuck, that nodes could not sign, or that the client
broadcasts.
"""

import json
from collections.abc import Iterator
from dataclasses import replace
from secrets import token_hex

import pytest

from tests.live.chains.ethereum import AnvilChain, foundry_program
from tests.live.chains.external_clients import cast, run, until_answered

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]


@pytest.fixture
def manual_mining(ethereum: AnvilChain) -> Iterator[None]:
    ethereum.ask("evm_setAutomine", False)
    yield
    ethereum.ask("evm_setAutomine", True)


def test_after_a_speed_up_the_client_gets_the_hash_that_was_mined(
    stack, ethereum, rpc_payment, transfers, manual_mining
):
    def send():
        return until_answered(lambda: cast(replace(rpc_payment, waits=False), "--nonce", "0")).strip()

    stuck = send()
    stack.api.post(f"/transfers/{transfers()[0]['transfer_id']}/speed_up", {})
    (hash,) = stack.wait_for(lambda: {send()} - {stuck}, "the replacement to be broadcast")
    ethereum.ask("evm_mine")
    assert (send(), ethereum.ask("eth_getTransactionReceipt", hash)["status"]) == (hash, "0x1")
    assert (ethereum.ask("eth_getTransactionReceipt", stuck), ethereum.balance(rpc_payment.to)) == (None, 1)


def test_the_same_nonce_with_higher_fees_corrects_a_payment(
    stack, ethereum, rpc_payment, transfers, manual_mining
):
    wrong = replace(rpc_payment, waits=False)
    right = replace(wrong, to=f"0x{token_hex(20)}")
    until_answered(lambda: cast(wrong, "--gas-price", "20gwei", "--priority-gas-price", "5gwei"))
    until_answered(lambda: cast(right, "--gas-price", "30gwei", "--priority-gas-price", "10gwei"))
    ethereum.ask("evm_mine")
    stack.wait_for(
        lambda: {each["outcome"] for each in transfers()} == {"Replaced", "Confirmed"}, "both outcomes"
    )
    assert [ethereum.balance(order.to) for order in (wrong, right)] == [0, 1]


def test_a_payment_survives_being_dropped_and_a_reorg(stack, ethereum, rpc_payment, transfers, manual_mining):
    def mine_and_wait():
        stack.wait_for(lambda: ethereum.ask("eth_getTransactionByHash", hash), "another broadcast", 120)
        ethereum.ask("evm_mine")
        block = ethereum.ask("eth_getTransactionReceipt", hash)["blockHash"]
        stack.wait_for(lambda: transfers()[0]["block_hash"] == block, "the transfer's block")

    hash = until_answered(lambda: cast(replace(rpc_payment, waits=False))).strip()
    ethereum.ask("anvil_dropTransaction", hash)
    mine_and_wait()
    ethereum.ask("anvil_reorg", 1, [])
    assert ethereum.balance(rpc_payment.to) == 0
    mine_and_wait()
    assert (len(transfers()), ethereum.balance(rpc_payment.to)) == (1, 1)


@pytest.mark.campaign  # The nodes have three tries of 20 seconds each.
def test_repeating_a_payment_retries_it_after_the_nodes_failed_to_sign(
    stack, ethereum, rpc_payment, approvers
):
    with pytest.raises(AssertionError, match="Awaiting approval"):
        cast(rpc_payment)
    stack.processes.kill("node-bob")
    # The command for approving needs no running node.
    approvers.approve()
    stack.wait_for(lambda: stack.api.get("/requests", state="Failed")["data"], "the nodes to give up", 120)
    with pytest.raises(AssertionError, match=r"Check that they are running, then send the same request"):
        cast(rpc_payment)
    stack.start_node("bob")
    until_answered(lambda: cast(rpc_payment))
    assert ethereum.balance(rpc_payment.to) == 1


def test_a_client_can_broadcast_a_signed_transaction_itself(ethereum, rpc_payment):
    program = foundry_program("cast")
    payment = json.dumps({"from": rpc_payment.sender, "to": rpc_payment.to, "value": "0x1"})
    command = (program, "rpc", "--rpc-url", rpc_payment.url, "eth_signTransaction", payment)
    signed = json.loads(until_answered(lambda: run(*command)))
    assert ethereum.balance(rpc_payment.to) == 0
    run(program, "publish", "--rpc-url", ethereum.url, signed)
    assert ethereum.balance(rpc_payment.to) == 1
