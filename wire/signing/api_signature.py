"""The signature with which an API client signs each request. The coordinator and the nodes both verify it."""

from hashlib import sha256

from coincurve import PublicKey
from coincurve.ecdsa import cdata_to_der, der_to_cdata

from wire.codec.signed_record import verify_signature

MAX_SIGNATURE = 72


def double_sha256(data: bytes) -> bytes:
    """Return SHA-256 of SHA-256, 32 bytes."""
    return sha256(sha256(data).digest()).digest()


def is_signed_by(public_key: bytes, signature: bytes, message: bytes) -> bool:
    """Return whether the key (32 bytes Ed25519, 33 bytes secp256k1) signed the message. Never raises."""
    digest = double_sha256(message)
    if len(public_key) == 32:
        return verify_signature(public_key, digest, signature)
    return _verify_secp256k1(public_key, signature, digest)


def _verify_secp256k1(public_key: bytes, signature: bytes, digest: bytes) -> bool:
    """Verify a strict DER signature with a low s.

    A signature must have only one encoding. Otherwise a replay could pass for a new request.
    """
    if not 8 <= len(signature) <= MAX_SIGNATURE:
        return False
    try:
        if cdata_to_der(der_to_cdata(signature)) != signature:
            return False
        return PublicKey(public_key).verify(signature, digest, hasher=None)
    except ValueError:
        return False
