"""The hash functions that turn a message into the input of a signing protocol.

Every node computes the hash itself, from the message that was approved (R18).
"""

import hashlib
from collections.abc import Callable, Mapping

from Crypto.Hash import keccak

from mpc.errors import InvalidParameters


def _sha256(message: bytes) -> bytes:
    return hashlib.sha256(message).digest()


def _keccak256(message: bytes) -> bytes:
    # Ethereum uses Keccak as it was originally submitted, whose padding differs from that of SHA-3.
    return keccak.new(digest_bits=256, data=message).digest()


NO_HASH = "none"
MESSAGE_HASHES: Mapping[str, Callable[[bytes], bytes]] = {
    "sha256": _sha256,
    "sha256d": lambda message: _sha256(_sha256(message)),
    "keccak256": _keccak256,
    NO_HASH: bytes,
}


def hash_message(algorithm: str, message: bytes) -> bytes:
    """Hash `message` to 32 bytes with `algorithm`, a key of `MESSAGE_HASHES`. "none" returns it unchanged.

    With "none", ECDSA signs a bare 32-byte digest. That is blind signing, which only a node's own rule can
    allow (R18). Raises `InvalidParameters` for an unknown algorithm.
    """
    if algorithm not in MESSAGE_HASHES:
        raise InvalidParameters("hash", f"must be one of {', '.join(MESSAGE_HASHES)}")
    return MESSAGE_HASHES[algorithm](message)
