"""Tests of which combinations of entries a rule in policy.toml may have, and of which rule decides."""

from dataclasses import replace
from typing import Any

import pytest

from signers.checks.rules.rule_input import RuleInput
from signers.errors import NodeError, RefusalError
from tests.chains.eip712_builders import OWNER_TEXT, safe_transaction
from tests.chains.evm_builders import ETH, PAYEE, transaction
from tests.chains.safe_builders import NEW_OWNER
from tests.refusals import refusal_code
from tests.signers.checks.local_rules import rules, verdict
from tests.signers.vault_history import VaultHistory
from tests.wire.batch_builders import evm_batch, typed_data_batch
from tests.wire.builders import intent

PAYROLL = {"to": ["payroll"], "most": {"ETH": "1"}}


@pytest.mark.parametrize(
    ("entries", "faulty"),
    [
        ({"types": ["Refresh"], "paths": ["m/0"]}, "paths"),
        ({"types": ["Refresh"], "bare_digests": True}, "bare_digests"),
        (PAYROLL | {"types": ["Sign", "Reshare"], "action": "passkey"}, "action"),
    ],
)
def test_entries_for_signatures_are_refused_in_rules_for_other_types(
    entries: dict[str, Any], faulty: str
) -> None:
    with pytest.raises(NodeError, match=rf"rule\[0\]\.{faulty}: ") as caught:
        rules(entries)
    assert caught.value.code == "bad_policy"


@pytest.mark.parametrize(
    ("entries", "expected"),
    [
        ({"action": "auto"}, True),
        (PAYROLL | {"action": "passkey"}, True),
        ({"action": "ask"}, False),
        ({"action": "node"}, False),
        ({"action": "auto", "types": ["Refresh"]}, False),
    ],
)
def test_only_automatic_and_passkey_rules_for_signatures_pay_unattended(
    entries: dict[str, Any], expected: bool
) -> None:
    assert rules(entries).rules[0].pays_unattended is expected


def test_version_3_lets_a_rule_that_asks_pay_anybody() -> None:
    assert rules({"action": "ask", "to": ["*"]}, version=7).rules[0].find_missing_safeguards() == {}


def test_a_rule_without_requesters_still_matches_its_other_types() -> None:
    assert rules({"types": ["Sign", "Refresh"], "requesters": []}).find_unreachable_rules("") == {}


def test_r35_a_payment_above_the_limit_of_a_rule_goes_to_the_next_rule() -> None:
    for value, action in ((ETH // 2, "auto"), (2 * ETH, "ask")):
        assert verdict(evm_batch(transaction(PAYEE, value=value)), PAYROLL, {"action": "ask"}) == action


def test_r35_a_payment_outside_the_hours_of_a_rule_goes_to_the_next_rule() -> None:
    batch = evm_batch(transaction(PAYEE, value=1))
    for hours, action in (("00:00-01:00", "auto"), ("08:00-18:00", "ask")):
        assert verdict(batch, {"hours": hours}, {"action": "ask"}) == action


@pytest.mark.parametrize("version", [1, 2])
def test_r34_a_change_of_safe_owners_goes_to_the_rule_that_asks(version: int) -> None:
    change = intent("Sign", sign=typed_data_batch(safe_transaction(OWNER_TEXT, NEW_OWNER)))
    policy = rules({"bare_digests": True}, {"action": "ask"}, version=version)
    assert policy.rule_for(RuleInput(change)).action == "ask"


def test_a_refusal_says_why_no_rule_matches() -> None:
    owner_change = typed_data_batch(safe_transaction(OWNER_TEXT, NEW_OWNER))
    assert "who controls a Safe" in verdict(owner_change, {})
    assert "denied by default" in verdict(owner_change, {"types": ["Refresh"]})
    assert "cannot be decoded" in verdict(evm_batch(b"\xff"), {})


def test_the_minimum_threshold_applies_to_the_new_group_and_not_to_its_source(vault: VaultHistory) -> None:
    policy = rules({"types": ["KeyGenFromKeyGroup"], "action": "ask", "minimum_threshold": 3})
    strong = vault.share_to("dxy", 3).intent
    assert policy.rule_for(RuleInput(strong)).action == "ask"
    weak = vault.share_to("dxy", 2).intent
    assert weak.source is not None
    from_strong_source = RuleInput(replace(weak, source=replace(weak.source, threshold=3)))
    assert refusal_code(RefusalError, lambda: policy.rule_for(from_strong_source)) == "threshold_below_floor"
