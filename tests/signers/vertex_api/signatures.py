"""The verification of the API's signatures with independent libraries."""

from collections.abc import Sequence
from typing import Any

from coincurve import PublicKey, PublicKeyXOnly
from Crypto.Hash import keccak

from tests.signers.vertex_api.nodes import (
    Party,
)
from wire.codec.signed_record import verify_signature

SCHEMES = ["ecdsa", "ed25519", "bip340"]


def verifies(party: Party, message: bytes, signature: Any, path: Sequence[int] = ()) -> bool:
    """By libraries that know nothing of ours, with the key that this party derives."""
    derived = party.post("derive-pubkey", derivation_path=list(path))
    if party.scheme == "ecdsa":
        digest = keccak.new(digest_bits=256, data=message).digest()
        key = PublicKey(bytes.fromhex(derived["compressed"]))
        compact = bytes.fromhex(signature["r"] + signature["s"]) + bytes([signature["v"]])
        recovered = PublicKey.from_signature_and_message(compact, digest, hasher=None)
        assert key.format(compressed=False).hex() == derived["uncompressed"]
        return recovered == key and key.verify(bytes.fromhex(signature["der"]), digest, hasher=None)
    key_bytes, made = bytes.fromhex(derived["pubkey"]), bytes.fromhex(signature["signature"])
    if party.scheme == "bip340":
        return PublicKeyXOnly(key_bytes).verify(made, message)
    return verify_signature(key_bytes, message, made)
