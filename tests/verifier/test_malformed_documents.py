"""Tests of malformed documents and certificates that nevertheless carry everybody's signatures (R8)."""

import base64
import copy
import json
from dataclasses import replace
from typing import Any

import pytest

from mpc.certificate import Certificate, Statement
from mpc.encoding import tagged_hash
from mpc.session import Dealer, Participant, SessionContext
from tests.verifier.documents import copy_of_document, fault_of, group_of, signed_by_all
from tests.verifier.sample_vault import Document, approvals, b64, node_id, vault
from tests.wire.builders import BATCH, DAY, approval, card, intent, manifest, policy, reference
from verifier.quorate_verify import (
    Fault,
    check_context,
    check_intent,
    check_result,
    check_sets_before,
    conditions_shape,
    parse_certificate,
    verify,
)
from verifier.quorate_verify import Participant as Member
from wire.codec.canonical_json import canonical_bytes
from wire.holders.manifest import Manifest
from wire.intents.intent import CURVES, Intent, intent_digest
from wire.intents.sign_batch import SignBatch
from wire.policy.vault_policy import VaultPolicy

SIGNING, RECOVERY = "KeyGenFromKeyGroup", "KeyGenFromKeyGroup (recovery)"


def invalid_context(context: SessionContext, **changes: Any) -> SessionContext:
    """A context that SessionContext itself would refuse."""
    made = copy.copy(context)
    for name, value in changes.items():
        object.__setattr__(made, name, value)
    return made


def with_context(request: str, **changes: Any) -> Document:
    statement = group_of(request).certificate.statement
    context = invalid_context(statement.context, **changes)
    results = [statement.result(name) for name in context.curves]
    curves = tuple(replace(each, public_shares=each.public_shares[: context.receivers]) for each in results)
    forged: Statement = replace(statement, context=context, curves=curves)
    return copy_of_document(request) | {"certificate": b64(signed_by_all(forged))}


def participant(index: int, name: str) -> Participant:
    return Participant(index, card(name).node_id, card(name).signing_key)


FIRST, SECOND = Dealer(3, 1), Dealer(4, 2)
MEMBERS = tuple(participant(index, name) for index, name in enumerate(("dave", "erin", "alice", "bob"), 1))
MALLORY = participant(1, "mallory")


def test_the_sample_ceremony_has_the_expected_dealers_and_participants() -> None:
    context = group_of(SIGNING).certificate.statement.context
    assert (context.dealers, context.participants) == ((FIRST, SECOND), MEMBERS)


@pytest.mark.parametrize(
    ("changes", "part"),
    [
        ({"protocol": "reshare/2"}, "protocol"),
        ({"protocol": "keygen/1"}, "previous"),
        ({"previous_certificate_hash": b""}, "previous"),
        ({"threshold": 1}, "threshold"),
        ({"threshold": 3}, "threshold"),
        ({"curves": ("ed25519", "secp256k1")}, "curves"),
        ({"dealers": ()}, "dealers"),
        ({"dealers": (SECOND, FIRST)}, "dealers"),
        ({"dealers": (FIRST, Dealer(SECOND.index, FIRST.source_index))}, "dealers"),
        ({"dealers": (FIRST, Dealer(FIRST.index, SECOND.source_index))}, "dealers"),
        ({"dealers": (FIRST, Dealer(9, SECOND.source_index))}, "dealers"),
        ({"participants": (MALLORY, *MEMBERS[1:])}, "participants"),
        ({"participants": (*MEMBERS[:3], MEMBERS[2])}, "participants"),
    ],
    ids=str,
)
def test_r25_an_impossible_ceremony_fails_verification(changes: dict[str, Any], part: str) -> None:
    assert fault_of(with_context(SIGNING, **changes)).what == f"certificate.{part}"


