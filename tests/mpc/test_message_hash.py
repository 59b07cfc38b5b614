"""Tests of the message hash functions against those of Bitcoin, Ethereum and other chains."""

import pytest

from mpc.errors import InvalidParameters
from mpc.message_hash import MESSAGE_HASHES, hash_message


@pytest.mark.parametrize(
    ("algorithm", "message", "expected"),
    [
        # FIPS 180-2, appendix B.1.
        ("sha256", b"abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"),
        # The hash of Bitcoin's first block, from its header.
        (
            "sha256d",
            bytes.fromhex(
                "0100000000000000000000000000000000000000000000000000000000000000000000003ba3edfd7a7b12b27ac7"
                "2c3e67768f617fc81bc3888a51323a9fb8aa4b1e5e4a29ab5f49ffff001d1dac2b7c"
            ),
            "6fe28c0ab6f1b372c1a6a246ae63f74f931e8365e15a089c68d6190000000000",
        ),
        # The empty code's hash in every Ethereum account.
        ("keccak256", b"", "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"),
        ("none", b"\x00\x01", "0001"),
    ],
)
def test_each_hash_algorithm_matches_its_known_answer(algorithm: str, message: bytes, expected: str) -> None:
    assert hash_message(algorithm, message).hex() == expected


def test_another_algorithm_is_refused_by_name() -> None:
    with pytest.raises(InvalidParameters, match=r"hash: must be one of sha256, sha256d, keccak256, none"):
        hash_message("md5", b"")
    assert len(MESSAGE_HASHES) == 4
