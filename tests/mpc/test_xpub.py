"""Tests of extended public keys (BIP 32 on secp256k1, the documented form on Ed25519) against independent
implementations.
"""

import hashlib
import hmac
from dataclasses import replace
from typing import NamedTuple

import pytest
from embit import bip32 as independent
from hypothesis import given, settings
from hypothesis import strategies as st

from mpc.base58 import b58decode_check, b58encode_check
from mpc.curves import ED25519, SECP256K1, Curve
from mpc.errors import EncodingError, InvalidParameters, InvalidScalar, MPCError, PointAtInfinity
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import COBO, HARDENED, ExtendedPublicKey, parse_path
from tests.mpc.bip32_vectors import BIP32_VECTORS, PUBLISHED_STEPS, STEPS
from tests.shared_files import cases

# BIP 32, Test vector 5.
INVALID = [
    (
        "pubkey version / prvkey mismatch",
        "xpub661MyMwAqRbcEYS8w7XLSVeEsBXy79zSzH1J8vCdxAZningWLdN3zgtU6LBpB85b3D2yc8sfvZU521AAwdZafEz7mnzBBsz4wKY5fTtTQBm",
    ),
    (
        "invalid pubkey prefix 04",
        "xpub661MyMwAqRbcEYS8w7XLSVeEsBXy79zSzH1J8vCdxAZningWLdN3zgtU6Txnt3siSujt9RCVYsx4qHZGc62TG4McvMGcAUjeuwZdduYEvFn",
    ),
    (
        "invalid pubkey prefix 01",
        "xpub661MyMwAqRbcEYS8w7XLSVeEsBXy79zSzH1J8vCdxAZningWLdN3zgtU6N8ZMMXctdiCjxTNq964yKkwrkBJJwpzZS4HS2fxvyYUA4q2Xe4",
    ),
    (
        "zero depth with non-zero parent fingerprint",
        "xpub661no6RGEX3uJkY4bNnPcw4URcQTrSibUZ4NqJEw5eBkv7ovTwgiT91XX27VbEXGENhYRCf7hyEbWrR3FewATdCEebj6znwMfQkhRYHRLpJ",
    ),
    (
        "zero depth with non-zero index",
        "xpub661MyMwAuDcm6CRQ5N4qiHKrJ39Xe1R1NyfouMKTTWcguwVcfrZJaNvhpebzGerh7gucBvzEQWRugZDuDXjNDRmXzSZe4c7mnTK97pTvGS8",
    ),
    (
        "point not on curve",
        "xpub661MyMwAqRbcEYS8w7XLSVeEsBXy79zSzH1J8vCdxAZningWLdN3zgtU6Q5JXayek4PRsn35jii4veMimro1xefsM58PgBMrvdYre8QyULY",
    ),
    (
        "an extended private key",
        "xprv9s21ZrQH143K3QTDL4LXw2F7HEK3wJUD2nW2nRk4stbPy6cq3jPPqjiChkVvvNKmPGJxWUtg6LnF5kejMRNNU3TGtRBeJgk33yuGBxrMPHi",
    ),
]


PUBLISHED_INVALID = [
    *(text for _, text in INVALID),
    *cases(BIP32_VECTORS, lambda document: (each["key"] for each in document["invalid"])),
]


@pytest.mark.parametrize(("parent", "number", "child"), PUBLISHED_STEPS)
def test_public_derivation_matches_the_bip32_vectors(parent: str, number: int, child: str) -> None:
    key = ExtendedPublicKey.parse(parent, "secp256k1")
    assert key.encode() == parent
    assert key.child(number).encode() == child


@pytest.mark.parametrize("text", PUBLISHED_INVALID)
def test_bip32_invalid_keys_are_refused(text: str) -> None:
    with pytest.raises(EncodingError):
        ExtendedPublicKey.parse(text, "secp256k1")


@settings(max_examples=25)
@given(
    secret=st.integers(1, SECP256K1.order - 1),
    chain_code=st.binary(min_size=32, max_size=32),
    path=st.lists(st.integers(0, HARDENED - 1), max_size=4),
)
def test_an_independent_bip32_library_reads_and_derives_the_same(
    secret: int, chain_code: bytes, path: list[int]
) -> None:
    key = SECP256K1.base_multiply(SECP256K1.encode_int(secret)).encoded
    root = ExtendedPublicKey("secp256k1", key, chain_code)
    theirs = independent.HDKey.from_string(root.encode())
    assert theirs.key.sec() == key
    assert theirs.chain_code == chain_code
    assert root.derive(path).encode() == theirs.derive(path).to_base58()


class SoftChild(NamedTuple):
    """A child of ROOT_A and chain code 00..1f as bip_utils 2.x (Bip32KholawEd25519) derives and prints it."""

    path: str
    key: str
    chain_code: str
    parent_fingerprint: str
    text: str


