"""HASH160 = RIPEMD-160(SHA-256(data)), which BIP 32 uses as the key identifier."""

from hashlib import sha256

from Crypto.Hash import RIPEMD160


def hash160(data: bytes) -> bytes:
    """Return the 20-byte HASH160 of `data`."""
    # hashlib is not used, because OpenSSL 3.0.0 to 3.0.6 ship without RIPEMD-160.
    return RIPEMD160.new(sha256(data).digest()).digest()
