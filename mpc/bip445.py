"""FROST for BIP340 signatures, as specified in BIP 445 (draft of June 2026). Read this module beside the BIP.

The names, steps and failures are those of the BIP. The form differs in three ways:

* Secret scalars are bytes on which only libsecp256k1 computes, in constant time. Public scalars are Python
  integers.
* A context object validates and computes once what the BIP repeats in each algorithm.
* Each tweak carries its own mode (plain or x-only).
"""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache, cached_property
from typing import NamedTuple

from mpc.bits import xor
from mpc.curves import SECP256K1, Point
from mpc.errors import (
    EncodingError,
    InvalidParameters,
    InvalidPoint,
    InvalidScalar,
    PointAtInfinity,
    UnknownFault,
)
from mpc.polynomial import interpolate_point, lagrange_coefficient
from mpc.signing import Tweak, spend_nonce

_POINT = SECP256K1.point_size
_INFINITY = bytes(_POINT)
PUBNONCE_SIZE = 2 * _POINT
G = SECP256K1.base_multiply(SECP256K1.encode_int(1))


class InvalidContribution(EncodingError):
    """A participant sent an invalid value. `field` is "pubnonce", "aggnonce" or "psig".

    `signer` is the sender's zero-based position in the list, or None for the aggregator of the nonces.
    """

    code = "invalid_contribution"

    def __init__(self, signer: int | None, contrib: str) -> None:
        super().__init__(contrib, "is invalid" if signer is None else f"number {signer} is invalid")
        self.signer = signer


class TweakContext(NamedTuple):
    """The BIP's Tweak Context.

    `Q` is the threshold public key after the tweaks so far, `gacc` is 1 or -1, and `tacc` is the accumulated
    tweak.
    """

    Q: Point
    gacc: int
    tacc: int


@dataclass(frozen=True)
class SignersContext:
    """The BIP's Signers Context. The constructor runs ValidateSignersCtx and raises `InvalidParameters`.

    `n` is the number of participants and `t` is the threshold. `ids` are distinct and in 0..n - 1.
    `pubshares` has one 33-byte public share for each id. `thresh_pk` is the 33-byte threshold public key.
    """

    n: int
    t: int
    ids: tuple[int, ...]
    pubshares: tuple[bytes, ...]
    thresh_pk: bytes

    def __post_init__(self) -> None:
        _require(1 <= self.t <= self.n, "t", "must be between 1 and n")
        _require(self.t <= len(self.ids) <= self.n, "ids", "must have between t and n entries")
        _require(len(self.pubshares) == len(self.ids), "pubshares", "must have one entry for each id")
        points = []
        for number, (signer_id, pubshare) in enumerate(zip(self.ids, self.pubshares, strict=True)):
            _require(0 <= signer_id < self.n, "ids", f"entry {number} is out of range")
            try:
                points.append(SECP256K1.parse_point(pubshare))
            except InvalidPoint:
                raise InvalidParameters("pubshares", f"entry {number} is not a valid point") from None
        _require(len(set(self.ids)) == len(self.ids), "ids", "must be distinct")
        # This is the BIP's DeriveThreshPubkey.
        values = {signer_id + 1: point for signer_id, point in zip(self.ids, points, strict=True)}
        try:
            thresh_pk = interpolate_point(SECP256K1, values).encoded
        except PointAtInfinity:
            thresh_pk = _INFINITY
        _require(thresh_pk == self.thresh_pk, "thresh_pk", "does not match the public shares")


class SessionValues(NamedTuple):
    """The result of GetSessionValues. `b`, `e`, `gacc` and `tacc` are public scalars."""

    Q: Point
    gacc: int
    tacc: int
    b: int
    R: Point
    e: int


