"""Requests to the node API over ASGI, signed as a node signs them."""

import asyncio
import json
import time
from base64 import b64encode
from typing import Any

from django.test import AsyncClient

from product import VERSION
from tests.tss.simulation import SimulatedSigner
from wire.codec.canonical_json import canonical_bytes
from wire.node_api.node_request_signature import sign_request

SYNC, ENROL, PEERS = "/node/v1/sync", "/node/v1/enrol", "/node/v1/peers"


async def post_as_node(
    signer: SimulatedSigner, url: str, content: bytes, **signed: Any
) -> tuple[int, dict[str, Any]]:
    """POST as the signer, and return the status and the body. `signed` overrides the signed fields."""
    fields: dict[str, Any] = {
        "node_id": signer.node_id,
        "method": "POST",
        "path": url,
        "time": time.time_ns() // 1_000_000,
        "body": content,
    } | signed
    headers = sign_request(signer.sign, **fields)
    response = await AsyncClient().post(url, data=content, content_type="application/json", headers=headers)
    return response.status_code, json.loads(response.content or "null")


def sync_body(**changes: Any) -> bytes:
    names = ("decisions", "refusals", "messages", "statements", "evidence", "cards", "known")
    lists: dict[str, Any] = {name: [] for name in names}
    return canonical_bytes(
        {
            "software": VERSION,
            "wait_ms": 0,
            "sessions": {},
            "epochs": {},
            "passkeys": {},
            "backups": {"backup": None, "drill": None},
            "audit": {"seen": 0, "words": []},
            **lists,
        }
        | changes
    )


def sync(signer: SimulatedSigner, **changes: Any) -> dict[str, Any]:
    """Send a sync request that must succeed, and return the response."""
    status, answer = asyncio.run(post_as_node(signer, SYNC, sync_body(**changes)))
    assert status == 200, answer
    return answer


def non_empty_fields(answer: dict[str, Any]) -> dict[str, Any]:
    """Return the non-empty fields of a response, without the two that every response has."""
    return {name: value for name, value in answer.items() if value and name not in ("server_time", "changes")}


def base64(data: bytes) -> str:
    return b64encode(data).decode()
