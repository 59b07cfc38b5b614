"""The vendor's two signatures: of a request by its caller's key, and of an answer or event by the site's."""

from collections.abc import Iterator
from dataclasses import dataclass

from nacl.signing import SigningKey

from wire.api_signature import double_sha256, is_signed_by

# Signed by the SDK as an empty body: a request whose optional fields are all unset.
_EMPTY_OBJECT = b"{}"


@dataclass(frozen=True)
class SignedParts:
    """raw_path: percent-encoded, with /v2; path: decoded; query: as sent, without "?"; nonce: digits."""

    method: str
    raw_path: bytes
    path: str
    nonce: str
    query: bytes
    body: bytes

    def candidates(self) -> Iterator[bytes]:
        """Every string that an honest client may have signed for this request.

        The Python and JS SDKs sign the encoded path, the Go SDK the decoded one.
        """
        for path in dict.fromkeys((self.raw_path, self.path.encode("utf-8", "surrogatepass"))):
            for body in (self.body, b"") if self.body == _EMPTY_OBJECT else (self.body,):
                parts = (self.method.encode(), path, self.nonce.encode(), self.query, body)
                yield b"|".join(parts)

    def ambiguous(self) -> bool:
        """Whether a raw separator in path or query would let one signature cover two different requests."""
        return b"|" in self.raw_path or b"|" in self.query or "|" in self.path


def sign_answer(key: SigningKey, body: bytes, timestamp: str) -> str:
    """Hex of the Ed25519 signature of double_sha256(body "|" timestamp); timestamp: Unix milliseconds."""
    return key.sign(double_sha256(body + b"|" + timestamp.encode())).signature.hex()


def signed_message(public_key: bytes, signature: bytes, parts: SignedParts) -> bytes:
    """Return the bytes of the request that the key signed, or b"" if it signed none. Never raises."""
    return next((text for text in parts.candidates() if is_signed_by(public_key, signature, text)), b"")
