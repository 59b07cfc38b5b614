"""Tests of key reconstruction: t certified shares give the root private key, and any other input is
identified.
"""

from collections.abc import Mapping
from dataclasses import replace
from itertools import combinations

import pytest
from embit import bip32 as independent
from embit import ec
from embit.base import EmbitError

from mpc.certificate import Statement
from mpc.curves import ED25519, curve_named
from mpc.errors import FaultyParticipant, InvalidCertificate, InvalidParameters, MPCError
from mpc.reconstruct import reconstruct
from mpc.xprv import ExtendedPrivateKey
from mpc.xpub import HARDENED, ExtendedPublicKey
from tests.mpc.ceremony import Ceremony, reshare, run_keygen

CURVES = pytest.mark.parametrize("curve", ["secp256k1", "ed25519"])


def shares_of(ceremony: Ceremony, curve: str, indices: tuple[int, ...]) -> dict[int, bytes]:
    return {index: ceremony.shares[index].secret_share(curve) for index in indices}


def rebuild_private_key(statement: Statement, curve: str, shares: Mapping[int, bytes]) -> ExtendedPrivateKey:
    result = statement.result(curve)
    return ExtendedPrivateKey(
        ExtendedPublicKey(curve, result.root_key, result.chain_code), reconstruct(statement, curve, shares)
    )


@pytest.mark.core
@CURVES
def test_every_quorum_gives_the_private_key_of_the_root_key(curve: str) -> None:
    ceremony = run_keygen(3, 5)
    secrets = {
        reconstruct(ceremony.statement, curve, shares_of(ceremony, curve, quorum))
        for size in (3, 4, 5)
        for quorum in combinations(range(1, 6), size)
    }
    (secret,) = secrets
    assert curve_named(curve).base_multiply(secret).encoded == ceremony.statement.result(curve).root_key


@pytest.mark.core
@CURVES
def test_fewer_than_the_threshold_are_refused(curve: str) -> None:
    ceremony = run_keygen(3, 5)
    with pytest.raises(InvalidParameters, match="3 shares are needed, but 2 were given"):
        reconstruct(ceremony.statement, curve, shares_of(ceremony, curve, (1, 4)))


@CURVES
def test_a_share_of_an_earlier_epoch_is_named_and_does_not_help(curve: str) -> None:
    before = run_keygen(2, 3)
    after = reshare(before, 2, (1, 2, 3)).run_until(4)
    mixed = {1: before.shares[1].secret_share(curve), 2: after.shares[2].secret_share(curve)}
    with pytest.raises(FaultyParticipant, match="does not match the certificate") as caught:
        reconstruct(after.statement, curve, mixed)
    assert (caught.value.index, caught.value.code) == (1, "bad_share")


@CURVES
@pytest.mark.parametrize("share", [b"", bytes(32), b"\xff" * 32, bytes(31) + b"\x07"])
def test_an_invalid_share_is_blamed_on_its_holder_and_not_quoted(curve: str, share: bytes) -> None:
    ceremony = run_keygen(2, 3)
    with pytest.raises(FaultyParticipant) as caught:
        reconstruct(ceremony.statement, curve, {**shares_of(ceremony, curve, (1,)), 3: share})
    assert caught.value.index == 3
    assert not share or share.hex() not in str(caught.value)


@pytest.mark.parametrize("index", [0, 4])
def test_reconstruction_refuses_a_share_index_out_of_range(index: int) -> None:
    ceremony = run_keygen(2, 3)
    shares = {1: ceremony.shares[1].secret_share("ed25519"), index: bytes(32)}
    with pytest.raises(InvalidParameters, match="indices must be between 1 and 3"):
        reconstruct(ceremony.statement, "ed25519", shares)


@CURVES
def test_a_statement_that_names_another_root_key_is_refused(curve: str) -> None:
    ceremony, other = run_keygen(2, 3), run_keygen(2, 2)
    results = tuple(
        replace(each, root_key=other.statement.result(each.curve).root_key)
        for each in ceremony.statement.curves
    )
    with pytest.raises(InvalidCertificate, match="root_key"):
        reconstruct(replace(ceremony.statement, curves=results), curve, shares_of(ceremony, curve, (2, 3)))


def test_wallets_read_the_key_and_derive_the_same_children() -> None:
    ceremony = run_keygen(2, 3)
    root = rebuild_private_key(ceremony.statement, "secp256k1", shares_of(ceremony, "secp256k1", (1, 3)))
    theirs = independent.HDKey.from_string(root.encode())
    assert theirs.to_public().to_string() == ceremony.statement.root_extended_public_keys()["secp256k1"]
    for path in ([0], [0, 7], [44, 2**31 - 1, 0]):
        child = root.derive(path)
        assert theirs.derive(path).to_string() == child.encode()
        assert theirs.derive(path).to_public().to_string() == child.public.encode()
        assert ec.PrivateKey.from_wif(child.wif()).secret == child.secret


def test_private_derivation_matches_the_bip32_vector() -> None:
    """BIP 32, test vector 2: m to m/0."""
    text = (
        "xprv9s21ZrQH143K31xYSDQpPDxsXRTUcvj2iNHm5NUtrGiGG5e2DtALGdso3pGz6ssrdK4PFmM8NSpSBHNqPqm55Qn3LqFtT2em"
        "dEXVYsCzC2U"
    )
    parent = independent.HDKey.from_string(text)
    public = ExtendedPublicKey("secp256k1", parent.to_public().key.sec(), parent.chain_code)
    key = ExtendedPrivateKey(public, parent.key.secret)
    assert key.encode() == text
    assert key.child(0).encode() == (
        "xprv9vHkqa6EV4sPZHYqZznhT2NPtPCjKuDKGY38FBWLvgaDx45zo9WQRUT3dKYnjwih2yJD9mkrocEZXo1ex8G81dwSM1fwqWpWkeS3v86pgKt"
    )


def test_ed25519_private_children_match_public_ones_and_have_no_bitcoin_wallet_encoding() -> None:
    ceremony = run_keygen(2, 3)
    root = rebuild_private_key(ceremony.statement, "ed25519", shares_of(ceremony, "ed25519", (1, 2)))
    child = root.derive([1, 2**31 - 1])
    assert child.public == root.public.derive([1, 2**31 - 1])
    assert ED25519.base_multiply(child.secret).encoded == child.public.key
    assert root.encode().startswith("xprv")
    with pytest.raises(EmbitError):
        independent.HDKey.from_string(root.encode())
    with pytest.raises(InvalidParameters, match="secp256k1"):
        root.wif()


@pytest.mark.core
@CURVES
def test_a_private_key_is_hidden_in_repr_and_must_match_its_public_key(curve: str) -> None:
    secret = curve_named(curve).encode_int(5)
    public = ExtendedPublicKey(curve, curve_named(curve).base_multiply(secret).encoded, bytes(32))
    key = ExtendedPrivateKey(public, secret)
    assert secret.hex() not in repr(key)
    assert repr(secret) not in repr(key)
    with pytest.raises(InvalidParameters, match="secret"):
        ExtendedPrivateKey(public, curve_named(curve).encode_int(6))
    with pytest.raises(MPCError):
        key.child(HARDENED)
