"""A client for the HashiCorp Transit endpoint."""

import json
from typing import Any

from tests.quorate.rpc.conftest import VaultRpcClient
from tests.vaults.client import ApiReply, SignedApiRequest, send


def call_transit(
    tool: VaultRpcClient, method: str, place: str, body: Any = None, token: str | None = None
) -> ApiReply:
    headers = {"X-Vault-Token": tool.key.token if token is None else token}
    content = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
    return send(SignedApiRequest(method, f"/v1/transit/{place}", "", content, headers))
