"""The facts that a node records of holders' decisions, and the warnings and snapshots that follow."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from chains.decoders.effects import ContractCallEffect
from chains.decoders.ethereum import EvmTransaction
from signers.checks import decision_facts, request_warnings
from signers.checks.checked_request import CheckedRequest
from signers.checks.description_context import load_context, parse_documents
from signers.checks.governance import seen_policies
from signers.checks.governance.acceptances import is_waived, waive
from signers.checks.node_snapshot import take_snapshot
from signers.checks.payments.requesters import VerifiedRequester
from signers.checks.rules.rule_input import RuleInput
from signers.store.store import RESTORED_UNTIL, NodeStore
from signers.store.tables.approved_payments import payment_keys
from signers.store.tables.facts import Fact
from signers.store.tables.requests import OPERATOR, PEER, RULE
from signers.store.tables.signed_requests import SignedRequestRecord
from tests.chains.decoders.solana_samples import TOKENS
from tests.chains.evm_builders import BOOK, ETH, PAYEE, PAYEE_TEXT, USDC, abi_call, transaction, usdc_transfer
from tests.signers.builders import now_ms
from tests.signers.checks.client_requests import find_double_payments, is_unintended_repetition
from tests.signers.checks.verdict_inputs import (
    REQUESTER,
    SENDER,
    change_book,
    decided,
    identify,
    pay,
    pin_anchor,
    request,
    rules,
    save,
)
from tests.signers.history_node import documents
from tests.signers.vault_history import DAY, MAIN, SIGNING, VaultHistory
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import VAULT, anchor, card, intent, policy
from tests.wire.history.entry_builders import change_policy, first_key, new_group, promote, switch
from wire.codec.fields import WireError
from wire.intents.intent import NAMED_FREEZES_SINCE, HistoryLink, Intent
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import AddressBook, NamedContract, NamedRecipient, NamedToken
from wire.summaries.documents import GroupQuorum, VaultContext
from wire.votes.freeze import SignedFreeze


def warnings(store: NodeStore, asked: Intent, book: AddressBook = BOOK) -> list[str]:
    seen_policies.record_read(store, policy(book=book), book)
    return request_warnings.list_warnings(store, asked, book)


def test_only_a_holder_s_approval_marks_a_payment_for_other_requests_with_an_id(store) -> None:
    first = pay(1)
    decision_facts.record_approval(store, first, RULE, now_ms())
    assert not decided(store, pay(2))
    decision_facts.record_approval(store, first, OPERATOR, now_ms())
    assert decided(store, pay(2)) == "POSSIBLE DOUBLE PAYMENT"
    assert not decided(store, pay(2), VerifiedRequester())
    assert not decided(store, first)
    assert not decided(store, pay(1, description="The same transaction"))


def test_an_approval_with_an_id_marks_the_payment_for_that_id_alone(store) -> None:
    identify(store, first := pay(1))
    decision_facts.record_approval(store, first, OPERATOR, now_ms())
    assert decided(store, pay(2))
    assert not decided(store, pay(2), replace(REQUESTER, external_id="inv-18"))
    assert decided(store, pay(2), VerifiedRequester("cd" * 32, "inv-18", ""))


def test_a_vetoed_gap_filler_does_not_stop_the_next_one(store) -> None:
    decision_facts.record_veto(store, save(store, pay(1, SENDER, value=0), "reject"))
    assert not decided(store, pay(2, SENDER, value=0))


@pytest.mark.parametrize(
    ("decision", "signed", "expected"),
    [
        ("approve", None, ("", 0)),
        ("reject", None, ("REJECTED BEFORE", 0)),
        ("reject", "the signature is invalid", ("REJECTED BEFORE", 0)),
        ("reject", "", ("", 1)),
    ],
)
def test_a_veto_marks_the_verified_id_or_else_the_payment(store, decision, signed, expected) -> None:
    digest = save(store, first := pay(1), decision)
    record = SignedRequestRecord("", "", 0) if signed is None else identify(store, first, problem=signed)
    decision_facts.record_veto(store, digest)
    assert (
        decided(store, pay(2)),
        len(store.facts.about(decision_facts.vetoed_id_subject(record))),
    ) == expected


@pytest.mark.parametrize(
    ("decision", "origin", "attempt", "was_approved"),
    [
        ("approve", OPERATOR, 0, True),
        ("withdraw", OPERATOR, 0, True),
        ("reject", OPERATOR, 1, True),
        ("reject", OPERATOR, 0, False),
        ("withdraw", PEER, 0, False),
    ],
)
def test_an_older_decision_counts_if_this_node_had_approved(store, decision, origin, attempt, was_approved):
    save(store, intent("Erase"), decision, origin, attempt=attempt)
    store.set_setting(decision_facts._UPGRADED, "")
    decision_facts.record_older_decisions(store)
    assert bool(decision_facts.load_approved_changes(store, intent("RoleChange"), "Erase")) == was_approved


def test_older_decisions_are_read_only_once_unless_asked_again(store) -> None:
    save(store, pay(1), "reject")
    decision_facts.record_older_decisions(store)
    assert not decided(store, pay(2))
    store.set_setting(decision_facts._UPGRADED, "")
    decision_facts.record_older_decisions(store)
    assert decided(store, pay(2)) == "REJECTED BEFORE"
    save(store, pay(3, USDC), "reject")
    decision_facts.record_older_decisions(store)
    assert not decided(store, pay(4, USDC))
    decision_facts.record_older_decisions(store, again=True)
    assert decided(store, pay(4, USDC))


@pytest.mark.parametrize(("type", "found"), [("Erase", 1), ("RoleChange", 1), ("PolicyChange", 0)])
def test_only_an_approved_policy_change_is_settled_by_a_later_policy(store, type, found) -> None:
    decision_facts.record_approval(store, first := intent(type), OPERATOR, 5)
    assert decision_facts.load_approved_changes(store, first, type) == []
    assert decision_facts.load_approved_changes(store, replace(first, description=""), type) == [(first, 5)]
    later = replace(first, policy_hash=bytes(32))
    assert len(decision_facts.load_approved_changes(store, later, type)) == found


def approve(store: NodeStore, asked: Intent, decision: str = "approve", **changes: Any) -> None:
    save(store, asked, decision, **changes)
    store.approved_payments.add(asked, now_ms())


def as_signer(store: NodeStore, asked: Intent) -> Intent:
    """Return the request with this node among those that may sign it."""
    return replace(asked, eligible=(store.card().node_id, *asked.eligible[1:]))


def test_an_earlier_approval_gives_one_warning_and_a_veto_another(store) -> None:
    identify(store, again := pay(2))
    assert warnings(store, again) == []
    decision_facts.record_approval(store, first := as_signer(store, pay(1)), OPERATOR, now_ms())
    assert ["you approved" in each for each in warnings(store, again)] == [True]
    approve(store, first)
    assert ["is valid until" in each for each in warnings(store, again)] == [True]
    decision_facts.record_veto(store, save(store, pay(3), "reject"))
    assert ["REJECTED BEFORE" in each for each in warnings(store, again)] == [False, True]


def test_a_double_payment_needs_an_approval_that_can_still_be_used_or_was_used(store, monkeypatch) -> None:
    now = now_ms()
    monkeypatch.setattr("signers.checks.payments.payment_memory.clock", lambda: now)
    approve(store, as_signer(store, pay(1, expires=now)))
    approve(store, pay(2), "withdraw")
    assert find_double_payments(store, pay(9)) == []
    approve(store, pay(3), "withdraw", attempt=1)
    (warning,) = find_double_payments(store, pay(9))
    assert "took part in signing that request. Both" in warning


def test_a_transaction_that_replaces_the_earlier_one_is_not_a_double_payment(store) -> None:
    approve(store, pay(1), state="Failed")
    faster = transaction(PAYEE, value=ETH, nonce=1).replace(
        (40 * 10**9).to_bytes(5), (50 * 10**9).to_bytes(5)
    )
    assert find_double_payments(store, pay(1, sign=evm_batch(faster, usdc_transfer()))) == []
    assert "reports it as Failed" in find_double_payments(store, pay(2))[0]


def test_the_same_bytes_are_not_a_double_payment_on_a_chain_without_nonces(store) -> None:
    first, again = (pay(each, sign=SignBatch("ed25519", "none", (BatchItem(TOKENS),))) for each in (1, 2))
    approve(store, first)
    assert store.approved_payments.find_equal(again, now_ms(), 1)
    assert find_double_payments(store, again) == []


def test_the_warning_names_three_double_payments_and_counts_the_rest(store) -> None:
    for nonce in range(5):
        approve(store, pay(nonce))
    *named, rest = find_double_payments(store, pay(9))
    assert (len(named), "2 more requests" in rest) == (3, True)


@pytest.mark.parametrize(
    ("earlier", "own", "unintended"),
    [("inv-16", "inv-17", False), ("inv-17", "inv-17", True), (None, "inv-17", True), ("inv-16", None, True)],
)
def test_only_two_different_verified_ids_make_a_double_payment_intended(store, earlier, own, unintended):
    first, second = pay(1), pay(2)
    approve(store, first)
    for asked, external_id in ((first, earlier), (second, own)):
        if external_id:
            identify(store, asked, external_id)
    assert find_double_payments(store, second)
    assert is_unintended_repetition(store, second) == unintended


def test_r30_a_restore_suspends_the_rules_of_every_type_and_warns_of_payments(lone, store) -> None:
    store.set_setting(RESTORED_UNTIL, str(until := now_ms() + DAY))
    assert [request_warnings.is_restored(store, until + each) for each in (-1, 0)] == [True, False]
    assert (warnings(store, pay(1)), warnings(store, intent("Refresh"))) == ([request_warnings.RESTORED], [])
    for type in ("Sign", "Refresh"):
        assert take_snapshot(store, lone.data_key, request(type), rules()).restored


def changed_names(store: NodeStore, asked: Intent, book: AddressBook) -> list[str]:
    return [each.split("uses: ")[1].split(". The names")[0] for each in warnings(store, asked, book)]


CONTRACT = NamedContract("payroll", "chain 1", PAYEE_TEXT)
COIN = NamedToken("chain 987654", "", "COIN", 18)
FULL_BOOK = AddressBook(BOOK.payees, (*BOOK.tokens, COIN), (CONTRACT,))


@pytest.mark.parametrize(
    ("new", "names"),
    [
        (FULL_BOOK, []),
        (replace(FULL_BOOK, tokens=BOOK.tokens), []),
        (replace(FULL_BOOK, payees=()), ["payroll"]),
        (replace(FULL_BOOK, contracts=()), ["payroll"]),
        (replace(FULL_BOOK, tokens=()), ["USDC"]),
    ],
)
def test_a_pending_change_names_exactly_the_changed_entries_that_a_request_uses(store, new, names) -> None:
    change_book(store, new)
    assert changed_names(store, intent("Sign", sign=evm_batch(usdc_transfer())), FULL_BOOK) == names
    assert changed_names(store, pay(1, SENDER), FULL_BOOK) == []


def test_a_missing_pending_address_book_is_reported_as_unreadable_changed_entries(store) -> None:
    change_book(store, FULL_BOOK, attached=False)
    assert changed_names(store, pay(1), BOOK) == ["entries that this node cannot read"]


def test_a_warning_lists_five_changed_names_and_counts_the_others(store) -> None:
    change_book(store, AddressBook())
    addresses = [f"0x{str(digit) * 40}" for digit in range(1, 8)]
    payees = tuple(
        NamedRecipient(name, "chain 1", each) for name, each in zip("abcdefg", addresses, strict=True)
    )
    asked = pay(1, USDC, abi_call("split(address[])", [int(each, 16) for each in addresses]))
    assert changed_names(store, asked, AddressBook(payees[:5])) == ["a, b, c, d, e"]
    assert changed_names(store, asked, AddressBook(payees)) == ["a, b, c, d, e and 2 more"]


@pytest.mark.parametrize(
    ("type", "other", "age", "conflicts"),
    [
        ("RoleChange", {"original_main": "signing"}, -1, True),
        ("RoleChange", {"original_main": "signing"}, 0, False),
        ("RoleChange", {"description": "The same outcome"}, -1, False),
        ("PolicyChange", {"new_policy_hash": bytes(32)}, 1, True),
    ],
)
def test_a_later_main_group_settles_only_conflicting_role_changes(lone, store, type, other, age, conflicts):
    asked = intent(type)
    pin_anchor(lone, replace(anchor(), main_since=asked.not_before + age))
    decision_facts.record_approval(store, replace(asked, **other), OPERATOR, now_ms())
    assert sum("CONFLICTING CHANGE" in each for each in warnings(store, asked)) == conflicts


def test_a_policy_change_warns_of_known_and_of_unknown_freezes_separately(store) -> None:
    store.freezes.add(freeze := SignedFreeze(VAULT, card("bob"), now_ms(), "", bytes(64)))
    for lifted, text in ((freeze, "froze the vault"), (replace(freeze, time=1), "never reached this node")):
        change = intent("PolicyChange", min_software=NAMED_FREEZES_SINCE, lifts=(lifted.reference(),))
        assert [text in each for each in warnings(store, change)] == [True]


@pytest.mark.parametrize("manifest", ["{}", ""])
def test_r17_a_delay_counts_from_when_the_holder_could_first_see_the_request(lone, store, manifest) -> None:
    asked = request()
    save(store, asked.intent, manifest=manifest, received_at=5)
    known = take_snapshot(store, lone.data_key, asked, rules())
    assert known.first_seen == (5 if manifest else known.now)


def test_a_snapshot_has_the_node_s_own_approval_and_the_pending_changes_of_a_voter(lone, store) -> None:
    asked = request()
    change_book(store, BOOK)
    digest = save(store, asked.intent, "approve")
    known = take_snapshot(store, lone.data_key, asked, rules())
    assert known.rule_input.approved_at == store.requests.decisions(digest)[0].time
    assert len(known.pending) == 2
    assert not take_snapshot(store, lone.data_key, replace(asked, voter=False), rules()).pending


def test_a_description_has_only_the_context_of_its_own_request_type(store) -> None:
    store.freezes.add(SignedFreeze(VAULT, card("bob"), 1, "", bytes(64)))
    assert load_context(store, intent("PolicyChange")).lifts_freeze
    for asked in (
        intent("Refresh"),
        intent("RoleChange"),
        intent("Recovery"),
        intent("Recovery", retires=()),
    ):
        assert load_context(store, asked) == VaultContext()


def test_a_change_of_the_main_group_is_compared_with_the_old_quorum(vault: VaultHistory) -> None:
    store = vault.members["a"].store
    store.cards.remember(vault.members["b"].card)
    for proposal in (vault.change_role(SIGNING), vault.recover({"c": "x"})):
        assert load_context(store, proposal.intent).old_main == GroupQuorum(2, 3, services=0)
    assert load_context(store, vault.refresh().intent).old_main is None


def test_stored_documents_are_checked_against_the_hashes_in_the_intent(vault: VaultHistory) -> None:
    change, loader = vault.change_policy(erase_grace=1), vault.members["a"].store.attachments.loader
    assert parse_documents(vault.documents(change), VaultContext(), loader).new_policy == change.new_policy
    assert parse_documents(vault.documents(vault.key_gen("xy")), VaultContext(), loader).source is None
    with pytest.raises(WireError):
        parse_documents(vault.documents(replace(change, policy=change.new_policy)), VaultContext(), loader)


def test_a_snapshot_knows_the_vault_and_reads_the_day_s_payments_only_for_a_daily_limit(lone, store) -> None:
    pin_anchor(lone, anchor())
    store.payments.add("00", VAULT, RuleInput(pay(1), now=now_ms()).payments)
    known = take_snapshot(store, lone.data_key, request(), rules(per_day={}))
    assert (known.policy_hash, known.main_group_id) == (anchor().policy_hash, anchor().main_group_id)
    assert (len(known.rule_input.spent), known.source_retired, known.restored) == (1, False, False)
    assert not take_snapshot(store, lone.data_key, request(), rules()).rule_input.spent
    assert not take_snapshot(store, lone.data_key, request("KeyGen"), rules()).source_retired


def test_a_snapshot_has_the_main_group_if_another_group_replaces_one_of_its_holders(vault) -> None:
    def main(group: str, old: str):
        proposal, node = vault.reshare("xy", 2, group, {old: "x"}), vault.members["a"]
        asked = CheckedRequest(proposal.intent, proposal.manifest, proposal.source_manifest, proposal.policy)
        return take_snapshot(node.store, node.data_key, asked, rules()).main

    assert main(SIGNING, "c") == (2, frozenset(vault.ids("abc")))
    assert main(SIGNING, "d") is main(MAIN, "c") is None


def test_a_reshare_snapshot_has_no_main_group_if_the_node_has_no_anchor(lone, store) -> None:
    assert take_snapshot(store, lone.data_key, request("Reshare"), rules()).main is None


def test_a_veto_marks_each_payment_and_each_message_whatever_its_fee_and_nonce(store) -> None:
    def signing(*messages: bytes) -> Intent:
        return pay(1, sign=evm_batch(*messages))

    allowance, text = abi_call("approve(address,uint256)", 7, 1), b"I owe you nothing"
    vetoed = signing(transaction(USDC, allowance), b"\0\1", text, transaction(PAYEE, value=ETH))
    decision_facts.record_veto(store, save(store, vetoed, "reject"))
    faster = replace(EvmTransaction.parse(transaction(USDC, allowance, nonce=8)), gas=50_000).encode()
    assert all(decided(store, signing(each)) for each in (faster, b"\0\1", text))
    assert not any(decided(store, signing(each)) for each in (b"\0\2", b"Another text", usdc_transfer()))


def test_accepting_one_governance_change_does_not_accept_another(store) -> None:
    waive(store, intent("RoleChange").digest().hex(), ["refusal"])
    accepted = [is_waived(store, intent(type), "refusal") for type in ("RoleChange", "PolicyChange")]
    assert accepted == [True, False]


def test_equal_payments_from_two_api_keys_are_flagged_as_a_double_payment(store) -> None:
    approve(store, first := pay(1))
    identify(store, first, "inv-16", requester="cd" * 32)
    identify(store, second := pay(2))
    assert is_unintended_repetition(store, second)


def test_r1_a_restored_service_signer_is_not_suspended(store, monkeypatch) -> None:
    store.set_setting(RESTORED_UNTIL, "9")
    monkeypatch.setattr(store, "card", lambda: card("dave", kind="service"))
    assert not request_warnings.is_restored(store, 0)


def test_a_pending_change_that_first_names_an_address_shows_the_old_description(store) -> None:
    change_book(store, BOOK)
    (shown,) = changed_names(store, pay(1), AddressBook())
    assert shown.startswith('"Pay 1 ETH to')


def test_facts_and_indexed_payments_keep_their_first_time_and_expire(store) -> None:
    for keep_until in (5, 9):
        store.facts.add(Fact("subject", "00", "1", 1, keep_until=keep_until))
    assert [len(store.facts.about("subject", now)) for now in (4, 5)] == [1, 0]
    save(store, first := pay(1))
    for time in (1, 2):
        store.approved_payments.add(first, time)
    assert store.approved_payments.delete_expired(DAY, 1) == 0
    store.approved_payments.add(intent("Refresh"), now_ms())
    assert store.approved_payments.find_equal(pay(2), 2, 1)
    approve(store, pay(3, USDC))
    assert not store.approved_payments.find_equal(pay(2), 2, 1)


@pytest.mark.parametrize(
    ("message", "count"),
    [
        (transaction(PAYEE, value=ETH), 1),
        (transaction(PAYEE, abi_call("claim(uint256)", 1)), 1),
        (transaction(PAYEE, abi_call("deposit()"), ETH), 1),
        (transaction(PAYEE, abi_call("withdraw(uint256)", 0)), 0),
        (b"I owe you nothing", 0),
    ],
)
def test_payments_and_calls_get_a_double_payment_key_but_fees_do_not(message, count) -> None:
    asked = pay(1, sign=evm_batch(message))
    assert len(payment_keys(asked, asked.decoded_payloads[0])) == count


def test_calls_whose_data_is_unknown_are_not_equal_payments() -> None:
    decoded = SimpleNamespace(effects=[ContractCallEffect("Solana", "program", "")])
    assert payment_keys(pay(1), decoded) == set()


@pytest.mark.parametrize(("reason", "shown"), [("theft", ": theft"), ("", ": no reason given")])
def test_the_warning_about_a_lifted_freeze_gives_its_reason(store, reason, shown) -> None:
    store.freezes.add(freeze := SignedFreeze(VAULT, card("bob"), now_ms(), reason, bytes(64)))
    change = intent("PolicyChange", min_software=NAMED_FREEZES_SINCE, lifts=(freeze.reference(),))
    assert warnings(store, change)[0].endswith(shown)


@pytest.mark.unproved
def test_only_the_switch_warns_that_the_history_becomes_proved(store) -> None:
    switching = switch(main := first_key())
    for built, count in ((switching, 1), (change_policy(switching, main), 0)):
        assert sum("SWITCHES TO A PROVED HISTORY" in each for each in warnings(store, built.intent)) == count


def test_a_settlement_is_compared_with_the_policy_of_an_overruled_promotion(store) -> None:
    root = first_key(history=HistoryLink())
    overruled = promote(root, root, new_group(root, root, "signing", "de"))
    store.history.save(documents(overruled), proved=True)
    settlement = change_policy(change_policy(root, root, erase_grace=1), root).settling(overruled)
    assert load_context(store, settlement.intent).earlier_policy == root.policy