PEOPLE = [Member(name, name.encode()) for name in "abcd"]
CEREMONIES: dict[str, dict[str, Any]] = {
    "reshare/1": {"previous": bytes(32), "dealers": [(3, 1), (4, 2)], "holders": 2},
    "keygen/1": {"previous": b"", "dealers": [], "holders": 4},
    "import/1": {"previous": b"", "dealers": [(4, 0)], "holders": 4},
}


@pytest.mark.parametrize(
    ("protocol", "changes", "part"),
    [
        *((protocol, {"attempt": 5}, "") for protocol in CEREMONIES),
        *((protocol, {"curves": ["ed25519"]}, "") for protocol in CEREMONIES),
        *((protocol, {"attempt": attempt}, "attempt") for protocol in CEREMONIES for attempt in (0, 6)),
        *((protocol, {"previous": bytes(31)}, "previous") for protocol in CEREMONIES),
        *((protocol, {"curves": curves}, "curves") for protocol in CEREMONIES for curves in ([], ["P-256"])),
        ("reshare/1", {"threshold": 1}, "threshold"),
        ("reshare/1", {"threshold": 3}, "threshold"),
        ("reshare/1", {"members": [*PEOPLE[:3], Member("a", b"d")]}, "participants"),
        ("reshare/1", {"members": [*PEOPLE[:3], Member("d", b"a")]}, "participants"),
        ("reshare/1", {"dealers": [(3, 0), (4, 2)]}, "dealers"),
        ("reshare/1", {"dealers": [(0, 1), (3, 2), (4, 3)]}, "dealers"),
        ("reshare/1", {"dealers": [(3, 1), (4, 2), (5, 3)]}, "dealers"),
        ("reshare/1", {"dealers": [(1, 1), (4, 2)]}, "pure_dealers"),
        ("keygen/1", {"dealers": [(4, 1)]}, "dealers"),
        ("import/1", {"dealers": []}, "dealers"),
        ("import/1", {"dealers": [(4, 1)]}, "dealers"),
        ("import/1", {"dealers": [(3, 0), (4, 1)]}, "dealers"),
    ],
    ids=str,
)
def test_r25_valid_ceremony_contexts_are_accepted_and_invalid_ones_name_their_field(
    protocol: str, changes: dict[str, Any], part: str
) -> None:
    given = (
        {"attempt": 1, "threshold": 2, "members": PEOPLE, "curves": CURVES} | CEREMONIES[protocol] | changes
    )
    fields = {"protocol": protocol} | {name: given.pop(name) for name in ("attempt", "previous", "threshold")}
    if not part:
        check_context("it", fields, **given)
        return
    with pytest.raises(Fault) as caught:
        check_context("it", fields, **given)
    assert caught.value.what == f"it.{part}"


def test_r25_a_certificate_with_trailing_bytes_or_out_of_range_values_is_refused() -> None:
    def cut(data: bytes) -> tuple[bytes, bytes]:
        size = int.from_bytes(data[1:5], "big")
        return data[5 : 5 + size], data[5 + size :]

    def joined(first: bytes, rest: bytes) -> bytes:
        return b"\1" + len(first).to_bytes(4, "big") + first + rest

    statement, signatures = cut(base64.b64decode(copy_of_document(SIGNING)["certificate"]))
    context, results = cut(statement)

    def part(context: bytes, more: bytes = b"") -> str:
        data = joined(joined(context, results) + more, signatures)
        try:
            parse_certificate(base64.b64encode(data).decode(), "it")
        except Fault as fault:
            return fault.what
        return ""

    assert (part(context), part(context + b"\0"), part(context, b"\0")) == ("", "it.context", "it.statement")
    # Its last byte says whether signers of ECDSA were prepared in pairs.
    assert [part(context[:-1] + bytes([number])) for number in range(3)] == ["", "", "it.pair_setup"]
    before = context.index(b"quo") - 6  # the number of participants
    for number in (0, 1, 100, 101):
        other = context[:before] + number.to_bytes(2, "big") + context[before + 2 :]
        assert (part(other) == "it.participants") == (number in (0, 101)), number


