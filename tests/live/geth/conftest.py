"""Fixtures for this folder: a running coordinator whose only RPC provider is geth, and a vault with funds."""

import secrets
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from chains.addresses import evm_checksum_address
from tests.live.chains.conftest import approvers
from tests.live.differential.anvil import deploy_source
from tests.live.geth.node import CHAIN_ID, GethChain
from tests.live.stack import Stack

__all__ = ["approvers"]

COIN, TOKEN = "devETH", "TOK"
TOKEN_UNIT = 10**6
# The values of `Mode` in Token.sol.
PAYS, REVERTS, RETURNS_FALSE, PAYS_SILENTLY, TAKES_FEE = range(5)
_FINAL_STATES = ("Confirmed", "Reverted", "Replaced", "Cancelled")
# A block is final after at most 32 seconds, and the coordinator then needs another pass.
_PATIENCE_S = 180


class GethStack(Stack):
    def __init__(self, folder):
        super().__init__(folder, proxied=False)
        self.environment["ETHEREUM_NODES"] = f"{CHAIN_ID}=http://127.0.0.1:{self.ethereum_port}"


@pytest.fixture(scope="package")
def stack(tmp_path_factory):
    stack = GethStack(tmp_path_factory.mktemp("stack"))
    try:
        stack.start()
        yield stack
    finally:
        stack.close()


@pytest.fixture(scope="package")
def geth(stack):
    return GethChain.start(stack)


@pytest.fixture(scope="package")
def token(geth):
    return deploy_source(geth, Path(__file__).with_name("Token.sol"))


@pytest.fixture(scope="package")
def vault_id(stack, token):
    vault_id, chain = stack.vault("On geth"), f"chain {CHAIN_ID}"
    tokens = [
        {"chain": chain, "contract": "", "symbol": COIN, "decimals": 18},
        {"chain": chain, "contract": evm_checksum_address(token), "symbol": TOKEN, "decimals": 6},
    ]
    stack.api.put(f"/vaults/{vault_id}/policy", {"book": {"tokens": tokens}})
    group_id = stack.group(vault_id, ["alice", "bob", "carol"], 2)
    assert stack.finished(vault_id, stack.key_gen(vault_id, group_id))["state"] == "Succeeded"
    return vault_id


@dataclass
class Payer:
    """A funded account of the vault, and a recipient that the chain has never seen."""

    stack: Stack
    geth: GethChain
    vault_id: str
    token: bytes
    address: str
    path: str
    recipient: str = field(default_factory=lambda: evm_checksum_address(secrets.token_bytes(20)))

    def pay(self, asset, amount, **fields):
        body = {"chain_id": CHAIN_ID, "from": self.address, "to": self.recipient, "asset": asset}
        body |= {"amount": amount, "external_id": secrets.token_hex(8), **fields}
        return self.stack.api.post(f"/vaults/{self.vault_id}/transfers", body)

    def act(self, transfer, action):
        return self.stack.api.post(f"/transfers/{transfer['transfer_id']}/{action}", {})

    def read(self, transfer):
        return self.stack.api.get(f"/transfers/{transfer['transfer_id']}")

    def wait(self, transfer, condition):
        """Return the transfer once it meets the condition."""

        def probe():
            return current if condition(current := self.read(transfer)) else None

        try:
            return self.stack.wait_for(probe, "a transfer", _PATIENCE_S)
        except AssertionError as error:
            error.add_note(f"The transfer is {self.read(transfer)}")
            raise

    def final(self, transfer):
        return self.wait(transfer, lambda each: each["state"] in _FINAL_STATES)

    def received(self):
        """Return what the recipient has according to geth, in base units of the coin and of the token."""
        tokens = self.geth.read(self.token, "balanceOf(address)", int(self.recipient, 16))
        return self.geth.balance(self.recipient), tokens

    def set_token_mode(self, mode):
        self.geth.run(self.token, "setMode(uint8)", mode)


@pytest.fixture
def payer(stack, geth, vault_id, token):
    """A payer with an unused account, so that no earlier test's transfer is waited for."""
    addresses = stack.api.get(f"/vaults/{vault_id}/addresses", chain="eth", count="100")["addresses"]
    unused = next(each for each in addresses if not geth.balance(each["address"]))
    payer = Payer(stack, geth, vault_id, token, unused["address"], unused["path"])
    geth.fund(payer.address)
    geth.run(token, "mint(address,uint256)", int(payer.address, 16), 1000 * TOKEN_UNIT)
    payer.set_token_mode(PAYS)
    return payer
