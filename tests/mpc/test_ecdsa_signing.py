"""Tests of threshold ECDSA end to end: every quorum makes signatures that independent libraries accept."""

import secrets
from itertools import chain, combinations
from random import Random

import pytest
from coincurve import PublicKey
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.hashes import SHA256
from embit import bip32

from mpc.signing import SIGN_ECDSA, Signature, SigningItem, is_low
from tests.mpc.ceremony import Ceremony, run_ecdsa_keygen, run_keygen
from tests.mpc.signing import SigningSession, dealt_pairs, sign, signing_context


@pytest.fixture(scope="module")
def two_of_three() -> Ceremony:
    return run_ecdsa_keygen(2, 3)


def digest() -> bytes:
    return secrets.token_bytes(32)


def assert_valid(signature: Signature, message: bytes, public_key: bytes) -> None:
    """OpenSSL verifies it, and recovery gives the key the Ethereum way (v = 27 + recovery id)."""
    r, s = (int.from_bytes(part, "big") for part in (signature.signature[:32], signature.signature[32:]))
    key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256K1(), public_key)
    key.verify(utils.encode_dss_signature(r, s), message, ec.ECDSA(utils.Prehashed(SHA256())))
    assert is_low(signature.signature[32:])
    recoverable = signature.signature + bytes([signature.recovery_id])
    recovered = PublicKey.from_signature_and_message(recoverable, message, hasher=None)
    assert recovered.format() == signature.public_key == public_key


# Of five holders alone it takes as long as all that are smaller.
SIZES = [
    pytest.param(t, n, marks={3: [pytest.mark.core], 5: [pytest.mark.story]}.get(n, []))
    for n in range(2, 6)
    for t in range(2, n + 1)
]


@pytest.mark.parametrize(("threshold", "size"), SIZES)
def test_every_quorum_signs_and_so_do_more_than_t_signers(threshold: int, size: int) -> None:
    base = run_ecdsa_keygen(threshold, size)
    root, holders = base.statement.result("secp256k1").root_key, range(1, size + 1)
    quorums = chain.from_iterable(combinations(holders, count) for count in range(threshold, size + 1))
    for quorum in quorums:
        item = SigningItem(digest())
        (signature,) = sign(base, SIGN_ECDSA, quorum, item)
        assert_valid(signature, item.message, root)


@pytest.mark.story
def test_a_random_quorum_of_a_large_group_signs() -> None:
    base, chance = run_keygen(14, 20, curves=("secp256k1",)), Random(79)
    base.pairs = dealt_pairs(base)
    item = SigningItem(digest(), (14,))
    (signature,) = sign(base, SIGN_ECDSA, sorted(chance.sample(range(1, 21), 14)), item)
    assert_valid(signature, item.message, signature.public_key)


def test_a_batch_signs_under_the_keys_that_the_extended_public_key_gives(two_of_three: Ceremony) -> None:
    paths = ((), (0,), (0, 1), (2**31 - 1, 7, 9))
    items = [SigningItem(digest(), path) for path in paths]
    xpub = bip32.HDKey.from_string(two_of_three.statement.root_extended_public_keys()["secp256k1"])
    for item, signature in zip(items, sign(two_of_three, SIGN_ECDSA, (1, 3), *items), strict=True):
        assert_valid(signature, item.message, xpub.derive(list(item.path)).key.sec())


def test_signing_the_same_message_repeatedly_never_reuses_a_nonce_point(two_of_three: Ceremony) -> None:
    """The same request signed again, in one batch and in sessions with the same names (R20)."""
    items = [SigningItem(bytes(31) + b"\x01")] * 4
    signatures = [each for _ in range(3) for each in sign(two_of_three, SIGN_ECDSA, (1, 2), *items)]
    assert len({signature.signature[:32] for signature in signatures}) == len(signatures) == 12


def test_a_signer_has_finished_only_once_it_has_the_signatures(two_of_three: Ceremony) -> None:
    context = signing_context(two_of_three, SIGN_ECDSA, (1, 2), [SigningItem(digest())])
    session = SigningSession(context, two_of_three.shares, pairs=two_of_three.pairs).start()
    while not session.signatures:
        for index, machine in session.machines.items():
            session.deliver(index, machine.round)
            assert machine.finished == (index in session.signatures)
