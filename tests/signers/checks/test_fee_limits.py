"""Tests of fee limits, and of what `per_day` counts in addition to payments (R35)."""

from pathlib import Path

import pytest

from chains import evm_networks
from chains.amounts import format_decimal
from signers.checks.rules.rule_input import RuleInput
from signers.store.tables.requests import CODE
from signers.workflow.requests.request_status import waits_for_holder
from tests.chains.evm_builders import (
    BOOK,
    ETH,
    GWEI,
    PAYEE,
    USDC,
    abi_call,
    transaction,
    transaction_with_fee,
    usdc_transfer,
)
from tests.quorate.accounts.authenticator import Authenticator
from tests.signers.checks.local_rules import HOUR, MIDNIGHT, rules, verdict
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import list_payroll, vote
from tests.signers.node_records import stored_decision, stored_record
from tests.signers.sign_requests import sync_until_ended
from tests.wire.batch_builders import evm_batch
from tests.wire.builders import intent
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken
from wire.policy.fee_limits import DEFAULT_FEES

pytestmark = pytest.mark.security

PAYROLL = {"to": ["payroll"]}


@pytest.mark.parametrize(
    "rule",
    [
        PAYROLL,
        {"most": {"ETH": "1"}},
        {"per_day": {"ETH": "1"}},
        PAYROLL | {"most": {"ETH": "1"}, "action": "passkey"},
        {"fee": {"SOL": "1"}},
    ],
)
def test_r35_unattended_payment_rules_have_a_default_fee_limit(rule):
    assert verdict(evm_batch(transaction_with_fee(30_000_000 * GWEI)), rule) == rule.get("action", "auto")
    said = verdict(evm_batch(transaction_with_fee(30_000_001 * GWEI)), rule)
    assert "a fee of up to 0.030000001 ETH in one transaction: the limit is 0.03 ETH" in said


def test_r35_the_fee_limit_applies_to_each_transaction_of_a_request():
    rule, cent = PAYROLL | {"fee": {"ETH": "0.01"}}, ETH // 100
    assert verdict(evm_batch(transaction_with_fee(cent), transaction_with_fee(cent, nonce=8)), rule) == "auto"
    above = evm_batch(transaction_with_fee(GWEI), transaction_with_fee(cent + GWEI, nonce=8))
    assert verdict(above, rule).startswith("no_rule")
    assert verdict(above, rule, {"action": "ask"}) == "ask"
    assert verdict(evm_batch(transaction_with_fee(ETH)), PAYROLL | {"fee": {"ETH": "1"}}) == "auto"


def test_rules_that_ask_and_rules_without_limits_have_no_default_fee_limit():
    assert verdict(evm_batch(transaction_with_fee(ETH)), PAYROLL | {"action": "ask"}) == "ask"
    assert verdict(evm_batch(transaction_with_fee(ETH)), {}) == "auto"
    assert verdict(evm_batch(transaction_with_fee(ETH)), {"action": "ask", "fee": {"ETH": "0.5"}}).startswith(
        "no_rule"
    )
    assert verdict(evm_batch(b"\x19Ethereum Signed Message:\n5hello"), {"fee": {"ETH": "0"}}) == "auto"


def test_r35_a_coin_without_a_default_needs_a_limit():
    book = AddressBook(
        (NamedRecipient("payroll", "chain 5", BOOK.payees[0].address),),
        (NamedToken("chain 5", "", "GO", 18),),
    )
    paid = evm_batch(transaction_with_fee(ETH, chain=5))
    assert "the limit is 0 GO" in verdict(paid, PAYROLL, book=book)
    assert verdict(paid, PAYROLL | {"fee": {"GO": "1"}}, book=book) == "auto"
    assert verdict(paid, PAYROLL | {"most": {"GO": "1"}}, book=book).startswith("no_rule")
    assert verdict(paid, {"most": {"GO": "1"}, "fee": {"ETH": "1"}}, book=book).startswith("no_rule")
    assert "not in the vault's address book" in verdict(paid, {"fee": {"ETH": "1"}})


