"""Tests of FROST against the published vectors of BIP 445, including who or what each error case blames."""

import csv
from collections.abc import Callable
from typing import Any

import pytest
from coincurve import PublicKeyXOnly

from mpc.bip445 import (
    InvalidContribution,
    SessionContext,
    SignersContext,
    nonce_agg,
    nonce_gen,
    partial_sig_agg,
    partial_sig_verify,
    sign,
)
from mpc.curves import SECP256K1
from mpc.errors import InvalidParameters
from mpc.signing import Tweak
from tests.shared_files import cases, load, require

# What the reference says of a bad argument, and which of ours is named.
FIELDS = {
    "The signer's id must be present in the participant identifier list.": "my_id",
    "The participant identifier list contains duplicate elements.": "ids",
    "The signer's pubshare must be included in the list of pubshares.": "secshare",
    "Invalid pubshare at index 0.": "pubshares",
    "Invalid pubshare at index 1.": "pubshares",
    "The participant identifier at index 0 is out of range.": "ids",
    "The provided key material is incorrect.": "thresh_pk",
    "first secnonce value is out of range.": "secnonce",
    "second secnonce value is out of range.": "secnonce",
    "The number of signers must be between t and n.": "ids",
    "The signer's secret share value is out of range.": "secshare",
    "The tweak value is out of range.": "tweaks",
    "The result of tweaking cannot be infinity.": "tweaks",
    "The tweak must be a 32-byte array.": "tweaks",
}
# A tweak carries its mode, so that their numbers cannot differ.
INEXPRESSIBLE = "The tweaks and is_xonly arrays must have the same length."


def group_cases(name: str, kind: str) -> list[Any]:
    def extract(document: dict[str, Any]) -> list[Any]:
        return [
            pytest.param(group, case, id=f"{group['tg_id']}-{case['tc_id']}")
            for group in document["test_groups"]
            for case in group[kind]
            if case.get("error", {}).get("message") != INEXPRESSIBLE
        ]

    return cases(f"vectors/bip445/{name}_vectors.json", extract, arguments=2)


def select_by_indices(group: dict[str, Any], case: dict[str, Any], what: str) -> tuple[bytes, ...]:
    return tuple(bytes.fromhex(group[f"{what}s"][at]) for at in case[f"{what}_indices"])


def signers_of(group: dict[str, Any], case: dict[str, Any]) -> SignersContext:
    thresh_pk, pubshares = bytes.fromhex(group["thresh_pk"]), select_by_indices(group, case, "pubshare")
    return SignersContext(group["n"], group["t"], tuple(case["ids"]), pubshares, thresh_pk)


def tweaks_of(group: dict[str, Any], case: dict[str, Any]) -> tuple[Tweak, ...]:
    if "tweaks" not in group:
        return ()
    return tuple(
        Tweak(tweak, mode)
        for tweak, mode in zip(select_by_indices(group, case, "tweak"), case["is_xonly"], strict=True)
    )


def signature_of(group: dict[str, Any], case: dict[str, Any]) -> bytes:
    session_ctx = SessionContext(
        signers_of(group, case),
        bytes.fromhex(case["aggnonce"]),
        tweaks_of(group, case),
        bytes.fromhex(case["msg"]),
    )
    secnonce = bytearray.fromhex(group["secnonces"][case["secnonce_index"]])
    secshare = bytes.fromhex(group["secshares"][case["secshare_index"]])
    try:
        return sign(secnonce, secshare, case["my_id"], session_ctx)
    finally:
        assert secnonce == bytes(64)


@pytest.mark.parametrize(
    "case", cases("vectors/bip445/nonce_gen_vectors.json", lambda document: document["valid_tests"])
)
def test_nonce_generation_matches_the_bip445_vectors(case: dict[str, Any]) -> None:
    names = ("rand_", "secshare", "pubshare", "thresh_pk", "msg", "extra_in")
    given = {name: bytes.fromhex(case[name]) for name in names if case[name] is not None}
    assert list(nonce_gen(**given)) == [bytes.fromhex(each) for each in case["expected"]]


