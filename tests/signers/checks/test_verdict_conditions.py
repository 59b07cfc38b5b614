"""Each condition of the node's verdict by itself, on a request and a snapshot that need no store."""

from dataclasses import replace
from typing import Any

import pytest

from signers.checks import verdict
from signers.checks.checked_request import Attempt, CheckedRequest, Verdict
from signers.checks.governance.vote_counting import Exclusions
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.request_warnings import RESTORED, UNREAD
from signers.checks.rules.local_policy import LocalPolicy
from signers.checks.rules.rule_input import RuleInput
from signers.errors import RefusalError
from signers.store.tables.history import HistoryStatus
from signers.store.tables.shares import Quarantine
from tests.chains.evm_builders import BOOK, ETH, PAYEE, PAYEE_TEXT, abi_call, transaction
from tests.chains.library_transactions import library_batch
from tests.chains.safe_builders import SAFE, safe_exec_call
from tests.signers.checks.verdict_inputs import (
    CLIENT,
    POLICY,
    STRICTER,
    decide,
    holder,
    outcome,
    pending,
    request,
    rules,
    vetoed,
)
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import (
    GROUPS,
    NOW,
    VAULT,
    card,
    intent,
    manifest,
    node_ids,
    reference,
)
from wire.intents.intent import NAMED_FREEZES_SINCE, HistoryLink
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedContract
from wire.policy.default_policy import default_policy
from wire.votes.freeze import SignedFreeze

QUARANTINE = Quarantine(VAULT, GROUPS["main"], 2, "rolled_back", "create a Refresh request", NOW)


def started(asked: CheckedRequest, approvers=("dave", "erin"), dealers=("dave", "erin")) -> CheckedRequest:
    return replace(asked, attempt=Attempt(frozenset(node_ids(*approvers)), node_ids(*dealers)))


@pytest.mark.core
@pytest.mark.parametrize(
    ("known", "expected"),
    [
        ({}, "ask"),
        ({"final_state": "Cancelled"}, "already_ended"),
        ({"final_state": "Rejected", "exclusions": vetoed("erin", "reject")}, "rejected"),
        ({"exclusions": vetoed("erin", "reject")}, "rejected"),
        ({"exclusions": vetoed("dave", "withdraw")}, "withdrawn"),
        ({"exclusions": vetoed("erin", "withdraw")}, "ask"),
        ({"now": intent().expires}, "expired"),
        ({"policy_hash": bytes(32)}, "unknown_policy"),
        ({"source_retired": True}, "source_retired"),
        ({"freezes": [SignedFreeze(VAULT, card("bob"), NOW, "")]}, "frozen"),
    ],
)
def test_each_blocking_condition_refuses_the_request_with_its_code(known, expected) -> None:
    assert outcome(request(), **known) == expected


def test_a_first_key_needs_no_known_policy() -> None:
    assert outcome(request("KeyGen", default_policy(VAULT))) == "ask"


def test_a_node_without_a_vote_needs_no_rule_and_never_takes_part() -> None:
    notice = replace(request(), voter=False)
    assert decide(notice, rules=LocalPolicy()) == Verdict()
    assert outcome(started(notice)) == "not_approved_here"


@pytest.mark.core
def test_r30_a_quarantined_node_only_receives_a_share_after_an_approval_on_the_node() -> None:
    known = {"quarantine": QUARANTINE, "card": card("alice"), "rules": rules("auto")}
    refresh, everybody = request("Refresh"), ("alice", "bob", "carol")
    assert outcome(request("KeyGenFromKeyGroup"), **known) == "quarantined"
    assert outcome(started(refresh, everybody, ("bob", "carol")), **known) == "node"
    assert outcome(started(refresh, everybody, ("alice", "bob")), **known) == "quarantined"


def test_r17_a_delay_ends_at_its_exact_time() -> None:
    for waited, expected in ((59_999, "delayed"), (60_000, "ask")):
        assert outcome(request(), rules=rules(delay=60), now=NOW + waited) == expected


def test_only_a_policy_change_waits_for_its_own_date_despite_clock_skew() -> None:
    assert outcome(request("PolicyChange", not_before=NOW + 1)) == "delayed"
    assert outcome(request(not_before=NOW + 1)) == "ask"


ALONE = {"rules": rules(alone=("Sign",)), "card": holder(method="passkey")}
BY_ID = rules("auto", requesters=(CLIENT,))


@pytest.mark.parametrize(
    ("known", "action"),
    [
        ({"rules": rules("auto")}, "auto"),
        ({"rules": rules("passkey")}, "passkey"),
        ({"rules": rules("node")}, "node"),
        ({"rules": rules("auto"), "card": holder(method="both")}, "node"),
        (ALONE, "passkey"),
        (ALONE | {"card": holder()}, "ask"),
        (ALONE | {"rules": rules(alone=("Refresh",))}, "ask"),
        (ALONE | {"load_warnings": lambda: ["a warning"]}, "node"),
        (ALONE | {"restored": True}, "node"),
        ({"rules": rules("auto"), "restored": True}, "node"),
        ({"restored": True, "load_warnings": lambda: [RESTORED]}, "ask"),
        ({"rules": BY_ID}, "auto"),
        ({"rules": BY_ID, "decided_payment": "paid"}, "node"),
        ({"rules": BY_ID, "decided_payment": "paid", "card": holder(kind="service")}, "auto"),
        ({"rules": rules("auto"), "decided_payment": "paid"}, "auto"),
        ({"fits_notification": False}, "node"),
    ],
)
def test_the_required_approval_method_follows_from_the_rule_and_the_nodes_records(known, action) -> None:
    assert outcome(request(), **known) == action


