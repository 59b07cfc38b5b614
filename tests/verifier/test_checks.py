"""Tests of each verifier check in isolation, because in a whole request a later check often hides a missing
one.
"""

from dataclasses import replace
from typing import Any

import pytest

from mpc.encoding import tagged_hash
from tests.chains.evm_builders import BOOK, usdc_transfer
from tests.wire.builders import (
    BATCH,
    DAY,
    EXPECTED,
    NOW,
    approval,
    card,
    intent,
    main_group,
    manifest,
    policy,
    reference,
    rosters,
)
from tests.wire.passkey_builders import authenticator, with_passkeys
from verifier import quorate_verify
from verifier.quorate_verify import (
    Check,
    Fault,
    RequiredVote,
    VerificationReport,
    amounts_shape,
    check_approvals,
    check_intent,
    check_manifest,
    check_passkeys,
    check_policies,
    check_rosters,
    check_votes,
    creators_shape,
    hex_text,
    hexadecimal,
    integer,
    intent_shape,
    is_canonical,
    list_of,
    merge_decisions,
    newest_cards,
    nullable,
    one_of,
    parse_canonical,
    parse_json,
    policy_shape,
    read_lines,
    read_manifest,
    read_text,
    record,
    required_votes,
    root_key_shape,
    sign_shape,
    string,
)
from wire.codec.canonical_json import canonical_bytes
from wire.holders.passkey_credential import EDDSA
from wire.intents.intent import REQUEST_TYPES, HistoryLink, LiftedFreeze, intent_digest
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.required_approvals import required_votes as votes
from wire.policy.vault_policy import SpendingTier

ROSTER, WANTED = main_group(), intent("KeyGen")
ALICE = card("alice").node_id


@pytest.mark.core
def test_utf8_files_with_a_bom_or_crlf_are_accepted_and_other_encodings_are_refused() -> None:
    assert read_text("\ufeffä\r\n".encode(), "it") == "ä\r\n"
    assert read_lines(b"\xef\xbb\xbfone \r\n\r\n \t\n\ttwo", "it") == [b"one", b"two"]
    for encoding in ("utf-16", "utf-16-le", "utf-16-be"):
        for read in (read_text, read_lines):
            with pytest.raises(Fault, match=r"^it: is not valid UTF-8"):
                read("one".encode(encoding), "it")
    # Its mark alone, before letters that have no zero byte.
    with pytest.raises(Fault, match="UTF-16"):
        read_lines("\u4e00".encode("utf-16"), "it")
    with pytest.raises(Fault, match=r"^it: is not valid UTF-8"):
        read_text("ä".encode("latin-1"), "it")


@pytest.mark.parametrize(
    ("check", "good", "bad"),
    [
        (hexadecimal(2), ["00ff"], ["", "00f", "00FF", "00ff00", "00ff\n", b"00ff", None]),
        (hexadecimal(2, optional=True), ["", "00ff"], ["00", None]),
        (hex_text(2), ["00", "00ff"], ["", "0", "0g", "AB", "00ff00", b"00", None]),
        (hex_text(2, empty=True), ["", "00ff"], ["00ff00", None]),
        (integer(1, 3), [1, 3], [0, 4, True, 2.0, "2", None]),
        (string(2), ["", "é "], ["abc", ["a"], None]),
        (string(2, visible=True), ["!~"], ["", "a ", "é", "a\n", None]),
        (one_of("a", 1), ["a", 1], ["b", True, 1.0, None]),
        (list_of(integer(), 2), [[], [0, 1]], [[0, 1, 2], [0, -1], (0, 1), None]),
        (nullable(integer()), [None, 0], [-1, ""]),
        (record(a=integer()), [{"a": 0}], [{}, {"a": 0, "b": 0}, {"a": -1}, ["a"], None]),
        (creators_shape, [{}, {"Sign": ["admin", "robot"]}], [{"Sing": []}, {"Sign": ["all"]}, [], None]),
        (
            amounts_shape,
            [{"ETH": "0"}, {"ETH": "10.05", "BTC": "0.1"}],
            [{"ETH": each} for each in ("", "01", ".5", "1.", "1.0", "-1", "1e3", 1)] + [[], None],
        ),
        (
            root_key_shape,
            [each.to_json() for each in EXPECTED],
            [EXPECTED[0].to_json() | {"curve": "ed25519"}, EXPECTED[1].to_json() | {"curve": "P-256"}, None],
        ),
        (sign_shape, [BATCH.to_json()], [BATCH.to_json() | {"payloads": [{}]}, None]),
        (
            intent_shape,
            [intent(type).to_json() for type in REQUEST_TYPES],
            [intent("Sign").to_json() | {"type": "Export"}, None],
        ),
        (
            policy_shape,
            [policy().to_json(), policy(book=BOOK).to_json()],
            [policy().to_json() | {"export_approvals": 2}, policy().to_json() | {"book": {}}, None],
        ),
    ],
    ids=lambda given: getattr(given, "__qualname__", "").partition(".")[0],
)
def test_r8_each_value_check_accepts_only_the_canonical_form(
    check: Check, good: list[Any], bad: list[Any]
) -> None:
    for value in good:
        check(value, "it")
    for value in bad:
        with pytest.raises(Fault, match=r"^it"):
            check(value, "it")


