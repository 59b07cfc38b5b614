"""Tests of share encryption: only the recipient can decrypt a sealed share, and only in its context."""

import nacl.bindings as sodium
import pytest
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from nacl.exceptions import RuntimeError as SodiumError

from mpc.errors import DecryptionFailed, InvalidPoint
from mpc.sealing import OVERHEAD, hkdf_sha256, is_usable, public_key, seal, unseal

PRIVATE, EPHEMERAL = bytes(range(32)), bytes(range(32, 64))
CONTEXT = b"ssid, dealer 1, recipient 2"

# RFC 5869, Appendix A: input key, salt, info, size, output.
RFC5869 = [
    (
        "0b" * 22,
        "000102030405060708090a0b0c",
        "f0f1f2f3f4f5f6f7f8f9",
        42,
        "3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf34007208d5b887185865",
    ),
    (
        "0b" * 22,
        "",
        "",
        42,
        "8da4e775a563c18f715f802a063c5a31b8a11f5c5ee1879ec3454e5f3c738d2d9d201395faa4b61a96c8",
    ),
]


def test_hkdf_gives_the_published_outputs() -> None:
    for secret, salt, info, size, expected in RFC5869:
        output = hkdf_sha256(bytes.fromhex(secret), bytes.fromhex(salt), bytes.fromhex(info), size)
        assert output.hex() == expected


@pytest.mark.parametrize("size", [1, 32, 33, 8160])
@pytest.mark.parametrize("salt", [b"", b"salt", bytes(range(100))], ids=len)
def test_hkdf_agrees_with_openssl(salt: bytes, size: int) -> None:
    assert hkdf_sha256(PRIVATE, salt, CONTEXT, size) == HKDF(SHA256(), size, salt, CONTEXT).derive(PRIVATE)


def test_the_recipient_can_open_a_sealed_message() -> None:
    sealed = seal(b"share", public_key(PRIVATE), CONTEXT, EPHEMERAL)
    assert len(sealed) == len(b"share") + OVERHEAD
    assert b"share" not in sealed
    assert unseal(sealed, PRIVATE, CONTEXT) == b"share"


def test_another_recipient_cannot_open_a_sealed_message() -> None:
    sealed = seal(b"share", public_key(PRIVATE), CONTEXT, EPHEMERAL)
    with pytest.raises(DecryptionFailed):
        unseal(sealed, EPHEMERAL, CONTEXT)


def test_a_sealed_message_does_not_open_in_another_context() -> None:
    sealed = seal(b"share", public_key(PRIVATE), CONTEXT, EPHEMERAL)
    with pytest.raises(DecryptionFailed):
        unseal(sealed, PRIVATE, b"another session")


def test_every_altered_truncated_or_extended_form_is_refused() -> None:
    sealed = seal(b"share", public_key(PRIVATE), CONTEXT, EPHEMERAL)
    for at in range(len(sealed)):
        # The top bit of an X25519 key is ignored by the exchange (RFC 7748, 5); the key derivation still sees
        # it.
        for bit in (0x01, 0x80):
            altered = sealed[:at] + bytes([sealed[at] ^ bit]) + sealed[at + 1 :]
            with pytest.raises(DecryptionFailed):
                unseal(altered, PRIVATE, CONTEXT)
        with pytest.raises(DecryptionFailed):
            unseal(sealed[:at], PRIVATE, CONTEXT)
    with pytest.raises(DecryptionFailed):
        unseal(sealed + b"\x00", PRIVATE, CONTEXT)


def test_every_message_has_a_key_of_its_own() -> None:
    one = seal(b"share", public_key(PRIVATE), CONTEXT, EPHEMERAL)
    other = seal(b"share", public_key(PRIVATE), CONTEXT, bytes(range(64, 96)))
    assert one[32:] != other[32:]


@pytest.mark.parametrize(
    "key",
    [
        "00" * 32,
        "01" + "00" * 31,
        "e0eb7a7c3b41b8ae1656e3faf19fc46ada098deb9c32b1fd866205165f49b800",
        "5f9c95bca3508c24b1d0b1559c83ef5b04445cc4581c8e86d8224eddd09f1157",
        "ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
    ],
)
def test_keys_of_small_order_are_refused_on_both_sides(key: str) -> None:
    recipient = bytes.fromhex(key)
    assert not is_usable(recipient)
    assert is_usable(public_key(PRIVATE))
    with pytest.raises(InvalidPoint):
        seal(b"share", recipient, CONTEXT, EPHEMERAL)
    with pytest.raises(DecryptionFailed):
        unseal(recipient + bytes(32), PRIVATE, CONTEXT)


def test_a_key_is_usable_exactly_if_libsodium_exchanges_with_it() -> None:
    """Otherwise the coordinator and the nodes would blame different participants. Every encoding counts."""
    prime = 2**255 - 19
    eighth = 325606250916557431795983626356110631294008115727848805560023387167927233504
    small = (0, 1, prime - 1, prime, prime + 1, eighth, pow(eighth, -1, prime))
    refused = 0
    for u in {(each + step) % 2**255 + top for each in small for step in (-1, 0, 1) for top in (0, 2**255)}:
        key = u.to_bytes(32, "little")
        try:
            sodium.crypto_scalarmult(PRIVATE, key)
        except SodiumError:
            refused += 1
            assert not is_usable(key)
        else:
            assert is_usable(key)
    assert refused == 2 * len(small)