@pytest.mark.parametrize("name", ["KeyGen", "Import", SIGNING])
def test_r25_a_share_set_that_differs_from_the_approved_request_is_refused(name: str) -> None:
    document = copy_of_document(name)
    asked, digest = document["intent"], bytes.fromhex(document["digest"])
    source = json.loads(document["source_manifest"]) if document["source_manifest"] else None
    made = parse_certificate(document["certificate"], "it")
    approved = {each["node_id"] for each in document["approvals"]}
    check_result(made, asked, digest, source, approved)
    others: list[tuple[str, Any]] = [
        ("digest", replace(made, digest=bytes(32))),
        ("domain", replace(made, domain="wallet")),
        ("protocol", replace(made, protocol="reshare/2")),
        ("curves", replace(made, keys={"ed25519": made.keys["ed25519"]})),
        ("participants", replace(made, holders=made.holders - 1)),
    ]
    if name == "Import":
        others += [("dealers", replace(made, dealers=dealers)) for dealers in ({}, {2: 0})]
    if source:
        others.append(("previous", replace(made, previous=bytes(32))))
    for part, other in others:
        with pytest.raises(Fault) as caught:
            check_result(other, asked, digest, source, approved)
        assert caught.value.what == f"it.{part}"
    if source:
        for fewer in (
            (asked | {"eligible": asked["eligible"][1:]}, approved),
            (asked, approved - {node_id("bob")}),
        ):
            with pytest.raises(Fault, match="was not eligible or did not approve"):
                check_result(made, fewer[0], digest, source, fewer[1])


def test_r16_a_role_change_roster_that_differs_from_its_certificate_is_refused() -> None:
    document = copy_of_document("RoleChange")
    target, source = (json.loads(document[name]) for name in ("manifest", "source_manifest"))
    by_hash = {
        each.hash: each for each in (parse_certificate(text, "it") for text in document["certificates"])
    }
    check_sets_before(document["intent"], target, source, by_hash)
    for others in ((target | {"threshold": 5}, source), (target, source | {"threshold": 5})):
        with pytest.raises(Fault, match="manifest_hash"):
            check_sets_before(document["intent"], *others, by_hash)


def test_r6_a_share_set_that_does_not_follow_from_its_predecessor_is_refused() -> None:
    made, before = (
        parse_certificate(copy_of_document(name)["certificate"], "it") for name in (SIGNING, "KeyGen")
    )
    made.check_follows(before)
    first, *others = made.members
    stranger = replace(made.members[-1], verify_key=bytes(32))
    key = made.keys["ed25519"]
    for part, changes in (
        ("domain", {"domain": "wallet"}),
        ("curves", {"keys": {"ed25519": key}}),
        ("dealers", {"dealers": {3: 1}}),
        ("dealers", {"dealers": {3: 1, 4: 4}}),
        ("dealers", {"dealers": {3: 0, 4: 2}}),
        ("dealers", {"members": (first, *others[:-1], stranger)}),
        ("ed25519.root_key", {"keys": made.keys | {"ed25519": replace(key, root_key=bytes(32))}}),
        ("ed25519.chain_code", {"keys": made.keys | {"ed25519": replace(key, chain_code=bytes(32))}}),
    ):
        with pytest.raises(Fault) as caught:
            replace(made, **changes).check_follows(before)
        assert caught.value.what == f"it.{part}"


def test_r25_a_participant_that_neither_deals_nor_receives_fails_verification() -> None:
    assert fault_of(with_context(RECOVERY, pure_dealers=3)).what == "certificate.pure_dealers"


def test_r21_pure_dealers_in_another_order_fail_verification() -> None:
    """A second way to write one ceremony would have another session id (R20)."""
    dave, erin, alice, bob = MEMBERS
    swapped = (dave, erin, replace(bob, index=3), replace(alice, index=4))
    dealers = (Dealer(4, 1), Dealer(3, 2))
    fault = fault_of(with_context(SIGNING, participants=swapped, dealers=dealers))
    assert (fault.what, fault.message) == (
        "certificate.participants",
        "are not exactly the holders and the dealers",
    )