def test_nonce_aggregation_matches_the_bip445_vectors() -> None:
    document = load("vectors/bip445/nonce_agg_vectors.json")
    for case in document["valid_tests"]:
        assert nonce_agg(select_by_indices(document, case, "pubnonce")).hex().upper() == case["expected"]
    for case in document["error_tests"]:
        with pytest.raises(InvalidContribution) as caught:
            nonce_agg(select_by_indices(document, case, "pubnonce"))
        assert (caught.value.signer, caught.value.field) == (case["error"]["signer_index"], "pubnonce")


@pytest.mark.parametrize(
    ("group", "case"), group_cases("sign_verify", "valid_tests") + group_cases("tweak", "valid_tests")
)
def test_partial_signatures_match_the_bip445_vectors_and_verify(
    group: dict[str, Any], case: dict[str, Any]
) -> None:
    psig = signature_of(group, case)
    assert psig.hex().upper() == case["expected"]
    pubnonces = select_by_indices(group, case, "pubnonce")
    message, tweaks = bytes.fromhex(case["msg"]), tweaks_of(group, case)
    place = case["ids"].index(case["my_id"])
    assert partial_sig_verify(psig, pubnonces, signers_of(group, case), tweaks, message, place)


@pytest.mark.parametrize(
    ("group", "case"), group_cases("sign_verify", "sign_error_tests") + group_cases("tweak", "error_tests")
)
def test_signing_raises_the_expected_error_for_each_error_vector(
    group: dict[str, Any], case: dict[str, Any]
) -> None:
    check_error(case["error"], lambda: signature_of(group, case))


@pytest.mark.parametrize(("group", "case"), group_cases("sign_verify", "verify_fail_tests"))
def test_invalid_partial_signatures_do_not_verify(group: dict[str, Any], case: dict[str, Any]) -> None:
    assert verifies(group, case) is False


@pytest.mark.parametrize(("group", "case"), group_cases("sign_verify", "verify_error_tests"))
def test_verification_raises_the_expected_error_for_each_error_vector(
    group: dict[str, Any], case: dict[str, Any]
) -> None:
    check_error(case["error"], lambda: verifies(group, case))


def verifies(group: dict[str, Any], case: dict[str, Any]) -> bool:
    return partial_sig_verify(
        bytes.fromhex(case["psig"]),
        select_by_indices(group, case, "pubnonce"),
        signers_of(group, case),
        (),
        bytes.fromhex(case["msg"]),
        case["signer_index"],
    )


def check_error(error: dict[str, Any], call: Callable[[], object]) -> None:
    if error["type"] == "ValueError":
        with pytest.raises(InvalidParameters) as wrong:
            call()
        assert wrong.value.field == FIELDS[error["message"]]
    else:
        with pytest.raises(InvalidContribution) as blamed:
            call()
        assert (blamed.value.signer, blamed.value.field) == (error["signer_index"], error["contrib"])


def test_a_signature_takes_one_partial_signature_of_each_signer() -> None:
    secshares = [SECP256K1.encode_int(5 + 7 * number) for number in (1, 2)]
    pubshares = tuple(SECP256K1.base_multiply(each).encoded for each in secshares)
    thresh_pk, message = SECP256K1.base_multiply(SECP256K1.encode_int(5)).encoded, b"pay 1"
    nonces = [nonce_gen(bytes([number]) * 32) for number in (1, 2)]
    signers_ctx = SignersContext(2, 2, (0, 1), pubshares, thresh_pk)
    session_ctx = SessionContext(signers_ctx, nonce_agg([public for _, public in nonces]), (), message)
    psigs = [sign(nonces[at][0], secshares[at], at, session_ctx) for at in (0, 1)]
    signature = partial_sig_agg(psigs, session_ctx)
    assert PublicKeyXOnly(thresh_pk[1:]).verify(signature, message)
    for wrong in (psigs[:1], [*psigs, psigs[0]], []):
        with pytest.raises(InvalidParameters) as caught:
            partial_sig_agg(wrong, session_ctx)
        assert caught.value.field == "psigs"


def test_the_verifier_that_releases_signatures_follows_bip340() -> None:
    path = require("vectors/bip340/test-vectors.csv")
    for case in csv.DictReader(path.read_text().splitlines()):
        public_key, message, signature = (
            bytes.fromhex(case[name]) for name in ("public key", "message", "signature")
        )
        try:
            accepted = PublicKeyXOnly(public_key).verify(signature, message)
        except ValueError:
            accepted = False
        assert accepted == (case["verification result"] == "TRUE"), case["comment"]
