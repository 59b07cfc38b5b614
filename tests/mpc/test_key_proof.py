"""Tests of the threshold proof that a group can use its root keys: it is valid for one digest, and a cheater
is identified.
"""

import pytest

from mpc import key_proof
from mpc.errors import FaultyParticipant, MalformedMessage
from mpc.signing import KEY_PROOF, SigningItem
from tests.mpc.ceremony import run_keygen
from tests.mpc.signing import SigningSession, signing_context


@pytest.fixture(scope="module")
def base():
    return run_keygen(3, 5)


def session(base, signers=(1, 3, 4)):
    return SigningSession(signing_context(base, KEY_PROOF, signers, [SigningItem(b"")]), base.shares)


@pytest.mark.parametrize("signers", [(1, 3, 4), (2, 3, 4, 5)])
def test_a_key_proof_is_valid_only_for_its_digest_and_with_all_curves(base, signers):
    done = session(base, signers).run()
    proof = b"".join(each.signature for each in done.combined())
    keys = [(each.curve, each.root_key) for each in base.statement.curves]
    assert len(keys) == 2
    assert key_proof.is_valid(done.context.digest, keys, proof)
    assert not key_proof.is_valid(bytes(32), keys, proof)
    assert not key_proof.is_valid(done.context.digest, keys, proof[:65])
    assert not key_proof.is_valid(done.context.digest, [], b"")
    assert not key_proof.is_valid(done.context.digest, [(keys[0][0], bytes(33)), keys[1]], proof)


@pytest.mark.parametrize("at", [40, 70], ids=["secp256k1", "ed25519"])
def test_a_bad_partial_signature_names_its_signer(base, at):
    def tamper(number, sender, receiver, body):
        return body[:at] + bytes([body[at] ^ 1]) + body[at + 1 :] if (number, sender) == (1, 3) else body

    with pytest.raises(FaultyParticipant) as caught:
        session(base).run(tamper)
    assert (caught.value.index, caught.value.code) == (3, "bad_partial_signature")


@pytest.mark.parametrize("kept", [0, 33, 66, 98])
def test_an_invalid_nonce_point_blames_its_signer(base, kept):
    def tamper(number, sender, receiver, body):
        return body[:kept].ljust(len(body), b"\0") if sender == 3 else body

    with pytest.raises(MalformedMessage) as caught:
        session(base).run(tamper)
    assert caught.value.index == 3