@pytest.mark.parametrize(
    ("action", "enough"),
    [
        ("auto", (True, True, True)),
        ("passkey", (False, True, True)),
        ("ask", (False, False, True)),
        ("node", (False, False, False)),
    ],
)
def test_an_approval_method_for_a_stricter_verdict_also_satisfies_a_milder_one(action, enough) -> None:
    checked = replace(request(), verdict=Verdict(action))
    assert (checked.automatic, checked.by_passkey, checked.by_code) == enough


def call(to: bytes, data: bytes, value: int = 0) -> SignBatch:
    return evm_batch(transaction(to, data, value))


DEPOSIT = call(PAYEE, abi_call("deposit()"), ETH)
NEW_OWNER = safe_exec_call(int.from_bytes(SAFE), abi_call("addOwnerWithThreshold(address,uint256)", 7, 1))
LISTED = replace(POLICY, book=AddressBook(contracts=(NamedContract("WETH", "chain 1", PAYEE_TEXT),)))


@pytest.mark.parametrize(
    ("asked", "reason"),
    [
        (request(), ""),
        (request("Refresh"), ""),
        (request("PolicyChange", min_software=NAMED_FREEZES_SINCE), ""),
        (request("PolicyChange"), "lifts freezes"),
        (replace(request("PolicyChange", STRICTER), new_policy=POLICY), "weakens"),
        (request("Erase"), "require it"),
        (request(sign=call(SAFE, NEW_OWNER)), "controls a Safe"),
        (request(sign=call(PAYEE, abi_call("drain(uint256)", 1))), "decoded"),
        (request(sign=SignBatch("ed25519", "none", (BatchItem(bytes(range(32))),))), "decoded"),
        (request(sign=evm_batch(b"\x19Ethereum Signed Message:\n32" + b"a" * 32)), "decoded"),
        (request(sign=library_batch("solana: stake")), ""),
        (request(sign=DEPOSIT), "not in the address book"),
        (request(sign=DEPOSIT, policy=LISTED), ""),
    ],
)
def test_r33_the_holder_learns_the_first_reason_why_a_request_needs_the_node(asked, reason) -> None:
    assert outcome(asked) == ("node" if reason else "ask")
    assert (reason or "too long") in decide(asked, fits_notification=False).node_only_reason


@pytest.mark.parametrize("action", ["auto", "passkey", "ask", "node"])
def test_an_attempt_needs_an_own_approval_that_satisfies_the_verdict(action) -> None:
    origins = ["rule", "passkey", "code", "operator"]
    too_weak = ["auto", "passkey", "ask", "node"].index(action)
    outcomes = [outcome(started(request()), rules=rules(action), origin=each) for each in ["", *origins]]
    assert outcomes == ["not_approved_here", *["not_automatic"] * too_weak, *[action] * (4 - too_weak)]


@pytest.mark.core
def test_an_attempt_needs_its_votes_under_every_pending_policy_and_dealers_who_approved() -> None:
    attempt = started(request())
    assert outcome(started(request(), ["dave"])) == "missing_approval"
    assert outcome(started(request(), dealers=("dave", "alice"))) == "bad_dealers"
    assert outcome(attempt, pending=pending()) == "ask"
    assert outcome(attempt, pending=pending() + pending(STRICTER)) == "pending_change"


def with_roster(asked: CheckedRequest, *names: str, role: str, group: str, held: bytes) -> CheckedRequest:
    roster = replace(manifest(*names, role=role), group_id=group)
    return replace(asked, manifest=roster, intent=replace(asked.intent, target=reference(roster, held)))


@pytest.mark.parametrize(
    ("type", "role", "group", "held", "locks"),
    [
        ("Reshare", "main", GROUPS["main"], b"set", True),
        ("Reshare", "signing", GROUPS["main"], b"set", True),
        ("Reshare", "recovery", "other", b"set", True),
        ("Recovery", "main", "other", b"", True),
        ("RoleChange", "signing", "other", b"set", True),
        ("Reshare", "main", "other", b"set", False),
        ("KeyGenFromKeyGroup", "signing", "other", b"", False),
        ("Refresh", "main", GROUPS["main"], b"set", False),
        ("Erase", "recovery", "other", b"set", False),
    ],
)
def test_r12_only_main_and_recovery_groups_need_as_many_holders_as_required_approvals(
    type, role, group, held, locks
):
    def is_locked(policy, **known: Any) -> bool:
        asked = with_roster(request(type, policy), "alice", "bob", role=role, group=group, held=held)
        return outcome(asked, **known) == "locks_vault"

    assert is_locked(STRICTER) == locks
    assert is_locked(POLICY, pending=pending(STRICTER)) == locks
    assert not is_locked(POLICY, pending=pending(original_main="signing"))


