"""Ed25519 verification, and the base class of records that carry an Ed25519 signature."""

from collections.abc import Callable
from dataclasses import replace
from typing import Annotated, Self

from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey

from mpc import share_proof
from wire.codec.record import Record, data

# This is the type of a field that may have a share proof (`wire/history/proofs.py`). No signature covers it.
ShareProof = Annotated[bytes, replace(data(high=share_proof.MAX_SIZE), sparse=True)]


def verify_signature(verify_key: bytes, message: bytes, signature: bytes) -> bool:
    """Return whether `signature` (64 bytes) is a valid Ed25519 signature of `message`.

    `verify_key` has 32 bytes. The verification is strict and never raises.
    """
    if len(signature) != 64 or len(verify_key) != 32:
        return False
    try:
        VerifyKey(verify_key).verify(message, signature)
    except BadSignatureError:
        return False
    return True


class SignedRecord(Record):
    """A record with its author's signature, which is empty until the record is signed."""

    signature: bytes

    def signed_bytes(self) -> bytes:
        """Return the bytes that the signature covers."""
        raise NotImplementedError

    def signed_by(self, sign: Callable[[bytes], bytes]) -> Self:
        """Return a signed copy. `sign` returns the author's 64-byte Ed25519 signature of a message."""
        return replace(self, signature=sign(self.signed_bytes()))  # type: ignore[type-var] # always a dataclass

    def verify(self, verify_key: bytes) -> bool:
        """Return whether the owner of `verify_key` signed exactly this record."""
        return verify_signature(verify_key, self.signed_bytes(), self.signature)