@dataclass(frozen=True)
class SessionContext:
    """The BIP's Session Context: signers, aggregate nonce (66 bytes), tweaks and message."""

    signers_ctx: SignersContext
    aggnonce: bytes
    tweaks: tuple[Tweak, ...]
    msg: bytes

    @cached_property
    def values(self) -> SessionValues:
        """Compute the session values (GetSessionValues).

        Raises `InvalidParameters` for an invalid tweak and `InvalidContribution` for an invalid aggregate
        nonce.
        """
        Q, gacc, tacc = tweaked_key(self.signers_ctx.thresh_pk, self.tweaks)
        ser_ids = b"".join(signer_id.to_bytes(4, "big") for signer_id in sorted(self.signers_ctx.ids))
        b = _hash_to_int("BIP0445/noncecoef", ser_ids, self.aggnonce, xbytes(Q), self.msg)
        R = _final_nonce(self.aggnonce, b)
        e = _hash_to_int("BIP0340/challenge", xbytes(R), xbytes(Q), self.msg)
        return SessionValues(Q, gacc, tacc, b, R, e)


# ---------------------------------------------------------------------------------------- tweaking the key


def tweak_ctx_init(thresh_pk: bytes) -> TweakContext:
    """Return the tweak context of an untweaked key (TweakCtxInit). Raises `InvalidPoint`."""
    return TweakContext(SECP256K1.parse_point(thresh_pk), 1, 0)


def apply_tweak(tweak_ctx: TweakContext, tweak: Tweak) -> TweakContext:
    """Return the tweak context after one more tweak (ApplyTweak). Raises `InvalidParameters`."""
    Q, gacc, tacc = tweak_ctx
    g = -1 if tweak.x_only and not has_even_y(Q) else 1
    try:
        t = SECP256K1.decode_int(tweak.scalar)
    except InvalidScalar:
        raise InvalidParameters("tweaks", "must be 32 bytes and less than the group order") from None
    if g < 0:
        Q = SECP256K1.negate(Q)
    if t:
        try:
            Q = SECP256K1.add(Q, SECP256K1.base_multiply(tweak.scalar))
        except PointAtInfinity:
            raise InvalidParameters("tweaks", "must not result in the point at infinity") from None
    return TweakContext(Q, g * gacc, (t + g * tacc) % SECP256K1.order)


def tweaked_key(thresh_pk: bytes, tweaks: Sequence[Tweak]) -> TweakContext:
    """Apply all tweaks to the threshold public key, in order. Raises `InvalidParameters`."""
    tweak_ctx = tweak_ctx_init(thresh_pk)
    for tweak in tweaks:
        tweak_ctx = apply_tweak(tweak_ctx, tweak)
    return tweak_ctx


# ---------------------------------------------------------------------------------------- round 1: nonces


def nonce_gen(
    rand_: bytes,
    secshare: bytes | None = None,
    pubshare: bytes = b"",
    thresh_pk: bytes = b"",
    msg: bytes | None = None,
    extra_in: bytes = b"",
) -> tuple[bytearray, bytes]:
    """Generate a nonce (NonceGen) and return (secnonce, pubnonce), of 64 and 66 bytes.

    `rand_` is the BIP's rand': 32 fresh bytes from a CSPRNG. The other arguments are defence in depth against
    a bad generator; `thresh_pk` is x-only. Raises `InvalidScalar` (probability 2^-127).
    """
    rand = rand_
    if secshare is not None:
        rand = xor(secshare, _hash("BIP0445/aux", rand_))
    m_prefixed = b"\x00" if msg is None else b"\x01" + len(msg).to_bytes(8, "big") + msg
    fields = (
        rand,
        bytes([len(pubshare)]) + pubshare,
        bytes([len(thresh_pk)]) + thresh_pk,
        m_prefixed,
        len(extra_in).to_bytes(4, "big") + extra_in,
    )
    k_1, k_2 = (SECP256K1.parse_scalar(_hash("BIP0445/nonce", *fields, bytes([i]))) for i in (0, 1))
    return bytearray(k_1 + k_2), _pubnonce(k_1, k_2)


