"""The envelope: one signed protocol message in a slot of a session's mailbox (R22)."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from hashlib import sha256

from mpc.encoding import HASH_SIZE, Reader, Writer, parse_record, tagged_hash
from mpc.errors import EncodingError
from wire.codec.signed_record import verify_signature

VERSION = 1
ROUND_MESSAGE, ABORT = 1, 2
TYPES = (ROUND_MESSAGE, ABORT)
# This size is enough to sign 64 messages with ECDSA (docs/specification/protocol.md, section 8).
MAX_BODY = 3 << 20
MAX_ENVELOPE = MAX_BODY + 512
MAX_PROTOCOL_NAME = 64
SIGNATURE_SIZE = 64
_TAG = "quorate/envelope/v1"


class EnvelopeError(ValueError):
    """An envelope is malformed or does not belong to the session. `code` is a stable error code."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True)
class Envelope:
    """A signed message from the participant with the index `sender`.

    `type` is `ROUND_MESSAGE` or `ABORT`, `session_id` has 32 bytes, `protocol` is a name with a version, and
    `round` is 0 to 255. `recipient` is a participant's index, or 0 for a broadcast. `body` has at most 3 MiB,
    and `signature` is a 64-byte Ed25519 signature.
    """

    type: int
    session_id: bytes
    protocol: str
    round: int
    sender: int
    recipient: int
    body: bytes
    signature: bytes

    @property
    def slot(self) -> tuple[int, int, int, int]:
        """Return the mailbox slot (type, round, sender, recipient), which accepts only one message."""
        return (self.type, self.round, self.sender, self.recipient)

    def signed_bytes(self) -> bytes:
        header = _encode_header(
            self.type, self.session_id, self.protocol, self.round, self.sender, self.recipient
        )
        return _signed_bytes(header, self.body)

    def encode(self) -> bytes:
        header = _encode_header(
            self.type, self.session_id, self.protocol, self.round, self.sender, self.recipient
        )
        writer = Writer().fixed(header, len(header)).variable(self.body, MAX_BODY, "body")
        return writer.fixed(self.signature, SIGNATURE_SIZE, "signature").done()

    def verify(self, verify_key: bytes) -> bool:
        return verify_signature(verify_key, self.signed_bytes(), self.signature)

    @classmethod
    def parse(cls, data: bytes) -> Envelope:
        """Parse `data` as exactly one envelope, without verifying its signature. Raises `EnvelopeError`."""
        if len(data) > MAX_ENVELOPE:
            raise EnvelopeError("too_large", f"the envelope is larger than {MAX_ENVELOPE} bytes")
        try:
            envelope = parse_record(data, MAX_ENVELOPE, cls._read)
        except EncodingError as error:
            raise EnvelopeError("malformed", str(error)) from None
        if envelope.sender == 0 or envelope.sender == envelope.recipient:
            raise EnvelopeError(
                "malformed", "the sender must be a participant and must differ from the recipient"
            )
        return envelope

    @classmethod
    def _read(cls, reader: Reader) -> Envelope:
        version, kind = reader.u8("version"), reader.u8("type")
        if version != VERSION:
            raise EnvelopeError("unknown_version", f"envelope version {version} is unknown")
        if kind not in TYPES:
            raise EnvelopeError("unknown_type", f"envelope type {kind} is unknown")
        return cls(
            type=kind,
            session_id=reader.fixed(HASH_SIZE, "session_id"),
            protocol=reader.text(MAX_PROTOCOL_NAME, "protocol"),
            round=reader.u8("round"),
            sender=reader.u16("sender"),
            recipient=reader.u16("recipient"),
            body=reader.variable(MAX_BODY, "body"),
            signature=reader.fixed(SIGNATURE_SIZE, "signature"),
        )

    @classmethod
    def seal(
        cls,
        sign: Callable[[bytes], bytes],
        *,
        type: int,
        session_id: bytes,
        protocol: str,
        round: int,
        sender: int,
        recipient: int,
        body: bytes,
    ) -> Envelope:
        """Build and sign an envelope. `sign` signs with the sender's identity key."""
        if len(body) > MAX_BODY:
            raise EnvelopeError("too_large", f"the envelope body is larger than {MAX_BODY} bytes")
        header = _encode_header(type, session_id, protocol, round, sender, recipient)
        return cls(
            type, session_id, protocol, round, sender, recipient, body, sign(_signed_bytes(header, body))
        )


# The header is cached because it is needed twice: to sign or verify an envelope, and then to encode it.
@lru_cache(maxsize=64, typed=True)
def _encode_header(
    type: int, session_id: bytes, protocol: str, round: int, sender: int, recipient: int
) -> bytes:
    writer = Writer().u8(VERSION, "version").u8(type, "type").fixed(session_id, HASH_SIZE, "session_id")
    writer.text(protocol, MAX_PROTOCOL_NAME, "protocol").u8(round, "round")
    return writer.u16(sender, "sender").u16(recipient, "recipient").done()


def _signed_bytes(header: bytes, body: bytes) -> bytes:
    return tagged_hash(_TAG, header, sha256(body).digest())
