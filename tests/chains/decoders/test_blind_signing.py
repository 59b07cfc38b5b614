"""Tests of blind signing: which messages hide what their signature authorises (R18)."""

import pytest

from chains.decoders.blind_signing import blind_signing_reason
from mpc.message_hash import hash_message

# The first example of BIP 143 for P2WPKH, with its digest.
SEGWIT = bytes.fromhex(
    "01000000"
    "96b827c8483d4e9b96712b6713a7b68d6e8003a781feba36c31143470b4efd37"
    "52b0a642eea2fb7ae638c36f6252b6750293dbe574a806984b8e4d8548339a3b"
    "ef51e1b804cc89d182d279655c3aa89e815b1b309fe287d9b2b55d57b90ec68a01000000"
    "1976a9141d0f172a0ecb48aee1be1f2687d2963ae33f71a188ac"
    "0046c32300000000ffffffff"
    "863ef3e1a92afbfdb97f31ad0fc7683ee943e9abcf2501590ff8f6551f47e5e5"
    "1100000001000000"
)
SEGWIT_DIGEST = "c37af31116d1b27caf68aae9e3ac82f1477929014d5b917657d0eb49478cb670"
# Of two keys of two: its script has 71 bytes; and one of 300.
WITNESS = SEGWIT[:104] + bytes([71]) + bytes(71) + SEGWIT[130:]
LONG_WITNESS = SEGWIT[:104] + b"\xfd\x2c\x01" + bytes(300) + SEGWIT[130:]
TAPROOT = 2 * hash_message("sha256", b"TapSighash") + bytes(175)
TYPED_DATA = b"\x19\x01" + b"d" * 64
TEXT = b"\x19Ethereum Signed Message:\n"
READABLE = b"I am thirty-two characters long."
AUTHORIZATION = bytes.fromhex("05d70194") + b"a" * 20 + b"\x80"
# A chain id of 32 bytes needs the long form of a list.
LONG_AUTHORIZATION = bytes.fromhex("05f83ea0") + b"c" * 32 + b"\x94" + b"a" * 20 + b"\x88" + b"n" * 8
LETTER = b"Dear bank, please pay a hundred to whoever shows this, and keep the rest. " * 4


def test_the_segwit_example_has_the_expected_length_and_digest() -> None:
    assert hash_message("sha256d", SEGWIT).hex() == SEGWIT_DIGEST
    assert len(SEGWIT) == 182


@pytest.mark.parametrize(
    ("hash", "message", "named"),
    [
        ("none", bytes(32), "a 32-byte value that"),
        ("sha256", bytes(32), "a 32-byte value that"),
        ("keccak256", READABLE, "a 32-byte value that"),
        ("keccak256", TYPED_DATA, "EIP-712"),
        ("keccak256", TEXT + b"32" + bytes(32), "EIP-191"),
        ("keccak256", TEXT + b"32" + READABLE, "EIP-191"),
        ("keccak256", b"\x19TRON Signed Message:\n32" + b"\n" * 32, "EIP-191"),
        ("keccak256", b"\x19\x00" + b"a" * 20 + b"d" * 32, "EIP-191"),
        ("keccak256", AUTHORIZATION, "EIP-7702"),
        ("keccak256", LONG_AUTHORIZATION, "EIP-7702"),
        ("sha256d", SEGWIT, "BIP 143"),
        ("sha256d", WITNESS, "BIP 143"),
        ("sha256d", LONG_WITNESS, "BIP 143"),
        ("sha256", TAPROOT, "BIP 341"),
    ],
)
def test_a_message_that_may_hide_a_digest_gets_a_blind_signing_reason(
    hash: str, message: bytes, named: str
) -> None:
    assert named in blind_signing_reason(message, hash)


@pytest.mark.parametrize(
    ("hash", "message"),
    [
        ("keccak256", b""),
        ("keccak256", TEXT + b"5hello"),
        ("keccak256", TEXT + b"33" + READABLE + b"!"),
        # Transactions: the older form, and one with fees by EIP-1559.
        (
            "keccak256",
            bytes.fromhex("ec098504a817c800825208943535353535353535353535353535353535353535880de0"),
        ),
        (
            "keccak256",
            bytes.fromhex("02e501808459682f008477359400825208943535353535353535353535353535353535"),
        ),
        ("sha256d", b""),
        ("sha256", SEGWIT),
        ("none", b"pay 1"),
    ],
)
def test_a_message_that_cannot_hide_a_digest_is_not_blind_signing(hash: str, message: bytes) -> None:
    assert blind_signing_reason(message, hash) == ""


def test_plain_text_of_any_length_is_not_mistaken_for_a_bitcoin_sighash_preimage() -> None:
    """Of any length: what stands where the script's length would does not make it one."""
    assert not any(blind_signing_reason(LETTER[:size], "sha256d") for size in range(33, len(LETTER)))
