"""Tests of forgeries with valid signatures: the verifier detects them even when all participants collude.

Changing one byte breaks a signature, so here all keys of a set sign the invalid content (R3, R6, R25).
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from mpc.certificate import CurveResult, Statement
from mpc.session import SessionContext
from tests.verifier.documents import (
    SIGNING,
    another_vault,
    check,
    copy_of_document,
    fault_of,
    group_of,
    signed_by_all,
)
from tests.verifier.sample_vault import Document, approvals, b64, node_id, vault
from tests.wire.builders import approval, card, intent, manifest, policy, reference
from wire.holders.manifest import Manifest
from wire.intents.intent import Intent


def forged_request(statement: Statement) -> Document:
    """The signing group's request with that result."""
    return copy_of_document(SIGNING) | {"certificate": b64(signed_by_all(statement))}


def original() -> Statement:
    return group_of(SIGNING).certificate.statement


def with_curve(change: Callable[[CurveResult], CurveResult]) -> Statement:
    first, second = original().curves
    return replace(original(), curves=(change(first), second))


def test_the_forging_helper_reproduces_an_unchanged_document() -> None:
    """What follows fails for its reason alone: the unchanged statement passes."""
    document = forged_request(original())
    assert document == copy_of_document(SIGNING)


def test_a_valid_sharing_of_another_root_key_fails_verification() -> None:
    other = another_vault().groups[group_of(SIGNING).roster.group_id].certificate.statement
    fault = fault_of(forged_request(replace(original(), curves=other.curves)))
    assert (fault.what, fault.message) == (
        "certificate.secp256k1.root_key",
        "does not match the previous share set",
    )


def test_another_chain_code_fails_verification() -> None:
    fault = fault_of(forged_request(with_curve(lambda result: replace(result, chain_code=bytes(32)))))
    assert fault.what == "certificate.secp256k1.chain_code"


def test_r25_public_shares_that_do_not_match_the_root_key_fail_verification() -> None:
    swapped = with_curve(lambda result: replace(result, public_shares=result.public_shares[::-1]))
    same = with_curve(lambda result: replace(result, public_shares=(result.root_key,) * 2))
    for statement in (swapped, same):
        assert "not a valid sharing of the root key" in fault_of(forged_request(statement)).message


@pytest.mark.parametrize("encoding", ["05" + "11" * 32, "02" + "ff" * 32])
def test_a_public_share_that_is_not_a_curve_point_fails_verification(encoding: str) -> None:
    shares = (bytes.fromhex(encoding), original().curves[0].public_shares[1])
    fault = fault_of(forged_request(with_curve(lambda result: replace(result, public_shares=shares))))
    assert fault.what == "certificate.secp256k1.public_shares[0]"


@pytest.mark.parametrize(
    ("change", "what"),
    [
        ({"digest": bytes(32)}, "certificate.digest"),
        ({"domain": "wallet"}, "certificate.domain"),
        ({"role": "main"}, "certificate.role"),
        ({"epoch": 2}, "certificate.epoch"),
        ({"manifest_hash": bytes(32)}, "certificate.manifest_hash"),
        ({"attempt": 6}, "certificate.attempt"),
        ({"previous_certificate_hash": bytes(32)}, "certificate"),
        ({"curves": ("secp256k1",)}, "certificate.curves"),
    ],
    ids=str,
)
def test_r25_a_result_of_another_request_fails_verification(change: dict[str, Any], what: str) -> None:
    context = replace(original().context, **change)
    curves = tuple(result for result in original().curves if result.curve in context.curves)
    assert fault_of(forged_request(replace(original(), context=context, curves=curves))).what == what


def false_dealers() -> list[SessionContext]:
    context = original().context
    first, second = context.dealers  # alice and bob, with shares 1 and 2
    by_dave = (first, replace(second, index=1))
    return [
        replace(context, dealers=(replace(first, source_index=2), replace(second, source_index=3))),
        replace(context, dealers=(first, replace(second, source_index=4))),
        replace(context, dealers=by_dave, participants=context.participants[:3], pure_dealers=1),
    ]