# The group public key of RFC 9591, E.1.
ROOT_A = "15d21ccd7ee42959562fc8aa63224c8851fb3ec85a3faf66040d380fb9738673"
SOFT_CHILDREN = [
    SoftChild(
        "m/0",
        "fdf030d7725ab76049ae2fdbe85336a1e16fe5c6b6cac75d7ba8fe286db2cf81",
        "893173238a196c5c17296915c083b18e918d55951fa5fada71a518cfdd8eaf21",
        "cd7f13c7",
        "xpub69Q6wHFz1Rbr4XxT7U8P3S76CSaDJgWYRPE9odH9k5ZXHfusjbGJ1MqgyuqQcrDtjb91tv1Wq9k4mSVtJDUN9D2rFVdAgDMp8GNuT1Q2zML",
    ),
    SoftChild(
        "m/2147483647",
        "63e643c2dab959e0965abd4962f90c68b85ddd1dc6f803c962b80e06ba3a5569",
        "c7ec908f9dc531d28a71d42941668850173298aec8507da40de1946644dee596",
        "cd7f13c7",
        "xpub69Q6wHG8M68pCteEsWdWKLTSAx3VWSxMruTnLnAqpLYyDnU5xeCSc4VPcob1BfjSCVwYNt1g8bpjhfjjtBddj2TtPFac2wuSt1zfVeWnkFn",
    ),
    SoftChild(
        "m/0/7",
        "88fc10750f050a833c0891ce3f67c18131f5471da3f06f2c2f6ab826c4835565",
        "223196ddabc61337768fb32d5d35e9e6f5ccb2e6a57f10cf0f52879403eaca3e",
        "159134fa",
        "xpub69vpxf7GCr3zWfaLzYzQ9iQ1Z35xnL4LsrGmE1H4sG5LFWBLJAFVBNsvQx2JcbQYKVWChvd6u4caw9EffRjofav7v2mbogcSgYqPY5T3QPF",
    ),
    SoftChild(
        "m/44/501/0/0/19",
        "018d3a99ca14bc0c726816f92e71651230697b23040e44cbf724d601651226ea",
        "a8cb6944929fbf582db9d0ad2121abe79befb9b289d71e0462808157f1be0a6a",
        "edafcbfb",
        "xpub6HANJpVPD4qsJvJGL7YrVqsrrcuRumQGNxfyNoRL3Vpkc6wrsjBPwdwe27P3S96aF1QEhQPhuQT5gDTrF6Es568ioYkoqXGX1SVWX61esR3",
    ),
]


@pytest.mark.parametrize("child", SOFT_CHILDREN, ids=lambda child: child.path)
def test_ed25519_child_keys_match_an_independent_implementation(child: SoftChild) -> None:
    root = ExtendedPublicKey("ed25519", bytes.fromhex(ROOT_A), bytes(range(32)))
    derived = root.derive(parse_path(child.path))
    assert derived.key.hex() == child.key
    assert derived.chain_code.hex() == child.chain_code
    assert derived.parent_fingerprint.hex() == child.parent_fingerprint
    assert derived.encode() == child.text
    assert ExtendedPublicKey.parse(child.text, "ed25519") == derived


def test_ed25519_public_and_private_sides_agree() -> None:
    # bip_utils 2.x, Bip32KholawEd25519.FromSeed(00..3f), its private left half, and public child 3/5.
    secret = int.from_bytes(
        bytes.fromhex("78c6fea3905478df64979029b7c59fcd8227e1c1f8ddb1a85ef779c4d0da7250"), "little"
    )
    chain_code = bytes.fromhex("9df09053416e9189f3208dd7911d12a10c870372b5dbe3d2166aeddafe40e6eb")
    key = ExtendedPublicKey("ed25519", ED25519.base_multiply(ED25519.encode_int(secret)).encoded, chain_code)
    assert key.key.hex() == "1da32e4e1006db0e34a34de26e0527d407e3f917597c7d34c1c5007905860fe3"
    for index in (3, 5):
        tweak, _ = key.child_tweak(index)
        secret += int.from_bytes(tweak, "little")
        key = key.child(index)
    assert key.key.hex() == "70dbeb1e704327f2459a27a2cb8e158e58a7564c70d9739bbd7fd3e8f4019d4e"
    assert ED25519.base_multiply(ED25519.encode_int(secret)).encoded == key.key