def test_every_known_coin_has_a_documented_default_that_covers_a_token_transfer():
    assert DEFAULT_FEES.keys() == evm_networks.NATIVE_SYMBOLS
    manual = Path("docs/reference/policy.md").read_text()
    assert f"| coin | {' | '.join(DEFAULT_FEES)} |" in manual
    assert f"| default `fee` | {' | '.join(map(format_decimal, DEFAULT_FEES.values()))} |" in manual
    for network in evm_networks.NETWORKS.values():
        paid = evm_batch(transaction_with_fee(100_000 * (3 * 50 + 2) * GWEI, chain=network.id))
        said = verdict(paid, {"to": ["*"]})
        assert said == "auto" if network.symbol in DEFAULT_FEES else f"limit is 0 {network.symbol}" in said


def test_a_rule_for_higher_fees_is_not_hidden_by_the_default():
    assert not rules(PAYROLL, PAYROLL | {"action": "ask"}).find_unreachable_rules("")
    assert not rules(PAYROLL, PAYROLL | {"fee": {"ETH": "1"}}).find_unreachable_rules("")
    assert rules(PAYROLL | {"fee": {"ETH": "1"}}, PAYROLL).find_unreachable_rules("").keys() == {1}


@pytest.mark.parametrize(
    "allowance",
    [
        abi_call("approve(address,uint256)", 9, 40_000 * 10**6),
        abi_call("increaseAllowance(address,uint256)", 9, 40_000 * 10**6),
        abi_call("approve(address,uint256)", 9, 2**256 - 1),
        abi_call("setApprovalForAll(address,bool)", 9, 1),
    ],
)
def test_r35_allowances_count_towards_the_daily_limit(allowance):
    rule = PAYROLL | {"per_day": {"USDC": "50000", "ETH": "1"}}
    earlier = intent("Sign", sign=evm_batch(transaction(USDC, allowance, nonce=1)))
    day = RuleInput(earlier, BOOK, MIDNIGHT - HOUR).payments
    assert verdict(evm_batch(usdc_transfer()), rule, day=day).startswith("not_now")
    assert verdict(evm_batch(transaction(PAYEE, value=1)), rule, day=day) == "auto"


@pytest.mark.paired
@pytest.mark.parametrize(("first", "second"), [("passkey", "ask"), ("ask", "node")])
def test_r35_the_daily_limit_also_applies_to_approvals_collected_in_advance(keyed, first, second):
    device, rule = Authenticator(), '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\n'
    node, limits = keyed.nodes["a"], 'to = ["payroll"]\nmost = { ETH = "1" }\nper_day = { ETH = "1" }\n'
    list_payroll(keyed)
    node.add_passkey(device.credential("blue key"))
    (keyed.state("a") / "policy.toml").write_text(
        f'version = 7\n{rule}{limits}action = "{first}"\n{rule}action = "{second}"\n'
    )
    asked = [
        keyed.ask.sign(evm_batch(transaction(PAYEE, value=ETH * 9 // 10 + n, nonce=n))) for n in range(2)
    ]
    keyed.sync("a")
    for request in asked:
        if first == "passkey":
            node.passkey_handler.receive([vote(keyed, request, device)])
        else:
            node.decisions.approve_by_code(node.check(stored_record(keyed, request)))
            assert node.store.requests.decision_origin(request.digest, keyed.node_id("a")) == CODE
    keyed.sync("a")
    assert all(stored_decision(keyed, each) for each in asked)
    for request in asked:
        keyed.approve(request, "b")
        sync_until_ended(keyed, request)
    assert [each.state == SUCCEEDED for each in asked] == [True, False]
    late = asked[1]
    keyed.sync("a")
    assert (late.ceremony.reason, waits_for_holder(node.store, stored_record(keyed, late))) == (
        "not_automatic",
        True,
    )
    node.approve(stored_record(keyed, late))
    keyed.mailbox.attempt(late)
    sync_until_ended(keyed, late)
    assert late.state == SUCCEEDED
