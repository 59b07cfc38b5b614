"""Tests of Base58Check and HASH160 against published values and independent code."""

import pytest
from embit import base58 as independent
from hypothesis import given
from hypothesis import strategies as st

from mpc.base58 import b58decode, b58decode_check, b58encode, b58encode_check
from mpc.errors import EncodingError
from mpc.hash160 import hash160


@given(st.binary(max_size=80))
def test_base58_round_trips_as_in_an_independent_library(data: bytes) -> None:
    assert b58encode(data) == independent.encode(data)
    assert b58decode(b58encode(data)) == data
    assert b58decode_check(b58encode_check(data)) == data


@pytest.mark.parametrize("text", ["0", "O", "I", "l", "1 ", "é"])
def test_characters_outside_the_alphabet_are_refused(text: str) -> None:
    with pytest.raises(EncodingError, match="alphabet"):
        b58decode(text)


def test_a_wrong_checksum_and_a_missing_one_are_refused() -> None:
    good = b58encode_check(b"payload")
    for text in (good[:-1] + ("1" if good[-1] != "1" else "2"), "", "1", b58encode(b"abc")):
        with pytest.raises(EncodingError, match="checksum"):
            b58decode_check(text)


def test_long_text_is_refused_before_it_is_decoded() -> None:
    with pytest.raises(EncodingError, match="longer"):
        b58decode("2" * 1_000_000)


@pytest.mark.parametrize(
    ("key", "expected"),
    # The generator of secp256k1 and BIP 32's first master key: public keys with a known key hash.
    [
        (
            "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
            "751e76e8199196d454941c45d1b3a323f1433bd6",
        ),
        (
            "0339a36013301597daef41fbe593a02cc513d0b55527ec2df1050e2e8ff49c85c2",
            "3442193e1bb70916e914552172cd4e2dbc9df811",
        ),
    ],
)
def test_hash160_gives_published_key_hashes(key: str, expected: str) -> None:
    assert hash160(bytes.fromhex(key)).hex() == expected
