"""Unmodified Ethereum clients pay through a vault's JSON-RPC URL, once per payment, while holders approve."""

import json
import shutil
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from secrets import token_bytes
from uuid import uuid4

import pytest

from chains.addresses import evm_checksum_address
from tests.live.chains.ethereum import PACKAGES
from tests.live.chains.external_clients import NODE, RpcPayment, cast, run, until_answered

pytestmark = [pytest.mark.story, pytest.mark.timeout(600)]

SCRIPT = Path(__file__).with_name("pay.mjs")


def pay_with_script(client: str, order: RpcPayment, folder: Path) -> str:
    """Pay with a Node.js script."""
    return run(NODE, "--input-type=module", "-", given=SCRIPT.read_text(), ORDER=order.of(client))


def pay_with_hardhat(program: str, order: RpcPayment, folder: Path) -> str:
    """Pay with a Hardhat project whose network is the vault. `program` begins with the major version."""
    package = PACKAGES / f"hardhat-{program[0]}"
    modern = program[0] == "3"
    network = {"url": order.url, "chainId": order.chain, "httpHeaders": order.headers}
    configuration = json.dumps({"networks": {"vault": network | ({"type": "http"} if modern else {})}})
    (folder / "node_modules").mkdir(exist_ok=True)
    if not (folder / "node_modules" / "hardhat").exists():
        (folder / "node_modules" / "hardhat").symlink_to(package)
    (folder / "package.json").write_text(json.dumps({"type": "module"} if modern else {}))
    start = "export default" if modern else "module.exports ="
    (folder / "hardhat.config.js").write_text(f"{start} {configuration}")
    shutil.copy(SCRIPT, folder)
    command = (package / program[2:], "run", "--no-compile", "--network", "vault", SCRIPT.name)
    return run(NODE, *command, folder=folder, ORDER=order.of("hardhat"), HARDHAT_DISABLE_TELEMETRY_PROMPT="1")


def pay_with_web3(order: RpcPayment, folder: Path) -> str:
    from web3 import HTTPProvider, Web3
    from web3.exceptions import Web3Exception

    provider = HTTPProvider(order.url)
    headers = {**provider.get_request_headers(), **order.headers}
    w3 = Web3(HTTPProvider(order.url, request_kwargs={"headers": headers}))
    payment = {"from": order.sender, "to": order.to, "value": 1, "chainId": order.chain}
    try:
        hash = w3.eth.send_transaction(payment)
    except Web3Exception as error:
        raise AssertionError(str(error)) from None
    return str((w3.eth.wait_for_transaction_receipt(hash)["transactionHash"] if order.waits else hash).hex())


Tool = Callable[[RpcPayment], str]
TOOLS: dict[str, Callable[[RpcPayment, Path], str]] = {
    "cast": lambda order, _: cast(order),
    "ethers": partial(pay_with_script, "ethers"),
    "viem": partial(pay_with_script, "viem"),
    "web3.py": pay_with_web3,
    "Hardhat 2": partial(pay_with_hardhat, "2/internal/cli/bootstrap.js"),
    "Hardhat 3": partial(pay_with_hardhat, "3/dist/src/cli.js"),
}


@pytest.fixture(params=TOOLS)
def rpc_client(request: pytest.FixtureRequest, tmp_path: Path) -> Tool:
    return lambda order: TOOLS[request.param](order, tmp_path)


@pytest.mark.parametrize("mined", [False, True], ids=["before approval", "after mining"])
def test_a_client_that_is_run_again_after_a_timeout_pays_once(
    stack, ethereum, rpc_payment, approvers, rpc_client, transfers, mined
):
    with pytest.raises(AssertionError, match=r"Awaiting approval.*send the same request again"):
        rpc_client(rpc_payment)
    if not mined:
        with pytest.raises(AssertionError, match=transfers()[0]["tss_request_id"]):
            rpc_client(rpc_payment)
    approvers.approve()
    if mined:
        stack.wait_for(lambda: ethereum.balance(rpc_payment.to), "the payment, although no client waits")
    output = until_answered(lambda: rpc_client(rpc_payment))
    (transfer,) = transfers()
    assert (transfer["transaction_hash"][2:] in output, ethereum.balance(rpc_payment.to)) == (True, 1)