@pytest.mark.core
def test_r8_a_noncanonical_json_document_is_refused() -> None:
    assert parse_canonical('{"a":["é",1],"b":null}', "it") == {"a": ["é", 1], "b": None}
    for text in (
        '{"b":0,"a":0}',
        "[1, 2]",
        '"\\u00e9"',
        '"e\u0301"',
        '"\ud800"',
        "1.5",
        "NaN",
        '{"a":0,"a":0}',
        "",
        1,
    ):
        with pytest.raises(Fault, match=r"^it: "):
            parse_canonical(text, "it")
    for text, said in (("[1.5]", "contains 1.5,"), ("NaN", "contains NaN,"), ("{", "is not valid JSON")):
        with pytest.raises(Fault, match=f"^it: {said}"):
            parse_json(text, "it")
    nested: list[Any] = []
    for _ in range(10_000):
        nested = [nested]
    assert not is_canonical("[]", nested)


def test_a_missing_or_unknown_field_is_refused_by_name() -> None:
    for value, said in (
        ({}, "it.a: is missing"),
        ({"a": 0, "b": 0}, "it.b: is not supported by this program"),
    ):
        with pytest.raises(Fault, match=f"^{said}$"):
            record(a=integer())(value, "it")


def fault_of_roster(shown: dict[str, Any]) -> str:
    """Of one that the intent names, whatever it says."""
    text, asked = canonical_bytes(shown), WANTED.to_json()
    named = asked["target"] | {"manifest_hash": tagged_hash("quorate/manifest/v1", text).hex()}
    with pytest.raises(Fault) as caught:
        check_manifest(text.decode(), named, asked, "manifest")
    return caught.value.what


def test_r7_a_roster_that_differs_from_the_intent_fails_verification() -> None:
    others: dict[str, Any] = dict.fromkeys(("organisation_id", "vault_id", "group_id"), "another")
    others |= {"role": "recovery", "threshold": 3, "epoch": 2, "more": 1}
    for name, value in others.items():
        assert fault_of_roster(ROSTER.to_json() | {name: value}) == f"manifest.{name}"


def test_r7_a_card_with_a_wrong_index_node_id_or_signature_fails_verification() -> None:
    first, *others = ROSTER.to_json()["holders"]
    for name, changed in {
        "index": first | {"index": 2},
        "node_id": first | {"card": first["card"] | {"node_id": card("mallory").node_id}},
        "signature": first | {"card": first["card"] | {"version": 2}},
    }.items():
        shown = ROSTER.to_json() | {"holders": [changed, *others]}
        assert fault_of_roster(shown) == f"manifest.holders[0].{name}"
    everybody = replace(ROSTER, threshold=3).encode().decode()
    assert read_manifest(everybody, "manifest")["threshold"] == 3


def test_r7_the_newer_of_two_cards_of_a_holder_is_used() -> None:
    first, later = (replace(ROSTER, holders=(card("alice", version=number),)).to_json() for number in (1, 2))
    for given in ((first, later), (later, first), (None, later)):
        assert newest_cards(*given)[ALICE]["version"] == 2


def test_r1_a_roster_is_refused_if_service_signers_reach_the_threshold() -> None:
    def found(*kinds: str) -> str:
        cards = tuple(
            card(name, kind=kind) for name, kind in zip(("alice", "bob", "carol"), kinds, strict=True)
        )
        roster = replace(ROSTER, holders=cards)
        shown = {"manifest": roster.encode().decode(), "source_manifest": ""}
        try:
            check_rosters(shown, intent("KeyGen", target=reference(roster)).to_json(), VerificationReport())
        except Fault as fault:
            return fault.what
        return ""

    assert (found("api", "service", "api"), found("api", "service", "service")) == ("", "target roster")


