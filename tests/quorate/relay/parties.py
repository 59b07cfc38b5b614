"""Room participants that send requests to the relay over ASGI."""

import json
from typing import Any

from django.test import AsyncClient
from nacl.public import PrivateKey
from nacl.signing import SigningKey

from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope
from wire.wallets.room import RoomRequest, make_ticket, party_id

CREATE = "/relay/v1/rooms"


class RoomParty:
    """A participant with one-time keys."""

    def __init__(self) -> None:
        self._key = SigningKey.generate()
        encryption_key = PrivateKey.generate().public_key.encode()
        self.verify_key = self._key.verify_key.encode()
        self.name = party_id(self._key.verify_key.encode(), encryption_key)

    def sign(self, message: bytes) -> bytes:
        return self._key.sign(message).signature

    def envelope(self, sender: int, round: int, body: bytes, **changes: Any) -> bytes:
        fields: dict[str, Any] = {
            "type": ROUND_MESSAGE,
            "session_id": bytes(32),
            "protocol": "test/1",
            "round": round,
            "sender": sender,
            "recipient": 0,
            "body": body,
        }
        return Envelope.seal(self.sign, **(fields | changes)).encode()

    async def visit(self, room: str, round: int = -1, *envelopes: bytes, wait_ms: int = 0) -> Any:
        """Send one request to the room, and return the status and the body."""
        call = RoomRequest(self.name, make_ticket(self.sign, room), round, envelopes, wait_ms)
        return await post(f"{CREATE}/{room}", call.to_json())


async def post(path: str, body: Any, token: str = "") -> Any:
    """Send a JSON request, and return the status and the body."""
    headers = {"Authorization": f"Bearer {token}"} if token else {}
    response = await AsyncClient().post(path, body, content_type="application/json", headers=headers)
    return response.status_code, json.loads(response.content)
