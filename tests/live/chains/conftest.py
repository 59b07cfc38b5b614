"""Fixtures for this folder: a vault with funds on locally running chains."""

import secrets
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from chains.addresses import evm_checksum_address
from quickstart.nodes import DemoNode
from quickstart.processes import ROOT
from tests.live.chains.ethereum import AnvilChain
from tests.live.chains.external_clients import RpcPayment
from tests.live.stack import Stack


@pytest.fixture(scope="package", autouse=True)
def _libraries() -> Iterator[None]:
    """Append the chain libraries to the path, so that the test environment's own versions take precedence."""
    sys.path += map(str, ROOT.glob(".venv-chains/lib/python*/site-packages"))
    limit = sys.getrecursionlimit()
    yield
    # py_ecc raises the limit to 100,000. Deeply nested JSON in a later test would then overflow the C stack.
    sys.setrecursionlimit(limit)


@dataclass(frozen=True)
class LiveVault:
    stack: Stack
    id: str

    def address(self, chain: str, **query: str) -> dict[str, str]:
        """Return the first address on the chain, as a dict with `path` and `address`."""
        found = self.stack.api.get(f"/vaults/{self.id}/addresses", chain=chain, count="1", **query)
        address: dict[str, str] = found["addresses"][0]
        return address

    def sign(self, **sign: Any) -> list[dict[str, str]]:
        """Run a Sign request and return its signed transactions."""
        signed: list[dict[str, str]] = self.ask("Sign", sign=sign)["signed"]
        return signed

    def ask(self, type: str, **body: Any) -> dict[str, Any]:
        """Create a request and return it once it has succeeded."""
        return self.finished(self.stack.api.post(f"/vaults/{self.id}/requests", {"type": type, **body}))

    def finished(self, asked: dict[str, Any]) -> dict[str, Any]:
        request = self.stack.finished(self.id, asked["tss_request_id"])
        assert request["state"] == "Succeeded", request
        return request


@pytest.fixture(scope="package")
def vault(stack: Stack) -> LiveVault:
    vault_id, _ = stack.main_key("On chains", ["alice", "bob", "carol"])
    return LiveVault(stack, vault_id)


@dataclass(frozen=True)
class ManualApprovers:
    """The holders of the vault, whose nodes need manual approval.

    `earlier` has the requests that other tests on the same stack have left open.
    """

    stack: Stack
    earlier: tuple[str, ...] = ()

    @property
    def nodes(self) -> list[DemoNode]:
        return [self.stack.nodes[name] for name in ("alice", "bob", "carol")]

    def approve(self, request_id: str = "") -> None:
        """Approve a request, by default the newest pending one once there is any."""
        request_id = request_id or self._request()
        for node in self.nodes[:2]:
            node.run_command("approve", request_id, "--yes")

    def reject(self) -> None:
        self.nodes[0].run_command("reject", self._request(), "--reason", "not today")

    def _request(self) -> str:
        def waiting() -> str:
            return next((each for each in list_waiting(self.stack) if each not in self.earlier), "")

        return self.stack.wait_for(waiting, "a request")


def list_waiting(stack: Stack) -> tuple[str, ...]:
    """Return the ids of the newest requests that await approval, newest first."""
    found = stack.api.get("/requests", state="AwaitingApproval")["data"]
    return tuple(str(each["tss_request_id"]) for each in found)


@pytest.fixture
def approvers(stack: Stack) -> Iterator[ManualApprovers]:
    people = ManualApprovers(stack, list_waiting(stack))
    for node in people.nodes:
        node.write_policy("ask")
    yield people
    for node in people.nodes:
        node.write_policy("auto")


@pytest.fixture(scope="package")
def rpc_url(stack: Stack, vault: LiveVault) -> str:
    made: str = stack.manage("rpc", "add", "--vault", vault.id, "--name", "tools")["url"]
    # The coordinator's public URL is meant for browsers, so use its loopback address.
    login, _, place = made.partition("@")
    return f"http://{login.partition('//')[2]}@127.0.0.1:{stack.port}/{place.partition('/')[2]}"


@pytest.fixture
def rpc_payment(stack: Stack, vault: LiveVault, ethereum: AnvilChain, rpc_url: str) -> RpcPayment:
    """A payment between two unused addresses, so that no earlier test's transfer is joined or waited for."""
    addresses = stack.api.get(f"/vaults/{vault.id}/addresses", chain="eth", count="100")["addresses"]
    sender = next(each["address"] for each in addresses[1:] if not ethereum.balance(each["address"]))
    ethereum.fund(sender)
    return RpcPayment(rpc_url, sender, evm_checksum_address(secrets.token_bytes(20)))


@pytest.fixture
def transfers(stack: Stack, rpc_payment: RpcPayment) -> Callable[[], list[dict[str, Any]]]:
    """A function that returns the transfers of the test's sender, in the order of their nonces."""
    query = {"from": rpc_payment.sender, "limit": "50"}
    return lambda: sorted(stack.api.get("/transfers", **query)["data"], key=lambda each: each["nonce"])
