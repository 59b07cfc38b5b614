"""The wallet signer's proof that a one-time party is its own (docs/specification/protocol.md, section 10).

Without the proof, a coordinator could take the wallet signer's place in a new wallet (R32).
"""

from mpc.encoding import tagged_hash
from mpc.session import Sign
from wire.codec.signed_record import verify_signature
from wire.holders.holder_card import node_id

_PROOF_SIZE = 128


def make_signer_proof(public_keys: bytes, sign: Sign, session_id: bytes, party_id: str) -> bytes:
    """Return the notes of the party's hello. `public_keys` are the node's signing and encryption keys."""
    return public_keys + sign(_message(session_id, party_id))


def is_signer_proof(signer: str, session_id: bytes, party_id: str, proof: bytes) -> bool:
    """Return whether `proof` shows that the party belongs to the node whose ID is `signer`."""
    if len(proof) != _PROOF_SIZE or node_id(proof[:32], proof[32:64]) != signer:
        return False
    return verify_signature(proof[:32], _message(session_id, party_id), proof[64:])


def _message(session_id: bytes, party_id: str) -> bytes:
    return tagged_hash("quorate/wallet-signer/v1", session_id, party_id.encode())