def test_r8_a_set_dealt_by_another_group_than_the_intent_names_fails_verification() -> None:
    """The Recovery group has the key too, and its holders could have dealt this very set."""
    recovery = group_of(RECOVERY)
    others = [recovery.certificate.statement.context.participants[at] for at in (0, 2)]
    participants = (*MEMBERS[:2], *(replace(each, index=at) for at, each in enumerate(others, start=3)))
    document = with_context(
        SIGNING,
        previous_certificate_hash=recovery.certificate.hash(),
        participants=participants,
        dealers=(Dealer(3, 1), Dealer(4, 3)),
    )
    document["certificates"] = [b64(each) for each in recovery.path]
    assert fault_of(document).what == "certificate.previous"


def test_r6_an_approved_intent_that_expects_other_root_keys_fails_verification() -> None:
    document = copy_of_document(SIGNING)
    wanted = Intent.parse(document["canonical"].encode())
    first, second = wanted.expected
    wanted = replace(wanted, expected=(replace(first, chain_code=bytes(32)), second))
    document |= {
        "intent": wanted.to_json(),
        "canonical": wanted.encode().decode(),
        "digest": wanted.digest().hex(),
        "approvals": approvals(wanted, group_of(SIGNING).roster, policy(), ["alice", "bob"]),
    }
    assert fault_of(document).what == "intent.expected"


def test_r8_a_reshare_certificate_for_a_keygen_request_fails_verification() -> None:
    """Same people, same key, same digest: but a set that was dealt by others is not what was asked for."""
    first = Certificate.parse(base64.b64decode(copy_of_document("KeyGen")["certificate"])).statement
    changes: dict[str, Any] = {
        "protocol": "reshare/1",
        "previous_certificate_hash": first.certificate_hash(),
        "dealers": (Dealer(1, 1), Dealer(2, 2)),
    }
    forged = signed_by_all(replace(first, context=replace(first.context, **changes)))
    document = copy_of_document("KeyGen")
    document |= {"certificates": [document["certificate"]], "certificate": b64(forged)}
    assert fault_of(document).what == "certificate.protocol"


@pytest.mark.parametrize(
    ("change", "part"), [({"domain": "wallet"}, "domain"), ({"curves": ("secp256k1",)}, "curves")]
)
def test_r2_a_key_gen_of_another_kind_than_was_approved_fails_verification(
    change: dict[str, Any], part: str
) -> None:
    """Even where somebody has pinned its anchor."""
    first = Certificate.parse(base64.b64decode(copy_of_document("KeyGen")["certificate"])).statement
    context = replace(first.context, **change)
    forged = replace(first, context=context, curves=tuple(map(first.result, context.curves)))
    anchor = vault().anchor()
    keys = anchor.root_keys[: len(context.curves)]
    pinned = replace(anchor, certificate_hash=forged.certificate_hash(), root_keys=keys)
    fault = fault_of(
        copy_of_document("KeyGen") | {"certificate": b64(signed_by_all(forged))}, pinned.to_json()
    )
    assert fault.what == f"certificate.{part}"
    if len(keys) == 1:
        fault = fault_of(
            copy_of_document("KeyGen") | {"certificate": b64(signed_by_all(forged))},
            replace(pinned, root_keys=anchor.root_keys).to_json(),
        )
        assert fault.what == "anchor.root_keys"


def test_a_curve_that_this_program_does_not_know_fails_verification() -> None:
    data = base64.b64decode(copy_of_document(SIGNING)["certificate"]).replace(b"ed25519", b"ed25518")
    document = copy_of_document(SIGNING) | {"certificate": base64.b64encode(data).decode()}
    assert fault_of(document).what == "certificate.curves"