def nonce_agg(pubnonces: Sequence[bytes]) -> bytes:
    """Return the 66-byte aggregate nonce (NonceAgg). Raises `InvalidContribution`, which names a signer."""
    nonces = []
    for number, pubnonce in enumerate(pubnonces):
        try:
            nonces.append(_parse_pubnonce(pubnonce))
        except InvalidPoint:
            raise InvalidContribution(number, "pubnonce") from None
    return b"".join(_sum_ext(half) for half in zip(*nonces, strict=True))


# ---------------------------------------------------------------------------------------- round 2: signatures


def sign(
    secnonce: bytearray, secshare: bytes, my_id: int, session_ctx: SessionContext, pubnonce: bytes = b""
) -> bytes:
    """Return this signer's 32-byte partial signature (Sign), and overwrite `secnonce` with zeros.

    `pubnonce` is the public nonce that NonceGen returned with `secnonce`. If it is omitted, the final
    self-check recomputes it. Raises `InvalidParameters` or `InvalidContribution`, or `UnknownFault` if the
    self-check fails.
    """
    k_1, k_2 = spend_nonce(SECP256K1, secnonce)
    ids, pubshares = session_ctx.signers_ctx.ids, session_ctx.signers_ctx.pubshares
    Q, gacc, _, b, R, e = session_ctx.values
    try:
        pubshare = SECP256K1.base_multiply(secshare).encoded
    except InvalidScalar:
        raise InvalidParameters("secshare", "is out of range") from None
    _require(pubshare in pubshares, "secshare", "does not belong to any of the signers")
    _require(my_id in ids, "my_id", "is not the id of a signer")
    # All public factors and signs are combined first, so that each secret is multiplied only once.
    sign_r, g = (1 if has_even_y(point) else -1 for point in (R, Q))
    factor = e * derive_interpolating_value(ids, my_id) * g * gacc
    psig = SECP256K1.scalar_sum(
        SECP256K1.scalar_multiply(secret_scalar, SECP256K1.encode_int(public))
        for secret_scalar, public in ((k_1, sign_r), (k_2, sign_r * b), (secshare, factor))
    )
    if not partial_sig_verify_internal(psig, my_id, pubnonce or _pubnonce(k_1, k_2), pubshare, session_ctx):
        raise UnknownFault("computation_fault", "this signer's own partial signature is invalid")
    return psig


def partial_sig_verify(
    psig: bytes,
    pubnonces: Sequence[bytes],
    signers_ctx: SignersContext,
    tweaks: tuple[Tweak, ...],
    msg: bytes,
    i: int,
) -> bool:
    """Return whether the signer at zero-based position `i` sent a valid partial signature (PartialSigVerify).

    Raises `InvalidContribution` for an invalid public nonce.
    """
    session_ctx = SessionContext(signers_ctx, nonce_agg(pubnonces), tweaks, msg)
    ids, pubshares = signers_ctx.ids, signers_ctx.pubshares
    return partial_sig_verify_internal(psig, ids[i], pubnonces[i], pubshares[i], session_ctx)


def partial_sig_verify_internal(
    psig: bytes, my_id: int, pubnonce: bytes, pubshare: bytes, session_ctx: SessionContext
) -> bool:
    """Verify a partial signature (PartialSigVerifyInternal). `pubnonce` must have been validated before."""
    Q, gacc, _, b, R, e = session_ctx.values
    try:
        s = SECP256K1.decode_int(psig)
    except InvalidScalar:
        return False
    R_1, R_2 = _parse_pubnonce(pubnonce)
    sign_r, g = (1 if has_even_y(point) else -1 for point in (R, Q))
    factor = e * derive_interpolating_value(session_ctx.signers_ctx.ids, my_id) * g * gacc
    # Check s * G = Re + factor * P, with the sign of the nonce moved to the other terms.
    terms = [R_1, _multiply(R_2, b), _multiply(SECP256K1.parse_point(pubshare), sign_r * factor)]
    if s:
        terms.append(SECP256K1.base_multiply(SECP256K1.encode_int(-sign_r * s)))
    return SECP256K1.cancels(terms)


