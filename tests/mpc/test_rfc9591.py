"""Tests of FROST(Ed25519, SHA-512) against every intermediate value of the vector in RFC 9591."""

from typing import Any

import pytest

from mpc.curves import ED25519
from mpc.errors import InvalidParameters
from mpc.rfc9591 import (
    Commitment,
    SigningPackage,
    aggregate,
    binding_factor_prefix,
    commit,
    sign,
    verify_signature_share,
)
from tests.shared_files import load


def test_frost_ed25519_signing_matches_the_rfc9591_vector() -> None:
    vector = load("vectors/rfc9591/frost-ed25519-sha512.json")
    inputs = vector["inputs"]
    shares = {
        each["identifier"]: bytes.fromhex(each["participant_share"]) for each in inputs["participant_shares"]
    }
    group_public_key = ED25519.parse_point(bytes.fromhex(inputs["group_public_key"]))
    message = bytes.fromhex(inputs["message"])

    nonces: dict[int, bytearray] = {}
    commitments: dict[int, Commitment] = {}
    for output in vector["round_one_outputs"]["outputs"]:
        identifier, known = output["identifier"], SignerVector(output)
        nonces[identifier], commitments[identifier] = commit(
            shares[identifier], known["hiding_nonce_randomness"], known["binding_nonce_randomness"]
        )
        assert nonces[identifier] == known["hiding_nonce"] + known["binding_nonce"]
        assert [point.encoded for point in commitments[identifier]] == [
            known["hiding_nonce_commitment"],
            known["binding_nonce_commitment"],
        ]
    package = SigningPackage(group_public_key, message, commitments)
    prefix = binding_factor_prefix(group_public_key, commitments, message)
    for output in vector["round_one_outputs"]["outputs"]:
        identifier, known = output["identifier"], SignerVector(output)
        assert prefix + ED25519.encode_int(identifier) == known["binding_factor_input"]
        assert package.binding_factors[identifier] == ED25519.decode_int(known["binding_factor"])

    sig_shares = {}
    for output in vector["round_two_outputs"]["outputs"]:
        identifier = output["identifier"]
        sig_share = sign(identifier, shares[identifier], nonces[identifier], package)
        assert sig_share == SignerVector(output)["sig_share"]
        public_share = ED25519.base_multiply(shares[identifier])
        assert verify_signature_share(identifier, public_share, sig_share, package)
        sig_shares[identifier] = sig_share
    assert aggregate(package, sig_shares).hex() == vector["final_output"]["sig"]
    with pytest.raises(InvalidParameters, match="one entry for each signer"):
        aggregate(package, dict(list(sig_shares.items())[1:]))


class SignerVector(dict[str, Any]):
    """One signer's published values, as bytes."""

    def __getitem__(self, name: str) -> bytes:
        return bytes.fromhex(super().__getitem__(name))
