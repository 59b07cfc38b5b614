"""Assembly of a message and its signature into a signed transaction or an Ethereum wallet signature."""

from chains.decoders.registry import parse_transaction
from mpc.signing import Signature

# The first byte of all signed EVM data that is not a transaction (EIP-191): texts and typed data (EIP-712).
_EIP191_MARKER = b"\x19"


def build_wallet_signature(signature: Signature) -> dict[str, str]:
    """Return a dict with the EVM `signature` (r, s, v) in hex."""
    return {"signature": (signature.signature + bytes([27 + signature.recovery_id])).hex()}


def build_signed_output(scheme: str, hash: str, message: bytes, signature: Signature) -> dict[str, str]:
    """Return a dict with the signed `transaction`, or with the EVM `signature` (r, s, v), in hex.

    The dict is empty if the message is not recognized or needs other signatures too. `scheme` and `hash` are
    those of the Sign request (`wire.intents.sign_batch`).
    """
    if (scheme, hash) == ("ecdsa", "keccak256") and message.startswith(_EIP191_MARKER):
        return build_wallet_signature(signature)
    parsed = parse_transaction(scheme, hash, message)
    signed = parsed.signed(signature) if parsed else None
    return {"transaction": signed.hex()} if signed else {}