def test_r12_replaced_nodes_do_not_count_as_holders_of_the_main_group() -> None:
    change, main = request("PolicyChange"), (2, frozenset(node_ids("alice", "carol")))
    revoked = Exclusions(revoked=frozenset(node_ids("carol")))
    assert outcome(change, exclusions=revoked) == "locks_vault"
    assert outcome(replace(change, policy=STRICTER, new_policy=POLICY), exclusions=revoked) == "node"
    assert outcome(request("Reshare"), main=main) == "locks_vault"


@pytest.mark.core
@pytest.mark.parametrize(
    ("settles", "changes", "locks"), [(True, {}, False), (True, {"erase_grace": 1}, True), (False, {}, True)]
)
def test_r12_only_a_mere_settlement_may_keep_a_number_that_the_group_cannot_meet(settles, changes, locks):
    policy, change, tip = replace(POLICY, required_approvals=9), request("PolicyChange"), bytes(32)
    new = replace(policy, predecessor=policy.hash(), **changes)
    link = HistoryLink(tip, settles=(tip,) * settles)
    intent = replace(change.intent, history=link, policy_hash=policy.hash(), new_policy_hash=new.hash())
    change = replace(change, intent=intent, policy=policy, new_policy=new)
    status = HistoryStatus(intent.vault_id, tip.hex(), "", "", "")
    known = {"history": status, "policy_hash": policy.hash()}
    assert outcome(change, **known) == "locks_vault"
    assert outcome(change, is_waived=lambda _: True, **known) == ("locks_vault" if locks else "node")


@pytest.mark.core
def test_r12_a_new_policy_must_allow_a_policy_change() -> None:
    final = replace(POLICY, creators={"Sign": ("robot",)}, export_approvals=0)
    assert outcome(replace(request("PolicyChange"), new_policy=final)) == "locks_vault"


@pytest.mark.parametrize(("action", "reason"), [("node", "require it"), ("ask", "no longer matches")])
def test_the_refusal_of_an_automatic_approval_says_why_the_holder_must_decide(action, reason) -> None:
    with pytest.raises(RefusalError, match=reason):
        decide(started(request()), rules=rules(action), origin="rule")


def test_r35_only_a_rule_that_trusts_ids_without_its_holder_needs_overlapping_quorums():
    asked, keys = request(), {"requesters": (CLIENT,)}
    asked = replace(
        asked, manifest=replace(asked.manifest, holders=(*asked.manifest.holders, card("x"), card("y")))
    )
    known = {
        "rule_input": RuleInput(asked.intent, now=NOW, requester=VerifiedRequester(CLIENT, "1", "", True))
    }
    strict, by_passkey = rules("auto", **keys), {"card": holder(method="passkey")}
    assert outcome(asked, rules=strict, **known) == "node"
    assert outcome(request(), rules=strict, **known) == "auto"
    assert outcome(asked, rules=rules("ask", **keys), **known) == "ask"
    assert outcome(asked, rules=rules("ask", alone=("Sign",), **keys), **known, **by_passkey) == "node"
    assert outcome(asked, rules=rules("auto", requesters=("*",)), **known) == "auto"
    for changes in ({"allow_disjoint_quorums": True}, {"demo": True}):
        assert outcome(asked, rules=replace(strict, **changes), **known) == "auto"
    refresh = replace(request("Refresh"), manifest=asked.manifest)
    assert outcome(refresh, rules=strict) == "auto"


@pytest.mark.parametrize(("version", "expected"), [(6, "node"), (7, "node")])
def test_unread_names_rule_out_a_confirmation_code(version, expected):
    warning = [f"{UNREAD}: payroll"]
    assert outcome(request(), rules=rules(version=version), load_warnings=lambda: warning) == expected


def test_a_rule_does_not_decide_if_another_would_without_the_unread_entries():
    asked = request(policy=replace(POLICY, book=BOOK))
    named, general = (
        rules(action, **to).rules for action, to in (("auto", {"to": ("payroll",)}), ("ask", {}))
    )
    both = replace(rules(), rules=named + general)
    assert outcome(asked, rules=both, seen_book=AddressBook()) == "node"
    assert outcome(asked, rules=both, seen_book=replace(BOOK, tokens=())) == "auto"


@pytest.mark.parametrize(
    ("action", "requesters", "expected"),
    [("auto", (CLIENT,), "node"), ("ask", (CLIENT,), "node"), ("auto", None, "auto"), ("ask", None, "ask")],
)
def test_r30_an_order_before_the_records_matters_only_to_rules_for_api_keys(action, requesters, expected):
    doubt, listed = f"{verdict.BEFORE_RECORDS}: check it", rules(action, requesters=requesters)
    assert outcome(request(), rules=listed, decided_payment=doubt, load_warnings=lambda: [doubt]) == expected
