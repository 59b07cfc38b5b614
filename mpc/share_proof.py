"""A holder's proof that it has its key share: a Schnorr proof under its certified public share.

The proof binds the share set's certificate, the holder's index and a message. Public shares that pass
`Statement.check` interpolate to the root key, so whoever can make t proofs of one certificate has the key.
The proof uses the challenge hash of mpc.pop, which no signing scheme uses, so no Sign request yields one.
"""

from mpc import pop
from mpc.certificate import Statement
from mpc.curves import curve_named
from mpc.encoding import tagged_hash
from mpc.keyshare import KeyShare

# A proof is a point of at most 33 bytes and a scalar.
MAX_SIZE = 65


def prove(share: KeyShare, message: bytes) -> bytes:
    """Return the holder's proof for `message`, on the first curve of the share set."""
    result, secret = share.statement.curves[0], share.secret_shares[0]
    curve, context = curve_named(result.curve), _context(share.statement, message)
    # As in RFC 8032, the nonce follows from the secret and all that is signed, so a repeat is equal (R23).
    inputs = (secret, context, share.index.to_bytes(2, "big"))
    wide = (tagged_hash("quorate/share-proof-nonce/v1", half, *inputs) for half in (b"\0", b"\1"))
    public = curve.parse_point(result.public_shares[share.index - 1])
    return pop.prove(curve, context, share.index, secret, public, curve.scalar_from_uniform(b"".join(wide)))


def is_valid(statement: Statement, index: int, message: bytes, proof: bytes) -> bool:
    """Return whether holder `index` has proved `message`. The statement must have passed its `check`."""
    if index not in statement.context.receiver_indices:
        return False
    result = statement.curves[0]
    curve = curve_named(result.curve)
    public = curve.parse_point(result.public_shares[index - 1])
    return pop.is_valid(curve, _context(statement, message), index, public, proof)


def _context(statement: Statement, message: bytes) -> bytes:
    return tagged_hash("quorate/share-proof/v1", statement.certificate_hash(), message)
