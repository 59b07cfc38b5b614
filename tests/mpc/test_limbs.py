"""Tests of vectorised scalar arithmetic against Python's integers, including values near the group order and
2^256.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mpc.curves import SECP256K1
from mpc.limbs import combine, decode, differences, encode, inner_residues

ORDER = SECP256K1.order
EDGES = (0, 1, ORDER - 1, ORDER, ORDER + 1, 2**256 - 1, 2**128 - 1, 2**256 - 2**32)
values = st.one_of(st.sampled_from(EDGES), st.integers(0, 2**256 - 1))


def encoded(*numbers: int, size: int = 32) -> bytes:
    return b"".join(number.to_bytes(size, "big") for number in numbers)


def reduced(*numbers: int) -> bytes:
    return encoded(*(number % ORDER for number in numbers))


def test_every_residue_has_one_encoding() -> None:
    assert encode(decode(encoded(*EDGES))) == reduced(*EDGES)


@given(st.lists(st.tuples(values, values), min_size=1, max_size=5), st.tuples(values, values))
def test_differences_agree_with_the_integers(pairs: list[tuple[int, int]], added: tuple[int, int]) -> None:
    lefts, rights = (encoded(*each) * 2 for each in zip(*pairs, strict=True))
    more = added * len(pairs)
    expected = [a - b + c for (a, b), c in zip(pairs * 2, more, strict=True)]
    assert differences(lefts, rights, decode(encoded(*added))) == reduced(*expected)


@given(st.lists(st.tuples(values, values), min_size=1, max_size=5), values, values)
def test_combinations_agree_with_the_integers(pairs: list[tuple[int, int]], first: int, second: int) -> None:
    rows = decode(encoded(*(each for pair in pairs for each in pair)), 64).astype(float)
    assert encode(combine(rows, (first, second))) == reduced(*(a * first + b * second for a, b in pairs))
    vector = decode(encoded(*(a for a, _ in pairs))).astype(float)
    sums = [sum(a * a for a, _ in pairs), sum(a * b for a, b in pairs)]
    assert encode(inner_residues(vector, rows)) == reduced(*sums)
    assert encode(-inner_residues(vector, rows)) == reduced(*(-each for each in sums))


@pytest.mark.core
def test_the_largest_sums_are_exact() -> None:
    """What a product of two signers never exceeds: 456 transfers, in each the sum of two scalars."""
    top = 2**256 - 1
    rows = 2.0 * decode(encoded(*[top] * 2 * 456), 64)
    assert encode(combine(rows, (ORDER - 1, ORDER - 1))) == reduced(-4 * top) * 456
    assert encode(inner_residues(decode(encoded(*[top] * 456)), rows)) == reduced(2 * 456 * top**2) * 2


@pytest.mark.parametrize("count", [456, 2**11])
def test_the_largest_inner_residues_are_exact(count: int) -> None:
    top = 2**256 - 1
    vector = decode(encoded(top) * count)
    assert encode(inner_residues(vector, 2.0 * vector)) == reduced(2 * count * top**2)