def test_a_certificate_in_noncanonical_base64_fails_verification() -> None:
    """The last letter before a pad has spare bits, which decoders overlook."""
    letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
    for document in map(copy_of_document, vault().documents):
        body = document["certificate"].rstrip("=")
        pad = document["certificate"][len(body) :]
        if pad:
            other = body[:-1] + letters[letters.index(body[-1]) + 1] + pad
            assert base64.b64decode(other, validate=True) == base64.b64decode(document["certificate"])
            assert fault_of(document | {"certificate": other}).what == "certificate"
            return
    raise AssertionError("no certificate ends in a pad")


def test_a_wrong_digest_alone_fails_verification() -> None:
    assert fault_of(copy_of_document("Refresh") | {"digest": "00" * 32}).what == "digest"


@pytest.mark.parametrize("field", ["canonical", "manifest", "source_manifest", "policy"])
@pytest.mark.parametrize("value", [None, 1, {}, [], True], ids=repr)
def test_a_document_field_that_is_not_a_string_fails_verification(field: str, value: Any) -> None:
    assert fault_of(copy_of_document("Refresh") | {field: value}).what == field


@pytest.mark.parametrize("creators", [[], "admin", None], ids=repr)
def test_a_policy_whose_creators_are_not_an_object_fails_verification(creators: Any) -> None:
    document = copy_of_document("KeyGen")
    rules = canonical_bytes(json.loads(document["policy"]) | {"creators": creators}).decode()
    assert fault_of(document | {"policy": rules}).what == "policy.creators"


def test_r7_a_validly_signed_roster_other_than_the_approved_one_fails_verification() -> None:
    """bob's own, later card: all of its signatures are good."""
    roster = replace(
        manifest("alice", "bob", "carol"), holders=(card("alice"), card("bob", version=2), card("carol"))
    )
    fault = fault_of(copy_of_document("KeyGen") | {"manifest": roster.encode().decode()})
    assert (fault.what, fault.message) == ("manifest", "does not match the hash in the intent")


def approved_document(roster: Manifest, rules: VaultPolicy, **changes: Any) -> Document:
    """A KeyGen's document whose every hash and approval is right for this roster and policy."""
    wanted: Intent = intent("KeyGen", target=reference(roster), policy_hash=rules.hash(), **changes)
    return copy_of_document("KeyGen") | {
        "intent": wanted.to_json(),
        "canonical": wanted.encode().decode(),
        "digest": wanted.digest().hex(),
        "manifest": roster.encode().decode(),
        "policy": rules.encode().decode(),
        "approvals": approvals(wanted, roster, rules, []),
    }


ROSTER = manifest("alice", "bob", "carol")


def test_r12_an_approved_request_that_the_policy_forbids_fails_verification() -> None:
    forbidden = policy(creators={"Refresh": ("admin",)})
    assert fault_of(approved_document(ROSTER, forbidden)).what == "policy.creators"
    hasty = policy(request_lifetime=DAY - 1)
    assert fault_of(approved_document(ROSTER, hasty)).what == "intent.expires"
    elsewhere = policy(vault_id="another")
    assert fault_of(approved_document(ROSTER, elsewhere)).what == "policy.vault_id"


def test_r15_a_request_that_lives_too_long_or_ends_before_it_begins_fails_verification() -> None:
    begins = intent().not_before
    for expires in (begins, begins - 1, begins + 7 * DAY + 1):
        assert fault_of(approved_document(ROSTER, policy(), expires=expires)).what == "intent.expires"


def test_r7_a_roster_that_lists_a_holder_twice_fails_verification() -> None:
    twice = replace(ROSTER, holders=(card("alice"), card("bob"), card("alice")))
    assert fault_of(approved_document(twice, policy())).what == "manifest.holders"


