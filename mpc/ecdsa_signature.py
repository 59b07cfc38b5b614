"""Aggregation of the last round's public messages into verified ECDSA signatures.

Both the coordinator and the signers run it. A wrong sum does not reveal which signer caused it, so
the outcome is then neither a signature nor blame.
"""

from collections.abc import Mapping

from coincurve import PublicKey

from mpc.certificate import Statement
from mpc.curves import SECP256K1, Point
from mpc.ecdsa_messages import Partial, parse_partials
from mpc.errors import InvalidScalar, UnknownFault
from mpc.secp256k1 import residue
from mpc.signing import Signature, SigningContext, derive, is_low

_ORDER = SECP256K1.order


def combine(
    context: SigningContext, statement: Statement, bodies: Mapping[int, bytes]
) -> tuple[Signature, ...]:
    """Return one verified signature for each item. `bodies` has each signer's last message, by index.

    Raises `MalformedMessage`, or `UnknownFault` if a signature does not verify.
    """
    count = len(context.items)
    partials = [parse_partials(index, bodies[index], count) for index in context.indices]
    return tuple(
        _combine_item(
            item.message,
            derive(statement, SECP256K1, item.path)[0],
            [signer_partials[at] for signer_partials in partials],
        )
        for at, item in enumerate(context.items)
    )


def _combine_item(message: bytes, public_key: Point, partials: list[Partial]) -> Signature:
    """Combine one item's partial signatures into a verified signature with low s and a recovery id."""
    point = partials[0].nonce_point
    if any(partial.nonce_point != point for partial in partials):
        raise UnknownFault("nonce_mismatch", "the signers used different nonce points")
    try:
        numerator = SECP256K1.scalar_sum(partial.w for partial in partials)
        denominator = SECP256K1.scalar_sum(partial.u for partial in partials)
        r = residue(point.encoded[1:])
    except InvalidScalar:
        raise UnknownFault("degenerate_signature", "r, s or the denominator of s is 0") from None
    inverse = SECP256K1.encode_int(pow(int.from_bytes(denominator, "big"), -1, _ORDER))
    s = SECP256K1.scalar_multiply(numerator, inverse)
    # Bit 0 is the parity of R's y, and bit 1 is set if R's x is not below the order (SEC 1, 4.1.6).
    recovery_id = (point.encoded[0] & 1) | (point.encoded[1:] != r) << 1
    if not is_low(s):
        s, recovery_id = SECP256K1.encode_int(-int.from_bytes(s, "big")), recovery_id ^ 1
    signature = Signature(r + s, public_key.encoded, recovery_id)
    if not _verifies(signature, message):
        raise UnknownFault(
            "invalid_signature",
            "the signature is invalid, because a signer's last message did not follow the protocol",
        )
    return signature


def _verifies(signature: Signature, message: bytes) -> bool:
    """Verify a signature by recovering its public key with libsecp256k1 and comparing it (SEC 1, 4.1.6)."""
    try:
        recovered = PublicKey.from_signature_and_message(
            signature.signature + bytes([signature.recovery_id]), message, hasher=None
        )
    except ValueError:
        return False
    return recovered.format() == signature.public_key
