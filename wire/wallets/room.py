"""The requests and responses between a party and a relay's room (docs/specification/protocol.md).

A party is identified by one-time public keys, whose encoding is its id (`keygen_id` and `export_id` in
Sodot's Vertex).
"""

from base64 import b64decode, b64encode
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated

from mpc.base58 import b58decode, b58encode
from mpc.encoding import tagged_hash
from mpc.errors import EncodingError
from mpc.session import MAX_PARTICIPANTS
from wire.ceremonies.envelope import MAX_ENVELOPE
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Record, Signature, identifier, integer, texts
from wire.codec.signed_record import verify_signature

MAX_PARTY_ID = 100
MAX_WAIT_MS = 60_000
MAX_PURPOSE = 64 * 1024
# One request may submit a broadcast envelope, or one envelope for each other party.
_MAX_SENT = MAX_PARTICIPANTS
_KEY_SIZE = 32


def party_id(signing_key: bytes, encryption_key: bytes) -> str:
    """Return a party's id, which is Base58(Ed25519 key || X25519 key). Each key has 32 bytes."""
    return b58encode(signing_key + encryption_key)


def parse_party_id(text: str, path: str = "party_id") -> tuple[bytes, bytes]:
    """Return the Ed25519 key and the X25519 key that a party's id encodes. Raises `WireError`."""
    try:
        keys = b58decode(text) if len(text) <= MAX_PARTY_ID else b""
    except EncodingError:
        keys = b""
    if len(keys) != 2 * _KEY_SIZE:
        raise WireError(path, "is not a valid party id: copy the complete id")
    return keys[:_KEY_SIZE], keys[_KEY_SIZE:]


def _envelope_list_codec(limit: int) -> Codec:
    def read(fields: FieldReader, name: str) -> tuple[bytes, ...]:
        path, envelopes = fields.path(name), []
        for item in fields.list(name, max_length=limit):
            # The size is checked before anything is decoded.
            if not isinstance(item, str) or len(item) > 4 * MAX_ENVELOPE // 3 + 4:
                raise WireError(path, f"must be Base64 strings of at most {MAX_ENVELOPE} bytes each")
            try:
                envelopes.append(b64decode(item, validate=True))
            except ValueError:
                raise WireError(path, "are not valid Base64") from None
        return tuple(envelopes)

    return Codec(read, lambda envelopes: [b64encode(each).decode() for each in envelopes])


@dataclass(frozen=True)
class RoomRequest(Record):
    """A party's request to a room: join if necessary, submit envelopes, and wait for those of the others.

    `ticket` is the party's signature of the room's id. `round` is the round whose envelopes the party waits
    for, or -1 to wait until all parties have joined.
    """

    NAME = "body"

    party: Annotated[str, identifier(max_length=MAX_PARTY_ID)]
    ticket: Signature
    round: Annotated[int, integer(low=-1, high=255)]
    envelopes: Annotated[tuple[bytes, ...], _envelope_list_codec(_MAX_SENT)] = ()
    wait_ms: Annotated[int, integer(high=MAX_WAIT_MS)] = 0

    @classmethod
    def parse_and_verify(cls, room_id: str, value: Json) -> RoomRequest:
        """Parse a request and verify its ticket for this room. Raises `WireError`."""
        request = cls.from_json(value)
        signing_key, _ = parse_party_id(request.party, "body.party")
        if not verify_signature(signing_key, _ticket_bytes(room_id), request.ticket):
            raise WireError("body.ticket", "is not this party's signature for this room")
        return request


@dataclass(frozen=True)
class RoomResponse(Record):
    """The relay's response to a party, which trusts only the signed parts.

    `size` is the room's size, and `parties` are the sorted ids of the parties that have joined. `envelopes`
    holds the envelopes of the requested round and every ABORT.
    """

    NAME = "answer"

    size: Annotated[int, integer(low=1, high=MAX_PARTICIPANTS)]
    parties: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)]
    envelopes: Annotated[tuple[bytes, ...], _envelope_list_codec(2 * MAX_PARTICIPANTS)]

    def check(self, fields: FieldReader) -> None:
        if len(self.parties) > self.size or list(self.parties) != sorted(self.parties):
            raise WireError(
                fields.path("parties"), "must be sorted, and must not have more entries than the room's size"
            )


def make_ticket(sign: Callable[[bytes], bytes], room_id: str) -> bytes:
    """Return the ticket that admits a party to a room. It only proves ownership of the party's keys."""
    return sign(_ticket_bytes(room_id))


def _ticket_bytes(room_id: str) -> bytes:
    return tagged_hash("quorate/room-ticket/v1", room_id.encode())
