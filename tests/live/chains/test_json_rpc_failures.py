"""The JSON-RPC responses for payments that are stuck, that nodes could not sign, or that the client
broadcasts.
"""

import json
from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.live.chains.conftest import ManualApprovers
from tests.live.chains.ethereum import PACKAGES, AnvilChain
from tests.live.chains.external_clients import RpcPayment, cast, run
from tests.live.stack import Stack

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture
def manual_mining(ethereum: AnvilChain) -> Iterator[None]:
    ethereum.ask("evm_setAutomine", False)
    yield
    ethereum.ask("evm_setAutomine", True)


def test_after_a_replacement_the_tool_gets_the_hash_that_was_mined(
    stack: Stack, ethereum: AnvilChain, rpc_payment: RpcPayment, manual_mining: None
) -> None:
    hasty = replace(rpc_payment, waits=False)
    stuck = cast(hasty).strip()
    paid = stack.api.get("/requests", state="Succeeded", limit=1)["data"][0]
    faster = stack.api.post(f"/requests/{paid['tss_request_id']}/replace", {})
    assert stack.finished(paid["vault_id"], faster["tss_request_id"])["state"] == "Succeeded"
    hash = stack.wait_for(lambda: {cast(hasty).strip()} - {stuck}, "the replacement to be sent").pop()
    ethereum.ask("evm_mine")
    assert hash in cast(rpc_payment)
    assert ethereum.ask("eth_getTransactionReceipt", stuck) is None


@pytest.mark.campaign  # the nodes have three tries, of 20 s each
def test_what_the_nodes_could_not_sign_is_tried_again(
    stack: Stack, ethereum: AnvilChain, rpc_payment: RpcPayment, approvers: ManualApprovers
) -> None:
    before = ethereum.balance(rpc_payment.to)
    with pytest.raises(AssertionError, match="Waits for approval"):
        cast(rpc_payment)
    stack.processes.kill("node-bob")
    # By their commands, which need no running node.
    approvers.approve()
    stack.wait_for(lambda: stack.api.get("/requests", state="Failed")["data"], "the nodes to give up", 120)
    with pytest.raises(AssertionError, match=r"nodes are at it: .* run the same command again"):
        cast(rpc_payment)
    stack.start_node("bob")
    cast(rpc_payment)
    assert ethereum.balance(rpc_payment.to) - before == 1


def test_who_sends_it_himself_gets_it_signed(ethereum: AnvilChain, rpc_payment: RpcPayment) -> None:
    (program,) = PACKAGES.glob("@foundry-rs/cast-*/bin/cast")
    before = ethereum.balance(rpc_payment.to)
    payment = json.dumps({"to": rpc_payment.to, "value": "0x1"})
    signed = (
        run(program, "rpc", "--rpc-url", rpc_payment.url, "eth_signTransaction", payment).strip().strip('"')
    )
    assert ethereum.balance(rpc_payment.to) == before
    run(program, "publish", "--rpc-url", ethereum.url, signed)
    assert ethereum.balance(rpc_payment.to) - before == 1
