"""Vectorized arithmetic modulo the order of secp256k1, in numpy. No branch depends on a scalar's value.

A scalar is a row of 16 limbs of 16 bits, most significant first. Products and their sums are computed limb by
limb in doubles, which are exact up to 2^53. Only `encode` propagates carries and reduces.
"""

from collections.abc import Sequence
from functools import cache
from typing import TYPE_CHECKING, Any

from mpc.bits import np
from mpc.curves import SCALAR_SIZE, SECP256K1

if TYPE_CHECKING:
    import numpy

    type Limbs = numpy.typing.NDArray[Any]
else:
    Limbs = Any

LIMBS = SCALAR_SIZE // 2
_ORDER = SECP256K1.order
# `encode` propagates carries in words of this many bits, of which a scalar has this many.
_WORD, _WORDS = 32, SCALAR_SIZE // 4
_MASK = (1 << _WORD) - 1


def decode(data: bytes, size: int = SCALAR_SIZE) -> Limbs:
    """Split `data` into one row of limbs for every `size` bytes.

    Any 32 bytes represent their residue. The order is so close to 2^256 that uniform bytes give uniform
    scalars, with a bias below 2^-127.
    """
    return np.frombuffer(data, ">u2").astype(np.float64).reshape(-1, size // 2)


def combine(rows: Limbs, factors: Sequence[int]) -> Limbs:
    """Return the linear combination of each row's scalars with the public `factors`.

    Each row must hold as many scalars as there are factors.
    """
    matrix = np.concatenate([_multiplication_matrix(factor, LIMBS) for factor in factors])
    # With the operands in this order, BLAS takes a third of the time.
    product: Limbs = (matrix.T @ rows.T).T
    return product


def inner_residues(vector: Limbs, rows: Limbs) -> Limbs:
    """Return a row that is congruent to the sum of vector[j] * rows[j], for each scalar position in `rows`.

    The result is exact for up to 2^11 rows with limbs below 2^17.
    """
    sums, matrix = _long_products(vector, rows).astype(np.int64), _reduction_matrix(2 * LIMBS + 1)
    # The sums have up to 48 bits, too many to be multiplied in doubles. Each is cut into three limbs, and
    # each higher limb takes the matrix's rows from one place further up.
    low, middle, high = sums & 0xFFFF, sums >> 16 & 0xFFFF, sums >> 32
    reduced: Limbs = low @ matrix[2:] + middle @ matrix[1:-1] + high @ matrix[:-2]
    return reduced


def _long_products(vector: Limbs, rows: Limbs) -> Limbs:
    """Return the sum of vector[j] * rows[j] in 31 uncarried limbs, for each scalar position in `rows`."""
    # For each scalar position, this gives the 16 by 16 products of all pairs of limbs.
    limbs = (vector.T @ rows).reshape(LIMBS, -1, LIMBS).transpose(1, 0, 2)
    # Shift each row one place further right than the row above, so that limbs of equal weight share a column.
    padded = np.zeros((len(limbs), LIMBS, 2 * LIMBS))
    padded[:, :, :LIMBS] = limbs
    shifted = padded.reshape(len(limbs), -1)[:, : LIMBS * (2 * LIMBS - 1)]
    sums: Limbs = shifted.reshape(len(limbs), LIMBS, -1).sum(axis=1)
    return sums


def encode(rows: Limbs) -> bytes:
    """Reduce each row modulo the order and encode it in 32 bytes. Limbs may be negative and must be below
    2^40.
    """
    return _reduce_and_encode(_limbs_to_words(rows))


def differences(left: bytes, right: bytes, added: Limbs) -> bytes:
    """Return left - right + added, element by element, for vectors of encoded scalars.

    `added` is shorter than the other vectors and is repeated.
    """
    words = np.frombuffer(left, ">u4").astype(np.int64)
    words -= np.frombuffer(right, ">u4")
    # This view has an extra axis, along which `added` is broadcast.
    repeated = words.reshape(-1, len(added), _WORDS)
    repeated += _limbs_to_words(added).T
    return _reduce_and_encode(words.reshape(-1, _WORDS).T.copy())


def _limbs_to_words(rows: Limbs) -> Any:
    """Join pairs of limbs into the columns of words that `_reduce_and_encode` takes."""
    limbs = rows.T.astype(np.int64, order="C")
    return (limbs[::2] << 16) + limbs[1::2]


def _bytes_to_words(data: bytes) -> Any:
    """Return a column of 8 words of 32 bits for each encoded scalar, most significant first."""
    return np.frombuffer(data, ">u4").reshape(-1, _WORDS).T.astype(np.int64, order="C")


def _reduce_and_encode(words: Any) -> bytes:
    """Reduce and encode columns of words, which are overwritten. Words may be negative and must be below
    2^57.
    """
    order, rest = _constants()
    # 2^256 = order + `rest`, where `rest` has 129 bits. The part above 2^256 is estimated from the first two
    # words. The estimate errs on the high side, so that the result is never above the order, and is negative
    # for about one scalar in 2^31.
    above = (words[0] + (words[1] >> _WORD) + 2) >> _WORD
    words[0] -= above << _WORD
    words[3:] += above * rest[3:]
    words -= _carry(words) * order
    _carry(words)
    encoded: bytes = words.astype(">u4").T.tobytes()
    return encoded


def _carry(words: Any) -> Any:
    """Propagate carries in place, leaving 32 bits in each word, and return the first word's carry."""
    above = 0
    for word in words[::-1]:
        word += above
        above = word >> _WORD
    words &= _MASK
    return above


def _multiplication_matrix(factor: int, size: int) -> Limbs:
    """Return the matrix that multiplies a row of `size` limbs by `factor` modulo the order."""
    rows = []
    for _ in range(size):
        rows.append(factor.to_bytes(SCALAR_SIZE, "big"))
        factor = (factor << 16) % _ORDER
    return decode(b"".join(reversed(rows)))


@cache
def _reduction_matrix(size: int) -> Limbs:
    return _multiplication_matrix(1, size)


@cache
def _constants() -> tuple[Any, Any]:
    """Return the order and 2^256 - order as columns of words."""
    first, second = (
        value.to_bytes(SCALAR_SIZE, "big") for value in (_ORDER, (1 << 8 * SCALAR_SIZE) - _ORDER)
    )
    return _bytes_to_words(first), _bytes_to_words(second)
