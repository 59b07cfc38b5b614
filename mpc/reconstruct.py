"""Reconstruction of a root private key from t secret shares, which all other protocols exist to avoid.

Only two programs may reconstruct a key, both on a machine of the key's owners: the offline recovery tool
(docs/holders/disaster-recovery.md) and the recipient of an Export. Sums and products run in the libraries'
constant-time code.
"""

from collections.abc import Mapping

from mpc.certificate import Statement
from mpc.curves import curve_named
from mpc.errors import (
    EncodingError,
    FaultyParticipant,
    InvalidCertificate,
    InvalidParameters,
    PointAtInfinity,
)
from mpc.polynomial import lagrange_coefficient


def reconstruct(statement: Statement, curve: str, secret_shares: Mapping[int, bytes]) -> bytes:
    """Return the private scalar of the statement's root key on the named curve.

    `secret_shares` holds at least t shares, by holder index. Raises `FaultyParticipant` with the code
    "bad_share" if a share does not match its certified public share, `InvalidParameters` if there are too few
    shares, and `InvalidCertificate` if the public shares are not a sharing of the root key.
    """
    group, result, context = curve_named(curve), statement.result(curve), statement.context
    if len(secret_shares) < context.threshold:
        raise InvalidParameters(
            "secret_shares", f"{context.threshold} shares are needed, but {len(secret_shares)} were given"
        )
    if not all(1 <= index <= context.receivers for index in secret_shares):
        raise InvalidParameters("secret_shares", f"the indices must be between 1 and {context.receivers}")
    for index, share in sorted(secret_shares.items()):
        try:
            public = group.base_multiply(share).encoded
        except EncodingError:
            public = b""
        if public != result.public_shares[index - 1]:
            raise FaultyParticipant(
                index, "bad_share", f"the participant's {curve} share does not match the certificate"
            )
    try:
        root = group.scalar_sum(
            group.scalar_multiply(share, lagrange_coefficient(group, secret_shares, index))
            for index, share in secret_shares.items()
        )
        proved = group.base_multiply(root).encoded == result.root_key
    except EncodingError, PointAtInfinity:
        proved = False
    if not proved:
        raise InvalidCertificate(
            "root_key", "does not match the key that is interpolated from the public shares"
        )
    return root