def test_the_client_gets_a_user_rejected_error_when_approvers_reject(
    stack, ethereum, rpc_payment, approvers, rpc_client, transfers
):
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(until_answered, lambda: rpc_client(rpc_payment))
        approvers.reject()
        with pytest.raises(AssertionError, match=r"(?i)User (denied|rejected)"):
            waiting.result()
    # A call that reaches its deadline reports the rejection before the worker has recorded it.
    stack.wait_for(lambda: transfers()[0]["state"] != "AwaitingApproval", "the worker to end the transfer")
    assert ([each["state"] for each in transfers()], ethereum.balance(rpc_payment.to)) == (["Cancelled"], 0)


def test_equal_payments_are_deduplicated_only_until_the_client_knows_the_outcome(
    request, stack, ethereum, rpc_payment, rpc_client, transfers
):
    def pay(order):
        until_answered(lambda: rpc_client(order))
        count = len(transfers())
        stack.wait_for(lambda: ethereum.balance(order.to) == count, "each transfer to be paid")
        return count

    hasty = replace(rpc_payment, waits=False)
    keyed = replace(rpc_payment, headers={"Idempotency-Key": uuid4().hex})
    # cast has received the first hash and then names the next nonce, which makes a new payment.
    names_nonce = request.node.callspec.params["rpc_client"] == "cast"
    counts = [pay(order) for order in (hasty, rpc_payment, rpc_payment, keyed, keyed)]
    assert counts == ([1, 2, 3, 4, 4] if names_nonce else [1, 1, 2, 3, 3])


def test_a_transaction_for_a_chain_other_than_that_of_the_rpc_url_is_refused(
    rpc_payment, rpc_client, transfers
):
    with pytest.raises(AssertionError, match=r"(?i)chain"):
        rpc_client(replace(rpc_payment, chain=11155111))
    assert transfers() == []


def test_a_second_cast_payment_needs_the_next_nonce_while_the_first_awaits_approval(
    stack, ethereum, rpc_payment, approvers, transfers
):
    second = replace(rpc_payment, to=evm_checksum_address(token_bytes(20)))
    with pytest.raises(AssertionError, match="Awaiting approval"):
        cast(rpc_payment)
    for fees in ((), ("--gas-price", "30gwei", "--priority-gas-price", "10gwei")):
        with pytest.raises(AssertionError, match="cast send --nonce 1"):
            cast(second, *fees)
    with pytest.raises(AssertionError, match="Awaiting approval"):
        cast(second, "--nonce", "1")
    for transfer in reversed(transfers()):
        approvers.approve(transfer["tss_request_id"])
    stack.wait_for(lambda: ethereum.balance(second.to), "the second payment")
    outputs = [until_answered(partial(cast, order)) for order in (rpc_payment, second)]
    for output, transfer in zip(outputs, transfers(), strict=True):
        assert transfer["transaction_hash"] in output
    assert [ethereum.balance(order.to) for order in (rpc_payment, second)] == [1, 1]


def test_a_legacy_gas_price_is_paid_as_named(ethereum, rpc_payment):
    receipt = json.loads(
        until_answered(lambda: cast(rpc_payment, "--legacy", "--gas-price", "50gwei", "--json"))
    )
    assert (receipt["type"], int(receipt["effectiveGasPrice"], 16)) == ("0x0", 50 * 10**9)


def test_twenty_payments_at_once_are_each_mined_once(ethereum, rpc_payment, transfers):
    orders = [replace(rpc_payment, to=evm_checksum_address(token_bytes(20))) for _ in range(20)]
    with ThreadPoolExecutor(len(orders)) as pool:
        list(pool.map(lambda order: until_answered(lambda: pay_with_web3(order, Path())), orders))
    assert [each["nonce"] for each in transfers()] == list(range(20))
    assert [ethereum.balance(order.to) for order in orders] == [1] * 20
