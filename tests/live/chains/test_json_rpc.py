"""Unmodified Ethereum clients pay through a vault's JSON-RPC URL, once per payment, while holders approve."""

import json
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest

from tests.live.chains.conftest import ManualApprovers
from tests.live.chains.ethereum import PACKAGES, AnvilChain
from tests.live.chains.external_clients import NODE, RpcPayment, cast, run

pytestmark = [pytest.mark.story, pytest.mark.slow, pytest.mark.timeout(600)]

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
    payment = {"from": w3.eth.accounts[0], "to": order.to, "value": 1, "chainId": order.chain}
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


@pytest.fixture
def payment_count(ethereum: AnvilChain, rpc_payment: RpcPayment) -> Iterator[Callable[[], int]]:
    """A function that returns the number of payments since the test began."""
    before = ethereum.balance(rpc_payment.to)
    return lambda: ethereum.balance(rpc_payment.to) - before


def test_who_runs_the_command_again_pays_once(
    rpc_payment: RpcPayment, approvers: ManualApprovers, rpc_client: Tool, payment_count: Callable[[], int]
) -> None:
    with pytest.raises(AssertionError, match="run the same command again; it pays once"):
        rpc_client(rpc_payment)
    approvers.approve()
    rpc_client(rpc_payment)
    assert payment_count() == 1


def test_who_is_rejected_hears_so(
    rpc_payment: RpcPayment, approvers: ManualApprovers, rpc_client: Tool, payment_count: Callable[[], int]
) -> None:
    """At once, while the tool waits."""
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(rpc_client, rpc_payment)
        approvers.reject()
        with pytest.raises(AssertionError, match=r"(?i)User (denied|rejected)"):
            waiting.result()
    assert payment_count() == 0


def test_a_rule_decides_at_once_and_each_payment_is_meant(
    rpc_payment: RpcPayment, rpc_client: Tool, payment_count: Callable[[], int]
) -> None:
    hasty = replace(rpc_payment, waits=False)
    rpc_client(hasty)
    # The same once more, and meant so.
    rpc_client(replace(hasty, headers={"Idempotency-Key": uuid4().hex}))
    assert payment_count() == 2
    # Until the tool has seen the first one's receipt, this is that one.
    rpc_client(rpc_payment)
    assert payment_count() == 2
    rpc_client(rpc_payment)
    assert payment_count() == 3


def test_another_chain_than_the_urls_is_refused(
    rpc_payment: RpcPayment, rpc_client: Tool, payment_count: Callable[[], int]
) -> None:
    with pytest.raises(AssertionError, match=r"(?i)chain"):
        rpc_client(replace(rpc_payment, chain=11155111))
    assert payment_count() == 0
