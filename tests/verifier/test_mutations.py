"""Tests of the stand-alone verifier: it accepts every real request and detects every single change to one
(R3).
"""

import base64
import json
from typing import Any

import pytest

from tests.verifier.documents import check, copy_of_document, fault_of, notes_of
from tests.verifier.sample_vault import NAMES, Document, imported_vault, node_id, vault
from tests.wire.builders import NOW, approval
from tests.wire.json_leaves import leaves, with_leaf
from verifier.quorate_verify import verify
from wire.codec.canonical_json import canonical_bytes
from wire.intents.intent import REQUEST_TYPES, intent_digest

Path = tuple[str | int, ...]


def own_anchor() -> Any:
    return vault().anchor().to_json()


def every_leaf(field: str) -> list[tuple[str, Path]]:
    """(request, path) of each scalar in a field that holds a canonical text, or JSON itself."""
    found = []
    for type in REQUEST_TYPES:
        value = copy_of_document(type)[field]
        if value:
            parsed = json.loads(value) if isinstance(value, str) else value
            found += [(type, path) for path in leaves(parsed)]
    return found


def test_r3_every_real_request_is_accepted() -> None:
    names = {*vault().documents, *imported_vault().documents}
    assert names >= set(REQUEST_TYPES)
    for name in names:
        assert notes_of(copy_of_document(name)) == [], name


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_a_changed_field_of_the_intent_fails_verification(type: str) -> None:
    for path in leaves(copy_of_document(type)["intent"]):
        document = copy_of_document(type)
        shown = with_leaf(document["intent"], path)
        assert fault_of(document | {"intent": shown}).what == "intent", path
        # Whoever changes the canonical text too must change the digest, and with it what was approved.
        text = canonical_bytes(shown)
        forged = document | {"intent": shown, "canonical": text.decode()}
        assert check(forged)[1], path
        digest = intent_digest(text).hex()
        for decision in forged["approvals"]:
            decision["digest"] = digest
        assert check(forged | {"digest": digest})[1], path


@pytest.mark.parametrize("field", ["manifest", "source_manifest", "policy", "new_policy"])
def test_every_changed_field_of_rosters_and_policies_fails_verification(field: str) -> None:
    leaf = every_leaf(field)
    assert leaf
    for type, path in leaf:
        document = copy_of_document(type)
        text = canonical_bytes(with_leaf(json.loads(document[field]), path)).decode()
        assert fault_of(document | {field: text}).what.startswith(field), (type, path)


@pytest.mark.parametrize("field", ["canonical", "manifest", "source_manifest", "policy"])
def test_r8_a_text_that_is_not_canonical_fails_verification(field: str) -> None:
    document = copy_of_document("Recovery")
    loose = json.dumps(json.loads(document[field]))
    fault = fault_of(document | {field: loose})
    assert (fault.what, fault.message[:19]) == (field, "is not in canonical")


def test_r16_an_erase_needs_its_whole_proof() -> None:
    document = copy_of_document("Erase")
    proof = base64.b64decode(document.pop("proof"))
    assert fault_of(document).what == "proof"
    flipped = (proof[:at] + bytes([proof[at] ^ 1]) + proof[at + 1 :] for at in (5, 40, 70, 100))
    for forged in (b"", proof[:65], proof + b"\0", *flipped):
        assert fault_of(document | {"proof": base64.b64encode(forged).decode()}).what == "proof"


def test_a_missing_document_field_is_reported_by_name() -> None:
    for name in copy_of_document("Recovery"):
        document = copy_of_document("Recovery")
        del document[name]
        assert fault_of(document).what == name


def test_a_document_that_the_request_type_does_not_use_fails_verification() -> None:
    roster, rules = copy_of_document("KeyGen")["manifest"], copy_of_document("KeyGen")["policy"]
    assert fault_of(copy_of_document("KeyGen") | {"source_manifest": roster}).what == "source_manifest"
    assert fault_of(copy_of_document("Refresh") | {"new_policy": rules}).what == "new_policy"
    own = copy_of_document("Reshare")["certificate"]
    assert fault_of(copy_of_document("PolicyChange") | {"certificate": own}).what == "certificate"