def test_r8_an_eligible_list_with_a_duplicate_or_a_non_holder_is_refused() -> None:
    target, source = rosters("Refresh")
    assert source is not None
    shown = {"manifest": target.encode().decode(), "source_manifest": source.encode().decode()}
    asked = intent("Refresh").to_json()
    check_rosters(shown, asked, VerificationReport())
    for others in ([ALICE, ALICE], [ALICE, card("mallory").node_id]):
        with pytest.raises(Fault, match="eligible"):
            check_rosters(shown, asked | {"eligible": others}, VerificationReport())


@pytest.mark.parametrize("same", ["id", "public_key"])
def test_r7_one_passkey_under_two_holders_fails_verification(same: str) -> None:
    first, second = (authenticator(name).credential() for name in ("alice", "bob"))
    twin = replace(second, **{same: getattr(first, same)})
    holders = (with_passkeys("alice", first), with_passkeys("bob", twin), card("carol"))
    assert fault_of_roster(replace(ROSTER, holders=holders).to_json()) == "manifest.holders"


def intent_fault(type: str, changes: dict[str, Any]) -> str:
    """Return the verifier's objection to an intent of this type with these fields, or "" if it has none."""
    asked = intent(type).to_json() | changes
    text = canonical_bytes(asked)
    shown = {"intent": asked, "canonical": text.decode(), "digest": intent_digest(text).hex()}
    try:
        assert check_intent(shown)[1] == intent_digest(text)
    except Fault as fault:
        return fault.what
    return ""


REFRESH, MOVE = intent("Refresh").to_json(), intent("RoleChange").to_json()


@pytest.mark.parametrize(
    ("type", "changes", "part"),
    [
        *((type, {}, "") for type in REQUEST_TYPES),
        ("KeyGen", {"source": REFRESH["source"]}, "source"),
        ("Refresh", {"source": None}, "source"),
        ("Refresh", {"source": REFRESH["source"] | {"certificate_hash": ""}}, "source"),
        ("KeyGen", {"expected": REFRESH["expected"]}, "expected"),
        ("Refresh", {"expected": REFRESH["expected"][:1]}, "expected"),
        ("KeyGen", {"eligible": REFRESH["eligible"]}, "eligible"),
        ("Refresh", {"eligible": []}, "eligible"),
        ("Sign", {"protocol": "sign-ecdsa/2"}, "protocol"),
        ("RoleChange", {"protocol": "reshare/1"}, "protocol"),
        ("Refresh", {"protocol": ""}, "protocol"),
        ("Refresh", {"replaces": intent("Recovery").to_json()["replaces"]}, "replaces"),
        ("Sign", {"retires": REFRESH["retires"]}, "retires"),
        ("PolicyChange", {"new_policy_hash": ""}, "new_policy_hash"),
        ("Refresh", {"new_policy_hash": "00" * 32}, "new_policy_hash"),
        ("RoleChange", {"original_main": ""}, "original_main"),
        ("Refresh", {"original_main": MOVE["original_main"]}, "original_main"),
        ("Refresh", {"expires": NOW + 7 * DAY}, ""),
        ("Refresh", {"expires": NOW + 7 * DAY + 1}, "expires"),
        ("Refresh", {"expires": NOW}, "expires"),
    ],
)
def test_r8_an_intent_field_that_does_not_fit_the_request_type_is_refused(
    type: str, changes: dict[str, Any], part: str
) -> None:
    assert intent_fault(type, changes) == (part and f"intent.{part}")


@pytest.mark.core
def test_an_export_key_that_its_recipient_has_not_signed_is_refused() -> None:
    export = intent("Export").to_json()["export"]
    for name, value, part in (("node_id", ALICE, "node_id"), ("key", "11" * 32, "signature")):
        assert intent_fault("Export", {"export": export | {name: value}}) == f"intent.export.{part}"


def test_r12_a_new_policy_with_a_wrong_predecessor_is_refused() -> None:
    new = policy(predecessor=bytes(range(32)))
    shown = {"policy": policy().encode().decode(), "new_policy": new.encode().decode()}
    with pytest.raises(Fault) as caught:
        check_policies(shown, intent("PolicyChange", new_policy_hash=new.hash()).to_json())
    assert caught.value.what == "new_policy.predecessor"