@pytest.mark.parametrize("case", range(3), ids=["shares of others", "no share", "a receiver for bob"])
def test_dealers_that_are_not_holders_of_the_source_set_fail_verification(case: int) -> None:
    statement = replace(original(), context=false_dealers()[case])
    assert fault_of(forged_request(statement)).what == "certificate.dealers"


def test_r21_too_few_dealers_fail_verification() -> None:
    context = original().context
    fewer = replace(
        context, dealers=context.dealers[:1], participants=context.participants[:3], pure_dealers=1
    )
    fault = fault_of(forged_request(replace(original(), context=fewer)))
    assert (fault.what, fault.message) == (
        "certificate.dealers",
        "must be 2 holders of the previous share set",
    )


@pytest.mark.parametrize("withdraws", [False, True])
def test_r21_a_dealer_that_did_not_approve_fails_verification(withdraws: bool) -> None:
    document = copy_of_document(SIGNING)
    wanted = Intent.parse(document["canonical"].encode())
    target = Manifest.parse(document["manifest"].encode())
    document["approvals"] = approvals(wanted, target, policy(), ["alice", "carol"])
    if withdraws:
        document["approvals"].append(approval("bob", wanted.digest(), "withdraw").to_json())
    fault = fault_of(document)
    assert fault.what == "certificate.dealers"
    assert node_id("bob") in fault.message


def test_r6_a_whole_other_vault_with_the_same_names_fails_verification() -> None:
    """The coordinator shows a key of its own with everything in order: only the anchor tells."""
    for document in another_vault().documents.values():
        fault_of(document)
    ours = vault().anchor().to_json()
    mixed = ours | {"root_keys": another_vault().anchor().to_json()["root_keys"]}
    for document in another_vault().documents.values():
        assert "not the certificate that the trust anchor names" in str(fault_of(document, mixed))


def test_a_document_with_a_thousand_certificates_verifies() -> None:
    document = copy_of_document(SIGNING)
    document["certificates"] *= 1000
    assert check(document)[1] is None


def test_r6_a_set_that_descends_from_another_key_gen_fails_verification() -> None:
    document = copy_of_document(SIGNING)
    document["certificates"] += another_vault().documents[SIGNING]["certificates"]
    assert "not the certificate that the trust anchor names" in str(fault_of(document))


def test_r8_a_source_that_the_certificates_do_not_describe_fails_verification() -> None:
    """The roster shown as source is well signed, but no certificate is of it."""
    document = copy_of_document(SIGNING)
    roster = manifest("alice", "bob", "ivan")
    wanted = Intent.parse(document["canonical"].encode())
    assert wanted.source is not None
    wanted = replace(
        wanted, source=reference(roster, wanted.source.certificate_hash), eligible=roster.node_ids
    )
    document |= {
        "intent": wanted.to_json(),
        "canonical": wanted.encode().decode(),
        "digest": wanted.digest().hex(),
        "source_manifest": roster.encode().decode(),
        "approvals": approvals(
            wanted, Manifest.parse(document["manifest"].encode()), policy(), ["alice", "ivan"]
        ),
    }
    assert fault_of(document).what == "certificates[0].manifest_hash"


def test_r1_a_roster_that_gives_the_service_a_threshold_fails_verification() -> None:
    """Nobody's signature is missing: every card, approval and hash is real."""
    document = copy_of_document("KeyGen")
    cards = (card("alice"), card("bob", kind="service"), card("carol", kind="service"))
    roster = replace(manifest("alice", "bob", "carol"), holders=cards)
    wanted = intent("KeyGen", target=reference(roster))
    document |= {
        "intent": wanted.to_json(),
        "canonical": wanted.encode().decode(),
        "digest": wanted.digest().hex(),
        "manifest": roster.encode().decode(),
        "approvals": approvals(wanted, roster, policy(), []),
    }
    assert fault_of(document).what == "target roster"
