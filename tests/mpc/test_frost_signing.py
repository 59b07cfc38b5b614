"""Tests of FROST signing: any t holders sign with root, child and Taproot keys, and independent libraries
verify the result.
"""

import hashlib
import random
from dataclasses import replace
from itertools import combinations

import pytest
from coincurve import PublicKeyXOnly
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from embit import bip32
from embit.util.key import verify_schnorr

from mpc.bip445 import tweaked_key, xbytes
from mpc.signing import SIGN_BIP340, SIGN_ED25519, SIGN_ED25519_COBO, Signature, SigningItem, Tweak
from mpc.xpub import COBO, ExtendedPublicKey
from tests.mpc.ceremony import Ceremony, run_keygen
from tests.mpc.signing import sign
from tests.shared_files import load

ITEMS = (SigningItem(b""), SigningItem(b"child", (0, 7)), SigningItem(b"grandchild" * 500, (2**31 - 1, 1, 2)))


def root(base: Ceremony, curve: str) -> ExtendedPublicKey:
    result = base.statement.result(curve)
    return ExtendedPublicKey(curve, result.root_key, result.chain_code)


def check_ed25519(base: Ceremony, item: SigningItem, signature: Signature) -> None:
    expected = root(base, "ed25519").derive(item.path).key
    assert signature.public_key == expected
    Ed25519PublicKey.from_public_bytes(expected).verify(signature.signature, item.message)


def check_bip340(base: Ceremony, item: SigningItem, signature: Signature) -> None:
    """The key is embit's CKDpub of the root extended public key."""
    xpub = bip32.HDKey.from_string(root(base, "secp256k1").encode())
    expected = xpub.derive(list(item.path)).key.xonly()
    assert signature.public_key == expected
    assert PublicKeyXOnly(expected).verify(signature.signature, item.message)


CHECKS = {SIGN_BIP340: check_bip340, SIGN_ED25519: check_ed25519}
PROTOCOLS = pytest.mark.parametrize("protocol", CHECKS)


@PROTOCOLS
@pytest.mark.parametrize("size", [2, pytest.param(3, marks=pytest.mark.core), 4, 5])
def test_every_quorum_signs(protocol: str, size: int) -> None:
    for threshold in range(2, size + 1):
        base = run_keygen(threshold, size)
        for count in range(threshold, size + 1):
            for signers in combinations(range(1, size + 1), count):
                signatures = sign(base, protocol, signers, *ITEMS)
                for item, signature in zip(ITEMS, signatures, strict=True):
                    CHECKS[protocol](base, item, signature)


def test_a_child_key_derived_by_the_cobo_rule_gives_a_valid_signature() -> None:
    base = run_keygen(2, 3)
    (signature,) = sign(base, SIGN_ED25519_COBO, (1, 3), ITEMS[1])
    expected = replace(root(base, "ed25519"), rule=COBO).derive(ITEMS[1].path).key
    assert signature.public_key == expected != root(base, "ed25519").derive(ITEMS[1].path).key
    Ed25519PublicKey.from_public_bytes(expected).verify(signature.signature, ITEMS[1].message)


@pytest.fixture(scope="module")
def large() -> Ceremony:
    return run_keygen(14, 20)


@PROTOCOLS
def test_random_quorums_of_a_large_group_sign(large: Ceremony, protocol: str) -> None:
    for count in (14, 15, 20):
        signers = sorted(random.sample(range(1, 21), count))
        (signature,) = sign(large, protocol, signers, ITEMS[1])
        CHECKS[protocol](large, ITEMS[1], signature)


@pytest.mark.parametrize("path", [(), (0,), (5, 6)])
def test_a_taproot_output_key_signs(path: tuple[int, ...]) -> None:
    # Eight keys: both parities of root, child and output occur.
    for _ in range(8):
        base = run_keygen(2, 2, curves=("secp256k1",))
        internal = bip32.HDKey.from_string(root(base, "secp256k1").encode()).derive(list(path)).key
        tag = hashlib.sha256(b"TapTweak").digest()
        tweak = Tweak(hashlib.sha256(tag + tag + internal.xonly()).digest(), x_only=True)
        (signature,) = sign(base, SIGN_BIP340, (1, 2), SigningItem(b"spend", path, (tweak,)))
        output = internal.taproot_tweak().xonly()
        assert signature.public_key == output
        assert PublicKeyXOnly(output).verify(signature.signature, b"spend")


def test_a_verifier_without_libsecp256k1_accepts_bip340_signatures() -> None:
    """The signers compute with libsecp256k1. This verifier of embit is plain Python."""
    base, message = run_keygen(2, 3, curves=("secp256k1",)), hashlib.sha256(b"spend").digest()
    items = [SigningItem(message, (0, 7), tweaks) for tweaks in ((), (Tweak(message, x_only=True),))]
    for signature in sign(base, SIGN_BIP340, (1, 3), *items):
        assert verify_schnorr(signature.public_key, signature.signature, message)
        assert not verify_schnorr(signature.public_key, signature.signature, bytes(32))


def test_tweaked_taproot_keys_match_the_bip341_vectors() -> None:
    vector = load("vectors/bip341/wallet-test-vectors.json")
    for case in vector["scriptPubKey"]:
        internal = bytes.fromhex(case["given"]["internalPubkey"])
        tweak = Tweak(bytes.fromhex(case["intermediary"]["tweak"]), x_only=True)
        output = xbytes(tweaked_key(b"\x02" + internal, [tweak]).Q)
        assert output.hex() == case["intermediary"]["tweakedPubkey"]