@pytest.mark.parametrize("type", REQUEST_TYPES)
def test_r12_the_verifier_requires_the_same_votes_as_the_nodes(type: str) -> None:
    target, _ = rosters(type)
    creators = dict.fromkeys(REQUEST_TYPES, ("admin",))
    for required, for_export in ((2, 2), (2, 3), (3, 2), (2, 5)):
        rules = policy(creators=creators, required_approvals=required, export_approvals=for_export)
        asked = intent(type)
        found = required_votes(asked.to_json(), target.node_ids, rules.to_json())
        expected = votes(asked, target, rules)
        assert [(each.side, [*each.node_ids], each.needed) for each in found] == [
            (each.side, [*each.node_ids], each.needed) for each in expected
        ]


@pytest.mark.core
def test_r16_a_promotion_needs_a_threshold_of_approvals_from_the_promoted_group() -> None:
    target = manifest("dave", "erin", "frank", role="signing")
    asked = intent("RoleChange", target=reference(target))
    _, found = required_votes(asked.to_json(), target.node_ids, policy().to_json())
    assert (found.side, found.needed) == ("target", votes(asked, target, policy())[1].needed) == ("target", 2)


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "needed"),
    [
        ({}, 2),
        ({"history": HistoryLink(bytes(32))}, 3),
        ({"new_policy_hash": bytes(32)}, 3),
        ({"min_software": "0.3.0"}, 3),
        ({"lifts": (LiftedFreeze("node", 1),)}, 3),
    ],
)
def test_r39_only_a_mere_settlement_is_exempt_from_the_spending_tiers(changes, needed):
    rules = policy(book=BOOK, spending=(SpendingTier({"ETH": 10**36}, 3),))
    settlement = {
        "policy_hash": rules.hash(),
        "new_policy_hash": replace(rules, predecessor=rules.hash()).hash(),
        "history": HistoryLink(bytes(32), settles=(bytes(32),)),
        "min_software": "0.5.0",
    }
    asked, (target, _) = replace(intent("PolicyChange"), **settlement | changes), rosters("Sign")
    only_settles = quorate_verify.is_mere_settlement(asked.to_json(), rules.encode().decode())
    (found,) = required_votes(asked.to_json(), target.node_ids, rules.to_json(), only_settles)
    assert found.needed == votes(asked, target, rules)[0].needed == needed


@pytest.mark.parametrize("link", [None, HistoryLink(bytes(32))])
def test_r39_a_proved_recovery_needs_no_more_approvals_than_its_group_has_holders(link):
    asked, (target, _) = replace(intent("Recovery"), history=link), rosters("Recovery")
    rules = policy(required_approvals=9)
    found, _ = required_votes(asked.to_json(), target.node_ids, rules.to_json())
    assert found.needed == votes(asked, target, rules)[0].needed == (len(asked.eligible) if link else 9)


@pytest.mark.core
def test_r35_a_payment_above_a_spending_tier_requires_more_approvals(monkeypatch: pytest.MonkeyPatch) -> None:
    rules = policy(book=BOOK, spending=(SpendingTier({"USDC": 12_500 * 10**36, "ETH": 10**36}, 3),))
    target, _ = rosters("Sign")
    for type, amount, needed in (("Sign", 1, 2), ("Sign", 12_500_000_001, 3), ("PolicyChange", 0, 3)):
        batch = SignBatch("ecdsa", "keccak256", (BatchItem(usdc_transfer(amount)),))
        asked = intent(type, sign=batch if amount else None)
        (right,) = votes(asked, target, rules)
        (found,) = required_votes(asked.to_json(), target.node_ids, rules.to_json())
        assert found.needed == right.needed == needed
    monkeypatch.setattr(quorate_verify, "load_reader", lambda: None)
    with pytest.raises(Fault, match="copy it into the same folder"):
        required_votes(intent("Sign").to_json(), target.node_ids, rules.to_json())
    assert required_votes(intent("Sign").to_json(), target.node_ids, policy().to_json())


@pytest.mark.core
def test_a_rejection_fails_verification_unless_the_request_is_checked_as_open() -> None:
    votes, decisions = [RequiredVote("target", ["a", "b", "c"], 2)], {"a": "reject", "b": "approve"}
    report = VerificationReport()
    check_votes(votes, decisions, True, report)
    assert report.notes == ["OPEN: target vote: 1 of 3 holders approved (2 required)"]
    with pytest.raises(Fault, match="a has rejected"):
        check_votes(votes, decisions | {"c": "approve"}, False, report)
    check_votes(votes, {"b": "approve", "c": "approve"}, False, report)
    assert report.passed == [("target vote", "2 of 3 holders approved (2 required): b, c")]