def partial_sig_agg(psigs: Sequence[bytes], session_ctx: SessionContext) -> bytes:
    """Aggregate partial signatures into 64 bytes (PartialSigAgg).

    The result is a BIP340 signature if every partial signature is valid. `psigs` has one entry for each
    signer, in the signers' order. Raises `InvalidParameters`, or `InvalidContribution`, which names a signer.
    """
    _require(len(psigs) == len(session_ctx.signers_ctx.ids), "psigs", "must have one entry for each signer")
    Q, _, tacc, _, R, e = session_ctx.values
    s = e * tacc * (1 if has_even_y(Q) else -1)
    for number, psig in enumerate(psigs):
        try:
            s += SECP256K1.decode_int(psig)
        except InvalidScalar:
            raise InvalidContribution(number, "psig") from None
    return xbytes(R) + SECP256K1.encode_int(s)


# ---------------------------------------------------------------------------------------- notation


def derive_interpolating_value(ids: Sequence[int], my_id: int) -> int:
    """Return the Lagrange coefficient of `my_id` (DeriveInterpolatingValue).

    The participant with a given id holds the polynomial's value at id + 1.
    """
    indices = [signer_id + 1 for signer_id in ids]
    return SECP256K1.decode_int(lagrange_coefficient(SECP256K1, indices, my_id + 1))


def has_even_y(point: Point) -> bool:
    return point.encoded[0] == 2


def xbytes(point: Point) -> bytes:
    """Return the 32-byte x-only encoding of a point."""
    return point.encoded[1:]


def _require(condition: bool, name: str, detail: str) -> None:
    if not condition:
        raise InvalidParameters(name, detail)


@cache
def _tag(name: str) -> bytes:
    return hashlib.sha256(name.encode()).digest() * 2


def _hash(tag: str, *data: bytes) -> bytes:
    """Return the BIP 340 tagged hash of the concatenated `data`."""
    return hashlib.sha256(_tag(tag) + b"".join(data)).digest()


def _hash_to_int(tag: str, *data: bytes) -> int:
    return int.from_bytes(_hash(tag, *data), "big") % SECP256K1.order


def _multiply(point: Point, factor: int) -> Point:
    return SECP256K1.multiply(point, SECP256K1.encode_int(factor))


def _pubnonce(k_1: bytes, k_2: bytes) -> bytes:
    return SECP256K1.base_multiply(k_1).encoded + SECP256K1.base_multiply(k_2).encoded


def _parse_pubnonce(pubnonce: bytes) -> tuple[Point, Point]:
    return SECP256K1.parse_point(pubnonce[:_POINT]), SECP256K1.parse_point(pubnonce[_POINT:])


def _sum_ext(points: Sequence[Point]) -> bytes:
    """Return cbytes_ext of the sum. Infinity, which cheating signers can cause, is encoded as zeros."""
    try:
        return SECP256K1.sum(points).encoded
    except PointAtInfinity:
        return _INFINITY


def _final_nonce(aggnonce: bytes, b: int) -> Point:
    """Return the final nonce R = R_1 + b * R_2, or G if that sum is infinity."""
    halves = (aggnonce[:_POINT], aggnonce[_POINT:])
    try:
        R_1, R_2 = (None if half == _INFINITY else SECP256K1.parse_point(half) for half in halves)
    except InvalidPoint:
        raise InvalidContribution(None, "aggnonce") from None
    terms = [point for point in (R_1, R_2 and _multiply(R_2, b)) if point]
    try:
        return SECP256K1.sum(terms)
    except PointAtInfinity:
        # The BIP's section "Dealing with Infinity in Nonce Aggregation" continues with G, so that the
        # cheating signer can be identified later.
        return G