def test_every_changed_field_of_an_approval_fails_verification() -> None:
    for type, path in every_leaf("approvals"):
        document = copy_of_document(type)
        fault = fault_of(document | {"approvals": with_leaf(document["approvals"], path)})
        assert fault.what.startswith(f"approvals[{path[0]}]"), (type, path)


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_every_missing_approval_fails_verification(type: str) -> None:
    document = copy_of_document(type)
    for position in range(len(document["approvals"])):
        fewer = [each for i, each in enumerate(document["approvals"]) if i != position]
        # A dealer of a Reshare can be missing where the votes are won without it.
        what = fault_of(document | {"approvals": fewer}).what
        assert what in ("source vote", "target vote", "certificate.dealers")


@pytest.mark.parametrize("value", [None, 1, {}, "approve", [1], [None], [[]]], ids=repr)
def test_a_malformed_approvals_list_fails_verification(value: Any) -> None:
    assert fault_of(copy_of_document("KeyGen") | {"approvals": value}).what.startswith("approvals")


def test_an_approval_does_not_count_twice() -> None:
    document = copy_of_document("KeyGenFromKeyGroup")
    document["approvals"][1] = document["approvals"][0]
    assert fault_of(document).message == "has voted twice"


@pytest.mark.parametrize("decision", ["reject", "withdraw"])
def test_a_holder_that_rejected_or_withdrew_does_not_count_as_an_approver(decision: str) -> None:
    document = copy_of_document("KeyGenFromKeyGroup")
    name = NAMES[document["approvals"][0]["node_id"]]
    signed = approval(name, bytes.fromhex(document["digest"]), decision)
    document["approvals"][0] = signed.to_json()
    assert fault_of(document).what == ("approvals" if decision == "reject" else "source vote")


def test_an_approval_with_a_wrong_signer_digest_or_time_fails_verification() -> None:
    document = copy_of_document("KeyGenFromKeyGroup")
    digest = bytes.fromhex(document["digest"])
    for signed, part in (
        (approval("heidi", digest), "node_id"),
        (approval("alice", bytes(32)), "digest"),
        (approval("alice", digest, time=NOW - 1), "time"),
    ):
        corrupted = document | {"approvals": [signed.to_json(), *document["approvals"][1:]]}
        assert fault_of(corrupted).what == f"approvals[0].{part}"


def test_a_malleated_signature_fails_verification() -> None:
    order = 2**252 + 27742317777372353535851937790883648493
    document = copy_of_document("KeyGen")
    signature = bytes.fromhex(document["approvals"][0]["signature"])
    s = int.from_bytes(signature[32:], "little") + order
    document["approvals"][0]["signature"] = (signature[:32] + s.to_bytes(32, "little")).hex()
    assert fault_of(document).what == "approvals[0].signature"


def corrupted_certificates(text: str) -> list[str]:
    """One changed byte each, all over the certificate: prime steps meet every field, at changing places."""
    data = base64.b64decode(text)
    found = []
    for at in range(0, len(data), 13):
        corrupted = data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
        found.append(base64.b64encode(corrupted).decode())
    return found


def test_r25_one_changed_byte_of_the_final_certificate_fails_verification() -> None:
    document = copy_of_document("KeyGenFromKeyGroup")
    for text in corrupted_certificates(document["certificate"]):
        fault_of(document | {"certificate": text})


def test_r6_one_changed_byte_of_an_ancestor_certificate_fails_verification() -> None:
    document = copy_of_document("KeyGenFromKeyGroup")
    (key_gen,) = document["certificates"]
    for text in corrupted_certificates(key_gen):
        fault_of(document | {"certificates": [text]})


@pytest.mark.parametrize("cut", [1, 64, 700])
def test_a_truncated_or_extended_certificate_fails_verification(cut: int) -> None:
    document = copy_of_document("KeyGen")
    data = base64.b64decode(document["certificate"])
    for corrupted in (data[:-cut], data + bytes(cut)):
        text = base64.b64encode(corrupted).decode()
        assert fault_of(document | {"certificate": text}).what == "certificate"


@pytest.mark.parametrize("text", ["", None, 1, "%%%", "AA", ["x"]], ids=repr)
def test_a_malformed_certificate_fails_verification(text: Any) -> None:
    fault_of(copy_of_document("KeyGen") | {"certificate": text})
    fault_of(copy_of_document("Refresh") | {"certificates": [text]})


@pytest.mark.parametrize("value", [None, 1, {}, "x"], ids=repr)
def test_a_certificates_field_that_is_not_a_list_fails_verification(value: Any) -> None:
    assert fault_of(copy_of_document("Refresh") | {"certificates": value}).what == "certificates"