# Root private and public key, the last of a chain of descendants, and the steps to it, each with its public
# key: Cobo's own tests (CoboGlobal/cobo-mpc-recovery-kits, pkg/crypto/eddsa_ckd_nh_test.go).
COBO_CHAINS = [
    (
        (
            "cprv3NNjUWyx1RBi3H5V8GgxywS8GRLt6PntM2dkf8ZeRfmBukJ2iYs1"
            "fsoDcXeXGstHPH18FufK9z2KyRRpW2eh3MwhgHNd7VDCPuvU6pYsoig",
            "cpubGCmTMqXYTnzkbj4boYV9RcocrSYG1bSr8QuiRnEdhspzhvURRoBw"
            "V4iU7TnBKRRbmgHSAymckcRckZoNSR8SRK13n5ztB3pneN4xJSePBvG",
            "cpubGPetFHJU6WjHL1PBaMJ1ZFczKfQpFVQZE5WFsvSP8zojwe4XEoAJ"
            "CuCYTyeogy2oUQmYpzs8wLrbuSDc47zVifDSMrdhWZfW564AZj9kNix",
        ),
        (
            (0, "c9417ebec7df9859d9cc9b7d16d9c8b5bbcd91324731177a45696792bb49d3b3"),
            (1, "6a8973f9ec79218dd852ab78f74cb6ee8e6411ce552534314452bf7e874306d5"),
            (2, "255fabd995f32a304f8033274db336dfcc2dea8ca09cf58786b26d5b888eeedb"),
            (2, "51c15e02a44579254a9dab4a67bfe13d73eb73bdafb0bb6f6667094c9d5f5c30"),
            (1000000000, "6f388b24da50a4ff70d981bde95eb023fda6068756f4664af03b4f665075e0df"),
        ),
    ),
    (
        (
            "cprv3NNjUWyx1RBi4VAmHQHUdbmcKQoqL6jLeUJPARC2ZHbiHJqzww7A"
            "yN5qoarSm8D85ZXnMCNRfjWVLPbhjy9DtDGLanf1cDyjAwfm2zbxN9s",
            "cpubGCmTMqXYTnzkcw9sxg5f5H96uS1DFJPJRraLw4s1qVfX5V2PfBS6"
            "nZ16JWWL5tWJBFNBRaHSRhz1xsLamQ8tTm1kT3yWiHS4T2VZEdPtRxe",
            "cpubGNizd5CpmqkfNFVKsU4vWZrzt6FHRuSWo5BrmM7mCigwfsSmJAt8"
            "HW7sB6rU7MEvyKct1QVjj5Ni7qZgaASZsH53yvb8mCdhE1u54PzvmVs",
        ),
        (
            (0, "d7fde48487fae21b2e998f60ac01dec83782fb96e37557d5ba215325c6ad8861"),
            (2147483647, "da93ac4cefd670fac303119d6b64260fd8dd12529ef7f6679916b8e99b7bf64d"),
            (1, "5cfb62819f355410b35604b8f1c3d7894444e71047c422e8f6eac0ccc16db38e"),
            (2147483646, "5645aade9dc6241d3c42563502cd205cda4405b7f44fdbff2ea40f9ef96372f2"),
            (2, "36e731a87c40706463ae6a8c39a0eedc2568fb7041eee5e18e1267e6a002b729"),
        ),
    ),
]


@pytest.mark.parametrize(("texts", "steps"), COBO_CHAINS)
def test_ed25519_child_keys_under_the_cobo_rule_match_cobos_vectors(
    texts: tuple[str, str, str], steps: tuple[tuple[int, str], ...]
) -> None:
    secret, key = ExtendedPrivateKey.parse(texts[0], "ed25519"), ExtendedPublicKey.parse(texts[1], "ed25519")
    assert (secret.encode(), secret.public, key.encode()) == (texts[0], key, texts[1])
    for number, child in steps:
        secret, key = secret.child(number), key.child(number)
        assert secret.public.key.hex() == key.key.hex() == child
    assert secret.public.encode() == key.encode() == texts[2]


def test_the_two_ed25519_derivation_rules_give_different_children_and_prefixes() -> None:
    ours = ExtendedPublicKey("ed25519", ED25519.base_multiply(b"\x01" + bytes(31)).encoded, bytes(32))
    other = replace(ours, rule=COBO)
    assert ours.child(0).key != other.child(0).key
    assert (ours.encode()[:4], other.encode()[:4]) == ("xpub", "cpub")
    with pytest.raises(EncodingError):
        ExtendedPublicKey.parse(other.encode(), "secp256k1")


def test_an_ed25519_xpub_is_refused_as_a_secp256k1_key() -> None:
    text = ExtendedPublicKey("ed25519", bytes.fromhex(ROOT_A), bytes(32)).encode()
    assert text.startswith("xpub")
    with pytest.raises(EncodingError):
        ExtendedPublicKey.parse(text, "secp256k1")


