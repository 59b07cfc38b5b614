"""Fixtures for JSON-RPC tests: a vault, a client of its RPC URL, and a fake RPC provider."""

import json
import uuid
from base64 import b64encode
from dataclasses import dataclass
from typing import Any

import pytest

from quorate.rpc import rpc_keys, waiting
from tests.quorate.payments.conftest import Pipeline, pipeline
from tests.quorate.payments.fake_chain import FakeChain
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tests.vaults.client import ApiReply, SignedApiRequest, send
from tss.models import TssRequest

__all__ = ["pipeline"]


@dataclass
class VaultRpcClient:
    """A client of the vault's JSON-RPC URL."""

    coordinator: SimulatedCoordinator
    network: FakeChain
    key: rpc_keys.NewRpcKey
    chain_id: int = 1

    def post(self, body: Any, *, login: str = "", query: str = "", **headers: str) -> ApiReply:
        login = login or f"{self.key.key.id}:{self.key.secret}"
        headers = {"Authorization": f"Basic {b64encode(login.encode()).decode()}", **headers}
        path = f"/rpc/{self.coordinator.vault.id}/{self.chain_id}"
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        return send(SignedApiRequest("POST", path, query, content, headers))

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
            self.coordinator.signers[0].decide(request, decision)
            return reload_request(request)
        return self.coordinator.sign(self.coordinator.start(self.coordinator.approve(request)))


@pytest.fixture
def rpc_client(pipeline: Pipeline, monkeypatch: pytest.MonkeyPatch) -> VaultRpcClient:
    # Do not wait for approval: in these tests the holders decide between two calls.
    monkeypatch.setattr(waiting, "MAX_WAIT_S", 0.0)
    key = rpc_keys.create_key(actor=SYSTEM, vault=pipeline.coordinator.vault, name="deploy script")
    return VaultRpcClient(pipeline.coordinator, pipeline.chain, key)


def unknown_login(tool: VaultRpcClient) -> str:
    return f"{uuid.uuid4()}:{tool.key.secret}"