@pytest.mark.core
@pytest.mark.parametrize(
    ("by_node", "by_passkey", "said"),
    [
        ("approve", "", ""),
        ("", "approve", ""),
        ("approve", "approve", "approve"),
        ("approve", "reject", "reject"),
        ("", "withdraw", "withdraw"),
        ("reject", "withdraw", "reject"),
        ("reject", "", "reject"),
        ("withdraw", "", "withdraw"),
    ],
)
def test_r7_a_holder_approves_with_all_its_signatures_and_rejects_with_one(
    by_node: str, by_passkey: str, said: str
) -> None:
    given = [{ALICE: decision} if decision else {} for decision in (by_node, by_passkey)]
    assert merge_decisions(given[0], given[1], {ALICE: {"method": "both"}}).get(ALICE, "") == said


def test_a_rejection_counts_outside_the_requests_lifetime_and_an_approval_at_its_expiry() -> None:
    digest = WANTED.digest()
    late = approval("alice", digest, "reject", time=NOW - 1).to_json()
    keys = {ALICE: card("alice").signing_key}
    assert check_approvals([late], WANTED.to_json(), digest, keys) == {ALICE: "reject"}
    last = approval("alice", digest, time=WANTED.expires).to_json()
    assert check_approvals([last], WANTED.to_json(), digest, keys) == {ALICE: "approve"}


@pytest.mark.core
def test_a_duplicate_mistimed_or_malformed_passkey_vote_is_refused() -> None:
    device = authenticator(algorithm=EDDSA)
    cards = {ALICE: with_passkeys("alice", device.credential(), method="both").body()}

    def vote(**changes: Any) -> dict[str, Any]:
        said: dict[str, Any] = {"digest": WANTED.digest(), "node_id": ALICE, "time": NOW}
        return device.vote(**said | changes).to_json()

    def check(*given: dict[str, Any]) -> dict[str, str]:
        return check_passkeys([*given], WANTED.to_json(), WANTED.digest(), cards)

    assert check(vote()) == {ALICE: "approve"}
    assert check(vote(time=NOW - 1, decision="reject")) == {ALICE: "reject"}
    # Many passkeys are kept in a cloud, and say so.
    assert check(vote(time=WANTED.expires, flags=0x1D)) == {ALICE: "approve"}
    # Not every browser says whether the page was in a cross-origin frame.
    silent = device.vote(digest=WANTED.digest(), node_id=ALICE, time=NOW, cross_origin=None).to_json()
    assert check(silent) == {ALICE: "approve"}
    for given, part in (
        ([vote(time=NOW - 1)], "[0].time"),
        ([vote(), vote()], "[1].node_id"),
        ([vote() | {"client_data": b"[]".hex()}], "[0].client_data"),
        ([vote(type="webauthn.create")], "[0].client_data"),
        ([vote(cross_origin=True)], "[0].client_data"),
        ([vote(rp_id="evil.example")], "[0].authenticator_data"),
        ([vote(flags=1)], "[0].authenticator_data"),
        ([vote() | {"authenticator_data": "00"}], "[0].authenticator_data"),
        ([vote() | {"authenticator_data": vote()["authenticator_data"][:64]}], "[0].authenticator_data"),
    ):
        with pytest.raises(Fault) as caught:
            check(*given)
        assert caught.value.what == f"approvals (of passkeys){part}"
    with pytest.raises(Fault, match="more: is not supported"):
        check(vote() | {"more": 1})


@pytest.mark.parametrize(
    ("people", "is_proved", "voters"), [("ab", True, 2), ("ab", False, 3), ("a", True, 2)]
)
def test_only_people_vote_for_a_proved_promotion_of_their_group_if_they_are_enough(people, is_proved, voters):
    target = replace(manifest("a", "b"), holders=(*map(card, people), card("v", kind="service")))
    asked = replace(intent("RoleChange"), history=HistoryLink(bytes(32)) if is_proved else None)
    _, found = required_votes(
        asked.to_json(), target.node_ids, policy().to_json(), people=target.node_ids[:-1]
    )
    _, counted = votes(asked, target, policy())
    assert tuple(found.node_ids) == counted.node_ids == target.node_ids[:voters]
