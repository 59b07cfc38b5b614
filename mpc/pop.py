"""Proof of possession: a Schnorr proof that a dealer knows the constant term behind its commitment.

Without the proof, a dealer could contribute X minus all other dealers' commitments (the rogue-key attack). A
tagged hash binds the proof to the ssid, the dealer index, the curve and the key, so that it is worthless for
another session, participant or key. The Fiat-Shamir transform gives knowledge soundness by rewinding in the
random oracle model. That suffices here because dealers commit before they reveal
(docs/specification/cryptography.md).
"""

from mpc.curves import SCALAR_SIZE, Curve, Point
from mpc.encoding import tagged_hash
from mpc.errors import EncodingError, PointAtInfinity


def proof_size(curve: Curve) -> int:
    """Return the size in bytes of a proof, which consists of the nonce point and the response."""
    return curve.point_size + SCALAR_SIZE


def prove(curve: Curve, ssid: bytes, index: int, secret: bytes, public: Point, nonce: bytes) -> bytes:
    """Prove knowledge of the `secret` behind `public`. `nonce` is a secret scalar for single use."""
    commitment = curve.base_multiply(nonce)
    factor = challenge(curve, ssid, index, public, commitment.encoded)
    response = curve.scalar_add(curve.scalar_multiply(factor, secret), nonce)
    return commitment.encoded + response


def is_valid(curve: Curve, ssid: bytes, index: int, public: Point, proof: bytes) -> bool:
    """Return whether `proof` shows that dealer `index` in session `ssid` knows the secret behind `public`."""
    if len(proof) != proof_size(curve):
        return False
    commitment = proof[: curve.point_size]
    factor = challenge(curve, ssid, index, public, commitment)
    try:
        response = curve.base_multiply(curve.parse_scalar(proof[curve.point_size :]))
        # Comparing the encodings also rejects every non-canonical nonce point, so it needs no separate
        # validation.
        return curve.subtract(response, curve.multiply(public, factor)).encoded == commitment
    except EncodingError, PointAtInfinity:
        return False


def challenge(curve: Curve, ssid: bytes, index: int, public: Point, commitment: bytes) -> bytes:
    """Return the Fiat-Shamir challenge for an encoded nonce point."""
    fields = (ssid, index.to_bytes(2, "big"), curve.name.encode(), public.encoded, commitment)
    wide = tagged_hash("quorate/pop/v1", b"\x00", *fields) + tagged_hash("quorate/pop/v1", b"\x01", *fields)
    return curve.scalar_from_uniform(wide)
