"""The wallet signer's proof that a one-time party is its own (docs/specification/protocol.md, section 10).

Without the proof, a coordinator could take the wallet signer's place in a new wallet (R32).
"""

from mpc.encoding import tagged_hash
from mpc.session import Sign


def make_signer_proof(public_keys: bytes, sign: Sign, session_id: bytes, party_id: str) -> bytes:
    """Return the notes of the party's hello. `public_keys` are the node's signing and encryption keys."""
    return public_keys + sign(tagged_hash("quorate/wallet-signer/v1", session_id, party_id.encode()))
