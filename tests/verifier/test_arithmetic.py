"""Tests of the verifier's own arithmetic against published vectors and independent libraries.

It is written from the specifications and shares no code with mpc/, so that each exposes mistakes in the
other.
"""

import hashlib
import json
from itertools import product
from math import prod
from typing import Any

import pytest
from embit import script
from embit.bip32 import HDKey
from embit.ec import PublicKey
from hypothesis import given, settings
from hypothesis import strategies as st
from nacl.signing import SigningKey

from mpc.curves import ED25519 as FAST_ED25519
from mpc.curves import SECP256K1 as FAST_SECP256K1
from tests.mpc.bip32_vectors import PUBLISHED_STEPS
from tests.wire.passkey_builders import authenticator
from verifier import quorate_verify
from verifier.quorate_verify import (
    ED25519,
    P256,
    SECP256K1,
    Curve,
    ExtendedKey,
    Fault,
    Point,
    Weierstrass,
    addresses,
    apply_tweaks,
    base58check,
    canonical,
    ecdsa_point,
    is_bip340_signed,
    is_p256_signed,
    is_rsa_signed,
    is_sharing,
    is_signed,
    keccak256,
    parse_path,
    ripemd160,
    segwit_address,
    sponge,
    tagged,
)
from wire.codec.canonical_json import CanonicalError, canonical_bytes
from wire.codec.signed_record import verify_signature

# RFC 8032, 7.1: tests 1 to 3 (public key, message, signature).
RFC_8032 = [
    (
        "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
        "",
        "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e39701cf9b46b"
        "d25bf5f0595bbe24655141438e7a100b",
    ),
    (
        "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c",
        "72",
        "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da085ac1e43e15996e458f3613d0f11d8c"
        "387b2eaeb4302aeeb00d291612bb0c00",
    ),
    (
        "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025",
        "af82",
        "6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac18ff9b538d16f290ae67f760984dc659"
        "4a7c15e9716ed28dc027beceea1ec40a",
    ),
]


@pytest.mark.parametrize(("key", "message", "signature"), RFC_8032)
def test_ed25519_verification_accepts_the_rfc_8032_vectors(key: str, message: str, signature: str) -> None:
    assert is_signed(bytes.fromhex(key), bytes.fromhex(message), bytes.fromhex(signature))
    assert not is_signed(bytes.fromhex(key), bytes.fromhex(message) + b"x", bytes.fromhex(signature))


def torsion() -> Point:
    """A point of order 8."""
    for y in range(2, 100):
        try:
            point = ED25519.multiply(ED25519.order, ED25519.decode(y.to_bytes(32, "little"), "y"))
        except Fault:
            continue
        if not ED25519.is_neutral(ED25519.multiply(4, point)):
            return point
    raise AssertionError("no such point")


def edge_case_signatures() -> list[tuple[bytes, bytes, bytes]]:
    """(key, message, signature) that implementations of Ed25519 are known to disagree about."""
    order, small = ED25519.order, torsion()
    secret, secret_nonce = 12345678901234567890, 987654321
    found = []
    for key_torsion in range(0, 8, 3):
        for nonce_torsion in (0, 1, 4):
            key = ED25519.add(ED25519.multiply(secret, ED25519.base), ED25519.multiply(key_torsion, small))
            commitment = ED25519.add(
                ED25519.multiply(secret_nonce, ED25519.base), ED25519.multiply(nonce_torsion, small)
            )
            for number in range(8):
                message, r, a = bytes([number]), ED25519.encode(commitment), ED25519.encode(key)
                challenge = int.from_bytes(hashlib.sha512(r + a + message).digest(), "little")
                s = (secret_nonce + challenge * secret) % order
                found.append((a, message, r + s.to_bytes(32, "little")))
                found.append((a, message, r + (s + order).to_bytes(32, "little")))
    encodings = [ED25519.encode(ED25519.multiply(k, small)) for k in range(8)]
    encodings += [(ED25519.p + 1).to_bytes(32, "little"), b"\x01" + bytes(30) + b"\x80"]
    found += [(key, b"any", nonce + bytes(32)) for key, nonce in product(encodings, encodings)]
    return found


