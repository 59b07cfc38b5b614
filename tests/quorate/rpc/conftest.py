"""Fixtures for JSON-RPC tests: a vault, a client of its RPC URL, and a fake RPC provider."""

import json
import uuid
from base64 import b64encode
from dataclasses import dataclass, field
from typing import Any

import httpx2
import pytest
from django.conf import settings

from mpc.message_hash import hash_message
from quorate.audit import throttle
from quorate.rpc import provider, rpc_keys, waiting
from tests.fixture_cache import cached_setup
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tests.vaults.client import ApiReply, SignedApiRequest, send
from tss.models import TssRequest


@dataclass
class FakeRpcProvider:
    """A fake RPC provider.

    `sent` holds the accepted transactions. `status` is the status in their receipts; if it is empty, only
    those in `mined` have a receipt. `refuses` is an error message for every broadcast, and `away` makes the
    provider unreachable.
    """

    sent: list[bytes] = field(default_factory=list)
    mined: set[str] = field(default_factory=set)
    status: str = "0x1"
    refuses: str = ""
    away: bool = False

    def answer(self, request: httpx2.Request) -> httpx2.Response:
        if self.away:
            raise httpx2.ConnectError("off")
        asked = json.loads(request.content)
        try:
            result = {"result": getattr(self, asked["method"])(*asked["params"])}
        except ValueError as error:
            result = {"error": {"code": -32000, "message": str(error)}}
        return httpx2.Response(200, json={"jsonrpc": "2.0", "id": asked["id"], **result})

    def eth_getTransactionCount(self, account: str, block: str) -> str:
        return hex(len(self.sent if block == "pending" else self.mined))

    def eth_estimateGas(self, call: dict[str, str]) -> str:
        if call["data"] == "0xdead":
            raise ValueError("execution reverted")
        return "0x5208"

    def eth_getBlockByNumber(self, block: str, full: bool) -> dict[str, str]:
        return {"baseFeePerGas": hex(10**9)}

    def eth_sendRawTransaction(self, transaction: str) -> str:
        data = bytes.fromhex(transaction[2:])
        if self.refuses or data in self.sent:
            raise ValueError(self.refuses or "already known")
        self.sent.append(data)
        return self._hash(data)

    def eth_getTransactionByHash(self, hash: str) -> dict[str, str] | None:
        return {"hash": hash} if hash in map(self._hash, self.sent) else None

    def eth_getTransactionReceipt(self, hash: str) -> dict[str, str] | None:
        known = (self.status or hash in self.mined) and self.eth_getTransactionByHash(hash)
        return {"status": self.status or "0x1", "blockNumber": "0x11"} if known else None

    def _hash(self, transaction: bytes) -> str:
        return f"0x{hash_message('keccak256', transaction).hex()}"


@dataclass
class VaultRpcClient:
    """A client of the vault's JSON-RPC URL."""

    site: SimulatedCoordinator
    network: FakeRpcProvider
    key: rpc_keys.NewRpcKey
    chain_id: int = 1

    def post(self, body: Any, *, login: str = "", **headers: str) -> ApiReply:
        login = login or f"{self.key.key.id}:{self.key.secret}"
        headers = {"Authorization": f"Basic {b64encode(login.encode()).decode()}", **headers}
        path = f"/rpc/{self.site.vault.id}/{self.chain_id}"
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        return send(SignedApiRequest("POST", path, "", content, headers))

    def ask(self, method: str, *parameters: Any, **headers: str) -> Any:
        """Call a method and return its result, or the error's code and message."""
        reply = self.post({"jsonrpc": "2.0", "id": 0, "method": method, "params": parameters}, **headers)
        assert (reply.status, reply.json["id"]) == (200, 0)
        error = reply.json.get("error")
        return (error["code"], error["message"]) if error else reply.json["result"]

    def decide(self, decision: str = "approve") -> TssRequest:
        """Let the holders approve and sign the newest request, or reject it, and return the request."""
        request = TssRequest.objects.filter(type="Sign").latest("created_at")
        if decision != "approve":
            self.site.signers[0].decide(request, decision)
            return reload_request(request)
        return self.site.sign(self.site.start(self.site.approve(request)))


@pytest.fixture
def rpc_client(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> VaultRpcClient:
    throttle.reset()
    network = FakeRpcProvider()
    client = httpx2.Client(transport=httpx2.MockTransport(network.answer))
    monkeypatch.setattr(provider, "_client", lambda: client)
    monkeypatch.setitem(
        settings.QUORATE, "ETHEREUM_NODES", {1: "https://node.example", 5: "https://five.example"}
    )
    # Do not wait for approval: in these tests the holders decide between two calls.
    monkeypatch.setattr(waiting, "MAX_WAIT_S", 0.0)
    site = cached_setup(SimulatedCoordinator.with_key)
    return VaultRpcClient(
        site, network, rpc_keys.create_key(actor=SYSTEM, vault=site.vault, name="deploy script")
    )


def unknown_login(tool: VaultRpcClient) -> str:
    return f"{uuid.uuid4()}:{tool.key.secret}"