def test_a_roster_with_another_number_of_holders_than_it_says_fails_verification() -> None:
    assert fault_of(approved_document(replace(ROSTER, threshold=4), policy())).what == "manifest.holders"
    document = approved_document(ROSTER, policy())
    text = canonical_bytes(ROSTER.to_json() | {"participants": 2})
    named = replace(reference(ROSTER), participants=2, manifest_hash=tagged_hash("quorate/manifest/v1", text))
    wanted = intent("KeyGen", target=named)
    document |= {
        "intent": wanted.to_json(),
        "canonical": wanted.encode().decode(),
        "digest": wanted.digest().hex(),
        "manifest": text.decode(),
    }
    assert fault_of(document).what == "manifest.holders"


def test_the_first_set_of_a_group_has_epoch_1_and_each_later_one_the_next() -> None:
    first = manifest("alice", "bob", "carol", epoch=2)
    assert fault_of(approved_document(first, policy())).what == "intent.target.epoch"
    document = copy_of_document("Refresh")
    skipped = replace(Manifest.parse(document["manifest"].encode()), epoch=4)
    wanted = Intent.parse(document["canonical"].encode())
    named = reference(skipped, wanted.target.certificate_hash)
    wanted = replace(wanted, target=named)
    document |= {
        "intent": wanted.to_json(),
        "canonical": wanted.encode().decode(),
        "digest": wanted.digest().hex(),
        "manifest": skipped.encode().decode(),
        "approvals": approvals(wanted, skipped, policy(), []),
    }
    assert fault_of(document).what == "intent.target.epoch"


@pytest.mark.parametrize(
    "change",
    [
        {"extra": 1},
        {"v": True},
        {"type": "Sign"},
        {"domain": "wallet"},
        {"nonce": "AB" * 32},
        {"nonce": ""},
        {"not_before": True},
        {"expires": -1},
        {"operators_needed": 0},
        {"overlap_accepted": 0},
        {"request_id": "two words"},
        {"description": 1},
        {"description": "x" * 1001},
        {"eligible": [1]},
        {"replaces": [{"old": "a"}]},
        {"replaces": [{"old": "a", "new": "b"}]},
        {"retires": [[]] * 17},
        {"source": {}},
        {"curves": ["p256"]},
        {"requester": None},
        {"new_policy_hash": "ab" * 32},
        {"original_main": "retired"},
        {"protocol": "reshare/1"},
    ],
    ids=str,
)
def test_r8_an_approved_intent_with_an_invalid_field_fails_verification(change: dict[str, Any]) -> None:
    shown = intent("KeyGen").to_json() | change
    text = canonical_bytes(shown)
    digest = intent_digest(text)
    document = approved_document(ROSTER, policy()) | {
        "intent": shown,
        "canonical": text.decode(),
        "digest": digest.hex(),
        "approvals": [approval(name, digest).to_json() for name in ("alice", "bob", "carol")],
    }
    assert fault_of(document).what.startswith(("canonical", "intent"))


def test_r8_a_duplicate_json_key_fails_verification() -> None:
    """Whoever reads the first and whoever reads the last would see two requests."""
    text = json.dumps(copy_of_document("KeyGen"))
    _, fault = verify('{"digest":"00",' + text[1:], vault().anchor().encode().decode())
    assert fault is not None
    assert (fault.what, fault.message) == ("request", "contains a duplicate key")


def test_an_intent_with_either_ecdsa_protocol_version_is_accepted() -> None:
    batch = SignBatch("ecdsa", "sha256", (BATCH.items[1],))
    for protocol in ("sign-ecdsa/2", "sign-ecdsa/1"):
        wanted = intent("Sign", sign=batch, protocol=protocol)
        shown = {"intent": wanted.to_json(), "canonical": wanted.encode().decode()}
        _, digest = check_intent(shown | {"digest": wanted.digest().hex()})
        assert digest == wanted.digest()


def test_the_conditions_of_an_allowed_call_are_texts_or_nested_conditions() -> None:
    conditions_shape({"amount": "any", "order": {"receiver": "vault"}}, "arguments")
    with pytest.raises(Fault) as caught:
        conditions_shape({"order": {"receiver": 7}}, "arguments")
    assert caught.value.what == "arguments.order.receiver"