def test_r6_a_missing_ancestor_certificate_fails_verification() -> None:
    for name, document in vault().documents.items():
        assert bool(document["certificates"]) == (name != "KeyGen")
        for position in range(len(document["certificates"])):
            fewer = [text for i, text in enumerate(document["certificates"]) if i != position]
            assert check(document | {"certificates": fewer})[1], (name, position)


def test_r3_a_changed_anchor_field_other_than_main_since_gives_a_fault_or_a_note() -> None:
    request, own = copy_of_document("KeyGenFromKeyGroup"), own_anchor()
    for path in leaves(own):
        anchor = with_leaf(own, path)
        if path[0] == "policy_hash":
            assert "a different policy" in notes_of(request, anchor)[0]
        elif path[0] == "main_group_id":
            assert "a different Main group" in notes_of(request, anchor)[0]
        elif path[0] == "main_since":
            # It only orders the changes of Main that a node is shown.
            assert notes_of(request, anchor) == notes_of(request, own)
        else:
            assert check(copy_of_document("KeyGen"), anchor)[1], path
            assert check(request, anchor)[1], path


def test_r16_a_role_change_verifies_against_an_anchor_with_the_new_main_group() -> None:
    change = copy_of_document("RoleChange")
    promoted = own_anchor() | {"main_group_id": change["intent"]["target"]["group_id"]}
    assert notes_of(change, promoted) == []


def test_a_malformed_anchor_fails_verification() -> None:
    own = own_anchor()
    for change in ({"extra": 1}, {"root_keys": own["root_keys"][:1]}, {"v": True}):
        assert fault_of(copy_of_document("KeyGen"), own | change).what.startswith("anchor"), change


def test_r6_an_anchor_that_names_a_later_certificate_than_the_keygens_is_refused() -> None:
    """Only the KeyGen is: a later set's hash in its place would leave what came before unproved."""
    signing = vault().groups[json.loads(copy_of_document("KeyGenFromKeyGroup")["manifest"])["group_id"]]
    anchor = own_anchor() | {"certificate_hash": signing.certificate.hash().hex()}
    assert "not the certificate that the trust anchor names" in str(
        fault_of(copy_of_document("KeyGenFromKeyGroup"), anchor)
    )


def test_verification_fails_without_an_anchor() -> None:
    for type, is_open in (("KeyGen", False), ("Refresh", False), ("Refresh", True)):
        _, fault = verify(json.dumps(copy_of_document(type)), None, is_open=is_open)
        assert fault is not None
        assert fault.what == "anchor"


def test_an_open_request_may_miss_approvals_and_certificate_and_nothing_else() -> None:
    for type, anchor in (("KeyGen", None), ("Recovery", canonical_bytes(own_anchor()).decode())):
        document = copy_of_document(type) | {"certificate": ""}
        document["approvals"] = document["approvals"][:1]
        report, fault = verify(json.dumps(document), anchor, is_open=True)
        assert fault is None, fault
        assert [note for note in report.notes if note.startswith("OPEN")]
        assert ("OPEN: the request has not created a share set" in report.notes) == (anchor is not None)
        assert not [thing for thing, _ in report.passed if thing.endswith("vote") or thing == "share set"]
        document["approvals"][0]["signature"] = "00" * 64
        _, fault = verify(json.dumps(document), anchor, is_open=True)
        assert fault is not None


@pytest.mark.parametrize(
    "text",
    [
        "",
        "1",
        "[]",
        "{",
        '{"intent":1,"intent":1}',
        '{"intent":1.5}',
        '{"intent":NaN}',
        "[" * 100_000,
        '{"canonical":"\\ud800"}',
    ],
    ids=range(9),
)
def test_r8_malformed_request_text_gives_a_fault_instead_of_a_crash(text: str) -> None:
    _, fault = verify(text, canonical_bytes(own_anchor()).decode())
    assert fault is not None


@pytest.mark.parametrize(
    "changes",
    [{"intent": "\ud800", "canonical": '"\ud800"'}, {"canonical": "[" * 900 + "]" * 900}],
    ids=["surrogate", "nested"],
)
def test_r8_a_lone_surrogate_or_deep_nesting_in_a_request_gives_a_fault(changes: Document) -> None:
    assert check(copy_of_document("KeyGen") | changes)[1]


def test_the_fault_for_a_bad_approval_names_its_holder() -> None:
    document = copy_of_document("KeyGen")
    document["approvals"][2]["time"] += 1
    assert node_id("carol") in str(fault_of(document))