def test_a_secp256k1_xpub_is_refused_as_an_ed25519_key() -> None:
    with pytest.raises(EncodingError, match="Ed25519"):
        ExtendedPublicKey.parse(STEPS[0][0], "ed25519")


@pytest.mark.parametrize("curve", ["secp256k1", "ed25519"])
@pytest.mark.parametrize("index", [HARDENED, HARDENED + 1, -1, 2**32, True])
def test_hardened_and_impossible_indices_are_refused(curve: str, index: int) -> None:
    with pytest.raises(InvalidParameters, match="index"):
        _root(curve).child(index)


def test_a_tweak_beyond_the_order_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hmac, "digest", lambda key, message, digest: b"\xff" * 64)
    with pytest.raises(InvalidScalar):
        _root("secp256k1").child(0)


@pytest.mark.parametrize("curve", [SECP256K1, ED25519], ids=lambda curve: curve.name)
def test_a_child_at_infinity_is_refused(curve: Curve, monkeypatch: pytest.MonkeyPatch) -> None:
    # The root whose secret is minus the tweak that the stand-in digest gives.
    digest = bytes(31) + b"\x08" + bytes(32) if curve is SECP256K1 else b"\x01" + bytes(63)
    root = ExtendedPublicKey(curve.name, curve.base_multiply(curve.encode_int(-8)).encoded, bytes(32))
    monkeypatch.setattr(hmac, "digest", lambda key, message, name: digest)
    with pytest.raises(PointAtInfinity):
        root.child(0)


@pytest.mark.parametrize("curve", ["secp256k1", "ed25519"])
def test_deriving_a_child_beyond_depth_255_is_refused(curve: str) -> None:
    deep = _root(curve, depth=255, child_number=1)
    assert ExtendedPublicKey.parse(deep.encode(), curve) == deep
    with pytest.raises(InvalidParameters, match="depth"):
        deep.child(0)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "0",
        "m/",
        "m//1",
        "m/0'",
        "m/0h",
        "m/2147483648",
        "m/-1",
        "m/01",
        "m/+1",
        "m/1_0",
        "m/ 1",
        "m/٣",
        "M/1",
    ],
)
def test_a_hardened_or_noncanonical_path_is_refused(text: str) -> None:
    with pytest.raises(InvalidParameters, match="path"):
        parse_path(text)


def test_a_path_parses_to_its_indices_and_256_steps_are_refused() -> None:
    assert parse_path("m") == ()
    assert parse_path("m/0/2147483647/10") == (0, 2147483647, 10)
    with pytest.raises(InvalidParameters, match="path"):
        parse_path("m" + "/0" * 256)


def test_truncated_extended_and_foreign_versions_are_refused() -> None:
    payload = b58decode_check(STEPS[0][0])
    tpub = bytes.fromhex("043587cf") + payload[4:]
    for data in (payload[:-1], payload + b"\x00", tpub, b""):
        with pytest.raises(EncodingError):
            ExtendedPublicKey.parse(b58encode_check(data), "secp256k1")


@pytest.mark.parametrize(
    "change",
    [
        {"key": bytes(33)},
        {"chain_code": bytes(31)},
        {"depth": 256},
        {"depth": -1},
        {"parent_fingerprint": bytes(3)},
    ],
)
def test_an_extended_key_with_an_invalid_field_is_refused(change: dict[str, object]) -> None:
    fields: dict[str, object] = {"curve": "secp256k1", "key": _root("secp256k1").key, "chain_code": bytes(32)}
    with pytest.raises(MPCError):
        ExtendedPublicKey(**{**fields, **change})  # type: ignore[arg-type]


def _root(curve: str, depth: int = 0, child_number: int = 0) -> ExtendedPublicKey:
    group = SECP256K1 if curve == "secp256k1" else ED25519
    key = group.base_multiply(group.encode_int(5)).encoded
    return ExtendedPublicKey(
        curve, key, hashlib.sha256(b"chain code").digest(), depth, bytes(4), child_number
    )


@pytest.mark.parametrize("curve", [SECP256K1, ED25519], ids=lambda curve: curve.name)
def test_a_precomputed_point_of_another_key_does_not_bypass_validation(curve: Curve) -> None:
    one, two = (curve.base_multiply(curve.encode_int(each)) for each in (1, 2))
    assert ExtendedPublicKey(curve.name, one.encoded, bytes(32), computed=two).point == one
    with pytest.raises(EncodingError):
        ExtendedPublicKey(curve.name, bytes(curve.point_size), bytes(32), computed=two)
    foreign = (ED25519 if curve is SECP256K1 else SECP256K1).base_multiply(b"\x07" * 32)
    with pytest.raises(EncodingError):
        ExtendedPublicKey(curve.name, foreign.encoded, bytes(32), computed=foreign)