def test_the_verifier_accepts_and_refuses_the_same_signatures_as_the_nodes() -> None:
    """A signature that one of them accepts alone would be a request that only half the world believes."""
    answers = {True: 0, False: 0}
    for key, message, signature in edge_case_signatures():
        answer = is_signed(key, message, signature)
        assert answer == verify_signature(key, message, signature), (key.hex(), signature.hex())
        answers[answer] += 1
    assert min(answers.values()) > 5


@settings(max_examples=40)
@given(seed=st.binary(min_size=32, max_size=32), message=st.binary(max_size=80), at=st.integers(0, 511))
def test_a_libsodium_signature_verifies_unless_a_bit_is_flipped(seed: bytes, message: bytes, at: int) -> None:
    key = SigningKey(seed)
    signature = key.sign(message).signature
    assert is_signed(bytes(key.verify_key), message, signature)
    flipped = bytearray(signature)
    flipped[at // 8] ^= 1 << at % 8
    assert not is_signed(bytes(key.verify_key), message, bytes(flipped))


@pytest.mark.parametrize("size", [0, 63, 65])
def test_a_signature_of_the_wrong_length_is_refused(size: int) -> None:
    key, message, signature = (bytes.fromhex(each) for each in RFC_8032[0])
    assert not is_signed(key, message, (signature + signature)[:size])
    assert not is_signed(key, message, signature + b"\0")


@pytest.mark.parametrize("curve", [SECP256K1, P256], ids=lambda curve: curve.name)
def test_an_ecdsa_signature_with_out_of_range_values_or_a_wrong_digest_is_refused(curve: Weierstrass) -> None:
    secret, nonce, order = 5, curve.multiply(7, curve.base), curve.order
    key, r = curve.multiply(secret, curve.base), nonce[0] % order
    s = (int.from_bytes(b"d" * 32, "big") + r * secret) * pow(7, -1, order) % order
    assert ecdsa_point(curve, key, b"d" * 32, r, s) == nonce
    for digest, numbers in (
        (b"d" * 32, (r, s + order)),
        (b"d" * 32, (r, 0)),
        (b"d" * 32, (r, order)),
        (b"e" * 32, (r, s)),
        # Its nonce would be infinity.
        ((-r * secret % order).to_bytes(32, "big"), (r, 1)),
    ):
        assert ecdsa_point(curve, key, digest, *numbers) == ()


@pytest.mark.core
def test_an_es256_signature_with_malformed_der_is_refused() -> None:
    device = authenticator()
    good = device.sign(b"message")
    assert is_p256_signed(device.public_key, b"message", good)
    # A zero too many before the second number, nothing, half of one, and the longest.
    at = 4 + good[3]
    padded = (
        good[:1] + bytes([good[1] + 1]) + good[2 : at + 1] + bytes([good[at + 1] + 1, 0]) + good[at + 2 :]
    )
    for signature in (padded, good + b"\0", b"", good[:3], good[:-1], b"0\0\2" + b"\xff" * 509):
        assert not is_p256_signed(device.public_key, b"message", signature)


@pytest.mark.core
def test_a_noncanonical_rs256_signature_or_a_short_modulus_is_refused() -> None:
    """By keys that everybody knows the factors of: Mersenne's primes."""

    def signed(*exponents: int) -> tuple[int, int, int]:
        number = prod(2**each - 1 for each in exponents)
        size, secret = -(-number.bit_length() // 8), pow(65537, -1, prod(2**each - 2 for each in exponents))
        info = bytes.fromhex("3031300d060960864801650304020105000420") + hashlib.sha256(b"message").digest()
        padded = b"\0\1" + b"\xff" * (size - len(info) - 3) + b"\0" + info
        return number, pow(int.from_bytes(padded, "big"), secret, number), size

    number, good, size = signed(1279, 607, 127, 31)
    modulus = number.to_bytes(size, "big")
    assert is_rsa_signed(modulus, b"message", good.to_bytes(size, "big"))
    for signature in ((good + number).to_bytes(size, "big"), good.to_bytes(size + 1, "big"), b""):
        assert not is_rsa_signed(modulus, b"message", signature)
    number, good, size = signed(1279, 607, 127)
    assert not is_rsa_signed(number.to_bytes(size, "big"), b"message", good.to_bytes(size, "big")), (
        "too short"
    )


@pytest.mark.core
def test_a_bip340_signature_with_an_invalid_nonce_is_refused() -> None:
    # Both 2 and 3 times the base have an even y, 6 times an odd one.
    (x, _), order = SECP256K1.multiply(2, SECP256K1.base), SECP256K1.order
    key = x.to_bytes(32, "big")

    def signature(nonce: int, shown: int = 0) -> bytes:
        """shown: whose x it names."""
        r = SECP256K1.multiply(shown or nonce, SECP256K1.base)[0].to_bytes(32, "big")
        challenge = int.from_bytes(tagged("BIP0340/challenge", r + key + b"message"), "big")
        return r + ((nonce + challenge * 2) % order).to_bytes(32, "big")

    good = signature(3)
    assert is_bip340_signed(key, b"message", good)
    for other in (
        signature(6),
        signature(0, 3),
        good[:32] + order.to_bytes(32, "big"),
        good[:63],
        good[:32] + b"\0" + good[32:],
    ):
        assert not is_bip340_signed(key, b"message", other)


@settings(max_examples=25)
@given(left=st.integers(1, 2**251), right=st.integers(1, 2**251))
def test_point_arithmetic_matches_the_libraries_that_the_nodes_use(left: int, right: int) -> None:
    for own, fast in ((SECP256K1, FAST_SECP256K1), (ED25519, FAST_ED25519)):
        one = fast.base_multiply(fast.encode_int(left))
        both = fast.add(one, fast.base_multiply(fast.encode_int(right)))
        mine = own.multiply(left, own.base)
        assert own.encode(mine) == one.encoded
        assert own.encode(own.add(mine, own.multiply(right, own.base))) == both.encoded
        assert own.encode(own.decode_key(one.encoded, "key")) == one.encoded
        assert own.is_neutral(own.add(mine, own.negate(mine)))


@pytest.mark.parametrize("curve", [SECP256K1, P256], ids=lambda curve: curve.name)
def test_scalar_multiplication_wraps_around_at_the_group_order(curve: Weierstrass) -> None:
    """At both ends a point meets itself, its negative and infinity."""
    total = curve.neutral
    for number in range(5):
        assert curve.multiply(number, curve.base) == curve.multiply(curve.order + number, curve.base) == total
        assert curve.multiply(curve.order - number, curve.base) == curve.negate(total)
        total = curve.add(total, curve.base)
    assert curve.multiply(5, curve.neutral) == curve.neutral
    assert curve.add(curve.base, curve.neutral) == curve.base


@pytest.mark.parametrize(
    "encoding", ["00" * 33, "04" + "11" * 32, "02" + "ff" * 32, "02" + "00" * 31 + "05", "02" * 32]
)
def test_an_invalid_secp256k1_point_is_refused(encoding: str) -> None:
    with pytest.raises(Fault):
        SECP256K1.decode_key(bytes.fromhex(encoding), "key")


def test_a_noncanonical_point_encoding_is_refused() -> None:
    """Not a number that is too large by p, nor one with a zero more, nor another kind."""
    one, base = SECP256K1.p + 1, SECP256K1.encode(SECP256K1.base)
    assert SECP256K1.decode(b"\2" + (1).to_bytes(32, "big"), "key")[0] == 1
    assert P256.decode(b"\2" + bytes(32), "key")[0] == ED25519.decode(bytes(32), "key")[1] == 0
    for curve, data in (
        (SECP256K1, b"\2" + one.to_bytes(32, "big")),
        (SECP256K1, base[:1] + b"\0" + base[1:]),
        (SECP256K1, b"\4" + base[1:]),
        (P256, b"\2" + P256.p.to_bytes(32, "big")),
        (ED25519, ED25519.p.to_bytes(32, "little")),
        (ED25519, ED25519.encode(ED25519.base) + b"\0"),
    ):
        with pytest.raises(Fault, match="is not a point"):
            curve.decode(data, "key")


def test_points_outside_of_the_prime_order_group_are_refused() -> None:
    mixed = ED25519.add(ED25519.base, torsion())
    for data in (ED25519.encode(mixed), ED25519.encode(torsion()), ED25519.encode(ED25519.neutral)):
        with pytest.raises(Fault, match="prime-order"):
            ED25519.decode_key(data, "key")
    for data in ((2).to_bytes(32, "little"), b"\x01" + bytes(30) + b"\x80", b"\xff" * 32):
        with pytest.raises(Fault, match="is not a point"):
            ED25519.decode(data, "key")


@pytest.mark.parametrize("curve", [SECP256K1, ED25519])
def test_a_sharing_is_accepted_only_with_its_exact_degree(curve: Curve) -> None:
    def values(*coefficients: int) -> list[Point]:
        return [
            curve.multiply(sum(c * x**k for k, c in enumerate(coefficients)) % curve.order, curve.base)
            for x in range(5)
        ]

    quadratic, linear = values(7, 11, 13), values(7, 11)
    assert is_sharing(curve, quadratic, 3)
    assert is_sharing(curve, linear, 2)
    assert not is_sharing(curve, quadratic, 2)
    assert not is_sharing(curve, linear, 3)
    assert not is_sharing(curve, [*quadratic[:4], linear[4]], 3)
    # As many values as the threshold lie on some polynomial whatever they are.
    assert not is_sharing(curve, quadratic[:3], 3)


@pytest.mark.parametrize(("parent", "number", "child"), PUBLISHED_STEPS)
def test_public_derivation_matches_the_bip32_vectors(parent: str, number: int, child: str) -> None:
    key = HDKey.from_string(parent)
    own = ExtendedKey(key.key.sec(), key.chain_code, key.depth, key.fingerprint, key.child_number)
    assert own.text() == parent
    assert own.child(number).text() == child


def test_deriving_an_invalid_bip32_child_raises_a_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    order = SECP256K1.order
    parent = ExtendedKey(SECP256K1.encode(SECP256K1.multiply(5, SECP256K1.base)), bytes(32))
    for tweak in (order, order + 1, order - 5):
        monkeypatch.setattr(quorate_verify, "child_tweak", lambda *_, tweak=tweak: (tweak, bytes(32)))
        with pytest.raises(Fault, match="has no valid child key at index 7"):
            parent.child(7)


def test_the_xprv_encoding_matches_an_independent_library() -> None:
    key = HDKey.from_seed(bytes(range(32))).derive("m/1/2")
    own = ExtendedKey(key.key.sec(), key.chain_code, key.depth, key.fingerprint, key.child_number)
    assert own.text("0488ade4", b"\0" + key.key.serialize()) == key.to_base58()


def test_bip445_tweaks_give_the_expected_keys_and_infinity_is_refused() -> None:
    def tweak(scalar: int, x_only: bool) -> dict[str, Any]:
        return {"scalar": f"{scalar:064x}", "x_only": x_only}

    key = {number: SECP256K1.encode(SECP256K1.multiply(number, SECP256K1.base)) for number in range(1, 9)}
    # 6 times the base alone has an odd y: an x-only tweak begins at its negative.
    for number, x_only, result in ((2, False, 3), (2, True, 3), (6, False, 7), (6, True, 5)):
        assert apply_tweaks(key[number], [tweak(1, x_only)]) == key[result][1:]
    with pytest.raises(Fault, match="do not result in a valid key"):
        apply_tweaks(key[2], [tweak(SECP256K1.order - 2, False)])


@pytest.mark.parametrize(
    "path", ["", "0", "m/", "m/0'", "m/0h", "m/2147483648", "m/01", "m/-1", "m/ 1", "m/٣"]
)
def test_only_plain_non_hardened_paths_are_accepted(path: str) -> None:
    with pytest.raises(Fault, match="path"):
        parse_path(path)
    assert parse_path("m") == []
    assert parse_path("m/0/2147483647") == [0, 2147483647]
    assert len(parse_path("m" + "/0" * 255)) == 255
    with pytest.raises(Fault, match="path"):
        parse_path("m" + "/0" * 256)


@pytest.mark.parametrize(
    ("kind", "key", "address"),
    [
        # BIP 84 and BIP 86, test vectors: the first receiving address.
        (
            "Bitcoin P2WPKH",
            "0330d54fd0dd420a6e5f8d3624f5f3482cae350f79d5f0753bf5beef9c2d91af3c",
            "bc1qcr8te4kr609gcawutmrza0j4xv80jy8z306fyu",
        ),
        (
            "Bitcoin P2TR (BIP 86)",
            "03cc8a4bc64d897bddc5fbc2f670f7a8ba0b386779106cf1223c6fc5d7cd6fc115",
            "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr",
        ),
        # The keys with secrets 1, 2 and 3, whose addresses everybody knows.
        (
            "Bitcoin P2PKH",
            "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
            "1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH",
        ),
        (
            "Ethereum",
            "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
            "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf",
        ),
        (
            "Ethereum",
            "02c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5",
            "0x2B5AD5c4795c026514f8317c7a215E218DcCD6cF",
        ),
        (
            "Ethereum",
            "02f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9",
            "0x6813Eb9362372EEF6200f3b1dbC3f819671cBA69",
        ),
    ],
)
def test_addresses_match_the_published_vectors(kind: str, key: str, address: str) -> None:
    assert addresses(bytes.fromhex(key))[kind] == address


@settings(max_examples=20)
@given(secret=st.integers(1, 2**255))
def test_bitcoin_addresses_match_an_independent_library(secret: int) -> None:
    key = SECP256K1.encode(SECP256K1.multiply(secret, SECP256K1.base))
    theirs = PublicKey.parse(key)
    own = addresses(key)
    assert own["Bitcoin P2PKH"] == script.p2pkh(theirs).address()
    assert own["Bitcoin P2SH-P2WPKH"] == script.p2sh(script.p2wpkh(theirs)).address()
    assert own["Bitcoin P2WPKH"] == script.p2wpkh(theirs).address()
    assert own["Bitcoin P2TR (BIP 86)"] == script.p2tr(theirs).address()


def test_segwit_addresses_match_the_bip_173_and_350_vectors() -> None:
    key = bytes.fromhex("79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
    program = bytes.fromhex("751e76e8199196d454941c45d1b3a323f1433bd6")
    assert segwit_address("bc", 0, program) == "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
    assert segwit_address("tb", 0, program) == "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
    taproot = "bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqzk5jj0"
    assert segwit_address("bc", 1, key) == taproot


@pytest.mark.parametrize(
    ("message", "digest"),
    [
        (b"", "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"),
        (b"abc", "4e03657aea45a94fc7d47ba826c8d667c0d1e6e33a64a036ec44f58fa12d6c45"),
    ],
)
def test_keccak256_matches_its_known_answers(message: bytes, digest: str) -> None:
    assert keccak256(message).hex() == digest


@pytest.mark.parametrize("size", [0, 1, 134, 135, 136, 137, 271, 272, 500])
def test_the_keccak_sponge_with_sha3_padding_matches_hashlib(size: int) -> None:
    message = bytes(range(256)) * 2
    assert sponge(message[:size], 0x06) == hashlib.sha3_256(message[:size]).digest()


# The RIPEMD-160 page of its authors.
@pytest.mark.parametrize(
    ("message", "digest"),
    [
        (b"", "9c1185a5c5e9fc54612808977ee8f548b2258d31"),
        (b"abc", "8eb208f7e05d987a9b044a8e98c6b087f15a0bfc"),
        (b"abcdefghijklmnopqrstuvwxyz", "f71c27109c692c1b56bbdceb5b9d2865b3708dbc"),
        (b"1234567890" * 8, "9b752e45573d4b39f4dbd3323cab82bf63326bfb"),
    ],
)
def test_ripemd160_matches_its_known_answers(message: bytes, digest: str) -> None:
    assert ripemd160(message).hex() == digest


def test_base58check_keeps_leading_zeros() -> None:
    assert base58check(bytes(21)) == "1111111111111111111114oLvT2"


# RFC 8785, 3.2.3: the order of names is that of UTF-16 code units, not of code points.
def test_canonical_json_sorts_keys_as_rfc_8785_requires() -> None:
    names = ["\u20ac", "\r", "\ufb33", "1", "\U0001f600", "\u0080", "\u00f6"]
    ordered = json.loads(canonical(dict.fromkeys(names, 0)))
    assert [ord(name) for name in ordered] == [0x0D, 0x31, 0x80, 0xF6, 0x20AC, 0x1F600, 0xFB33]


JSON = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**53) + 1, 2**53 - 1) | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=5), inner, max_size=4),
    max_leaves=20,
)


@given(JSON)
def test_the_verifiers_canonical_json_matches_the_nodes(value: object) -> None:
    try:
        theirs = canonical_bytes(value)
    except CanonicalError:
        return  # text that is not NFC
    assert canonical(value).encode() == theirs
