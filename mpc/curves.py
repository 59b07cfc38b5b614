"""One interface for secp256k1 (libsecp256k1) and the prime-order subgroup of Ed25519 (libsodium).

A scalar is represented by its 32-byte encoding and lies in [1, order - 1]. It is big-endian for secp256k1
(SEC 1) and little-endian for Ed25519 (RFC 8032). A `Point` is an element of the prime-order group other than
the identity. A sum that equals the identity raises `PointAtInfinity`.

k*G and all scalar arithmetic run on bytes in the libraries' constant-time code. `multiply` (k*P) takes
variable time on secp256k1 and is only given public scalars. The work that Python adds, such as copying and
object handling, is not constant-time.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable
from functools import reduce
from hmac import compare_digest
from typing import Any, Literal

import nacl.bindings as sodium
from coincurve._libsecp256k1 import ffi, lib  # type: ignore[import-not-found]
from coincurve.context import GLOBAL_CONTEXT
from coincurve.flags import EC_COMPRESSED
from nacl.exceptions import RuntimeError as SodiumError

from mpc.errors import InvalidParameters, InvalidPoint, InvalidScalar, PointAtInfinity

SCALAR_SIZE = 32
# The C type of libsecp256k1's internal representation of a point.
PARSED = ffi.typeof("secp256k1_pubkey *")


class Point:
    """An opaque, validated group element. Equality and hashing use its encoding."""

    __slots__ = ("_encoded", "raw")

    def __init__(self, encoded: bytes | None, raw: Any = None) -> None:
        self._encoded = encoded
        # This caches libsecp256k1's parsed form, because parsing costs a square root. The encoding is
        # computed lazily, because many intermediate points are never encoded.
        self.raw = raw

    @property
    def encoded(self) -> bytes:
        if self._encoded is None:
            self._encoded = _serialize_compressed(self.raw)
        return self._encoded

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Point) and self.encoded == other.encoded

    def __hash__(self) -> int:
        return hash(self.encoded)

    def __repr__(self) -> str:
        return f"Point({self.encoded.hex()})"


def _serialize_compressed(raw: Any) -> bytes:
    encoded, size = ffi.new("unsigned char[33]"), ffi.new("size_t *", 33)
    lib.secp256k1_ec_pubkey_serialize(GLOBAL_CONTEXT.ctx, encoded, size, raw, EC_COMPRESSED)
    return bytes(ffi.buffer(encoded))


class Curve(ABC):
    """A prime-order group with its encodings. `point_size` is the length of an encoded point in bytes."""

    name: str
    order: int
    point_size: int
    byte_order: Literal["big", "little"]

    def encode_int(self, value: int) -> bytes:
        """Encode `value` mod order as a scalar. Use only public values: Python integers are not
        constant-time.
        """
        return (value % self.order).to_bytes(SCALAR_SIZE, self.byte_order)

    def decode_int(self, data: bytes) -> int:
        """Decode 32 public bytes as an integer in [0, order - 1]. Raises `InvalidScalar`."""
        value = int.from_bytes(data, self.byte_order)
        if len(data) != SCALAR_SIZE or value >= self.order:
            raise InvalidScalar("scalar", "is not in [0, order - 1]")
        return value

    @abstractmethod
    def parse_scalar(self, data: bytes) -> bytes:
        """Return `data` if it is a scalar in [1, order - 1].

        Raises `InvalidScalar`, which never contains the value.
        """

    @abstractmethod
    def scalar_from_uniform(self, data: bytes) -> bytes:
        """Derive a scalar from 64 uniform bytes, with a bias below 2^-127.

        Raises `InvalidScalar` (probability 2^-250).
        """

    @abstractmethod
    def scalar_add(self, left: bytes, right: bytes) -> bytes:
        """Return left + right mod order. Raises `InvalidScalar` if the sum is 0."""

    def scalar_sum(self, scalars: Iterable[bytes]) -> bytes:
        """Return the sum of one or more scalars.

        Raises `InvalidScalar` if the total is 0, but not if only a partial sum is 0.
        """
        total: bytes | None = None
        for scalar in scalars:
            try:
                total = scalar if total is None else self.scalar_add(total, scalar)
            except InvalidScalar:
                # For valid scalars this error means a partial sum of 0, which two colluding dealers can
                # arrange.
                total = None
        if total is None:
            raise InvalidScalar("scalar", "the sum is 0")
        return total

    @abstractmethod
    def scalar_multiply(self, left: bytes, right: bytes) -> bytes:
        """Return left * right mod order."""

    @abstractmethod
    def parse_point(self, data: bytes) -> Point:
        """Parse and validate the canonical encoding of a point. Raises `InvalidPoint`."""

    @abstractmethod
    def base_multiply(self, scalar: bytes) -> Point:
        """Return scalar * G, computed in constant time."""

    @abstractmethod
    def multiply(self, point: Point, scalar: bytes) -> Point:
        """Return scalar * point. `scalar` must be public, because this may take variable time."""

    @abstractmethod
    def add(self, left: Point, right: Point) -> Point:
        """Return left + right. Raises `PointAtInfinity`."""

    @abstractmethod
    def negate(self, point: Point) -> Point:
        """Return -point."""

    def subtract(self, left: Point, right: Point) -> Point:
        """Return left - right. Raises `PointAtInfinity`."""
        return self.add(left, self.negate(right))

    def sum(self, points: Iterable[Point]) -> Point:
        """Return the sum of one or more points.

        Raises `PointAtInfinity` if the total is the identity, but not if only a partial sum is.
        """
        total: Point | None = None
        for point in points:
            if total is None:
                total = point
            elif self.negate(point) == total:
                total = None
            else:
                total = self.add(total, point)
        if total is None:
            raise PointAtInfinity(self.name)
        return total

    def cancels(self, points: Iterable[Point]) -> bool:
        """Return whether one or more points add up to the identity."""
        try:
            self.sum(points)
        except PointAtInfinity:
            return True
        return False


class _Secp256k1(Curve):
    name = "secp256k1"
    order = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
    point_size = 33
    byte_order = "big"

    def parse_scalar(self, data: bytes) -> bytes:
        if len(data) != SCALAR_SIZE or not lib.secp256k1_ec_seckey_verify(GLOBAL_CONTEXT.ctx, data):
            raise InvalidScalar("scalar", "is not in [1, order - 1]")
        return data

    def scalar_from_uniform(self, data: bytes) -> bytes:
        # Rejection sampling, unlike reduction, keeps the secret out of Python integers. The second half is
        # needed with probability 2^-128.
        try:
            return self.parse_scalar(data[:SCALAR_SIZE])
        except InvalidScalar:
            return self.parse_scalar(data[SCALAR_SIZE : 2 * SCALAR_SIZE])

    # These methods call libsecp256k1's scalar operations directly, because coincurve's PrivateKey computes a
    # public key at every step (40 us).
    def scalar_add(self, left: bytes, right: bytes) -> bytes:
        result = ffi.new("unsigned char[32]", self.parse_scalar(left))
        if not lib.secp256k1_ec_seckey_tweak_add(GLOBAL_CONTEXT.ctx, result, self.parse_scalar(right)):
            raise InvalidScalar("scalar", "the sum is 0")
        return bytes(ffi.buffer(result))

    def scalar_multiply(self, left: bytes, right: bytes) -> bytes:
        result = ffi.new("unsigned char[32]", self.parse_scalar(left))
        if not lib.secp256k1_ec_seckey_tweak_mul(GLOBAL_CONTEXT.ctx, result, self.parse_scalar(right)):
            raise InvalidScalar("scalar", "the product is 0")
        return bytes(ffi.buffer(result))

    def parse_point(self, data: bytes) -> Point:
        # libsecp256k1 also parses the uncompressed and hybrid forms. The length check keeps the encoding
        # unique.
        if len(data) != self.point_size:
            raise InvalidPoint("point", "not 33 bytes")
        raw = ffi.new(PARSED)
        if not lib.secp256k1_ec_pubkey_parse(GLOBAL_CONTEXT.ctx, raw, data, self.point_size):
            raise InvalidPoint("point", "is not on secp256k1")
        return Point(data, raw)

    def base_multiply(self, scalar: bytes) -> Point:
        raw = ffi.new(PARSED)
        lib.secp256k1_ec_pubkey_create(GLOBAL_CONTEXT.ctx, raw, self.parse_scalar(scalar))
        return Point(None, raw)

    def multiply(self, point: Point, scalar: bytes) -> Point:
        raw = ffi.new(PARSED, point.raw[0])
        lib.secp256k1_ec_pubkey_tweak_mul(GLOBAL_CONTEXT.ctx, raw, self.parse_scalar(scalar))
        return Point(None, raw)

    def add(self, left: Point, right: Point) -> Point:
        return self.sum((left, right))

    def negate(self, point: Point) -> Point:
        raw = ffi.new(PARSED, point.raw[0])
        lib.secp256k1_ec_pubkey_negate(GLOBAL_CONTEXT.ctx, raw)
        return Point(None, raw)

    def sum(self, points: Iterable[Point]) -> Point:
        terms = [point.raw for point in points]
        # libsecp256k1 aborts the process if it is asked to combine an empty list.
        total = ffi.new(PARSED)
        if not terms or not lib.secp256k1_ec_pubkey_combine(GLOBAL_CONTEXT.ctx, total, terms, len(terms)):
            raise PointAtInfinity(self.name)
        return Point(None, total)


class _Ed25519(Curve):
    name = "ed25519"
    order = 2**252 + 27742317777372353535851937790883648493
    point_size = 32
    byte_order = "little"
    _neutral = b"\x01" + bytes(31)

    def parse_scalar(self, data: bytes) -> bytes:
        # `==` would stop at the first byte that differs.
        canonical = len(data) == SCALAR_SIZE and compare_digest(data, self._reduce(data + bytes(32)))
        if not canonical or compare_digest(data, bytes(SCALAR_SIZE)):
            raise InvalidScalar("scalar", "is not in [1, order - 1]")
        return data

    def scalar_from_uniform(self, data: bytes) -> bytes:
        return self.parse_scalar(self._reduce(data))

    def scalar_add(self, left: bytes, right: bytes) -> bytes:
        total = bytes(sodium.crypto_core_ed25519_scalar_add(left, right))
        if compare_digest(total, bytes(SCALAR_SIZE)):
            raise InvalidScalar("scalar", "the sum is 0")
        return total

    def scalar_multiply(self, left: bytes, right: bytes) -> bytes:
        return bytes(sodium.crypto_core_ed25519_scalar_mul(left, right))

    def parse_point(self, data: bytes) -> Point:
        # libsodium rejects non-canonical, off-curve and small-order encodings, and every other point outside
        # the prime-order subgroup.
        if len(data) != self.point_size or not sodium.crypto_core_ed25519_is_valid_point(data):
            raise InvalidPoint("point", "is not in the prime-order subgroup of Ed25519")
        return Point(data)

    def base_multiply(self, scalar: bytes) -> Point:
        return Point(bytes(sodium.crypto_scalarmult_ed25519_base_noclamp(self.parse_scalar(scalar))))

    def multiply(self, point: Point, scalar: bytes) -> Point:
        try:
            return Point(
                bytes(sodium.crypto_scalarmult_ed25519_noclamp(self.parse_scalar(scalar), point.encoded))
            )
        except SodiumError:
            raise PointAtInfinity(self.name) from None

    def add(self, left: Point, right: Point) -> Point:
        return self._point(sodium.crypto_core_ed25519_add(left.encoded, right.encoded))

    def subtract(self, left: Point, right: Point) -> Point:
        return self._point(sodium.crypto_core_ed25519_sub(left.encoded, right.encoded))

    def negate(self, point: Point) -> Point:
        return self._point(sodium.crypto_core_ed25519_sub(self._neutral, point.encoded))

    def sum(self, points: Iterable[Point]) -> Point:
        # libsodium's addition accepts and returns the identity, so partial sums need no special handling.
        terms = [point.encoded for point in points] or [self._neutral]
        return self._point(reduce(sodium.crypto_core_ed25519_add, terms))

    def _point(self, encoded: bytes) -> Point:
        if encoded == self._neutral:
            raise PointAtInfinity(self.name)
        return Point(bytes(encoded))

    def _reduce(self, data: bytes) -> bytes:
        return bytes(sodium.crypto_core_ed25519_scalar_reduce(data))


SECP256K1: Curve = _Secp256k1()
ED25519: Curve = _Ed25519()
_CURVES = {curve.name: curve for curve in (SECP256K1, ED25519)}
# Signed objects must list curves in this order, so that each selection has exactly one encoding.
CURVE_NAMES = tuple(_CURVES)


def curve_named(name: str) -> Curve:
    """Return the curve named "secp256k1" or "ed25519". Raises `InvalidParameters` for any other name."""
    if name not in _CURVES:
        raise InvalidParameters("curve", "must be secp256k1 or ed25519")
    return _CURVES[name]
