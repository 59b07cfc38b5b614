"""The signatures of Cobo's API: clients sign requests, and the coordinator signs responses and events."""

from collections.abc import Iterator
from dataclasses import dataclass

from nacl.signing import SigningKey

from wire.signing.api_signature import double_sha256, is_signed_by

# Cobo's SDK sends this body if all optional fields are unset, but signs it as an empty body.
_EMPTY_OBJECT = b"{}"


@dataclass(frozen=True)
class SignedRequestParts:
    """The parts of an HTTP request that its signature covers.

    `raw_path` is percent-encoded and includes /v2, and `path` is its decoded form. `query` is the query
    string as sent, without "?". `nonce` consists of digits.
    """

    method: str
    raw_path: bytes
    path: str
    nonce: str
    query: bytes
    body: bytes

    def candidates(self) -> Iterator[bytes]:
        """Yield every byte string that an honest client may have signed for this request.

        The Python and JavaScript SDKs sign the encoded path, and the Go SDK signs the decoded path.
        """
        for path in dict.fromkeys((self.raw_path, self.path.encode("utf-8", "surrogatepass"))):
            for body in (self.body, b"") if self.body == _EMPTY_OBJECT else (self.body,):
                parts = (self.method.encode(), path, self.nonce.encode(), self.query, body)
                yield b"|".join(parts)

    def is_ambiguous(self) -> bool:
        """Return whether a "|" in the path or query could make one signature valid for two requests."""
        return b"|" in self.raw_path or b"|" in self.query or "|" in self.path


def sign_response(key: SigningKey, body: bytes, timestamp: str) -> str:
    """Return the Ed25519 signature of double_sha256(body "|" timestamp) in hex.

    `timestamp` is in Unix milliseconds.
    """
    return key.sign(double_sha256(body + b"|" + timestamp.encode())).signature.hex()


def find_signed_message(public_key: bytes, signature: bytes, parts: SignedRequestParts) -> bytes:
    """Return the bytes of the request that the key signed, or b"" if it signed none. Never raises."""
    return next((text for text in parts.candidates() if is_signed_by(public_key, signature, text)), b"")
