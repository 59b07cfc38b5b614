"""Builders for a node's local rules, and their verdict on a batch."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from signers.checks.rules.local_policy import LocalPolicy, parse_policy
from signers.checks.rules.rule_input import RuleInput
from signers.errors import RefusalError
from signers.store.tables.spending import SignedPayment
from tests.chains.evm_builders import BOOK
from tests.wire.builders import intent
from wire.intents.sign_batch import SignBatch
from wire.policy.address_book import AddressBook

URL = "https://quorate.example.com"
# 2026-12-20 00:00 UTC.
MIDNIGHT = 1_797_724_800_000
HOUR = 3600 * 1000
DAILY = """
version = 7
[[rule]]
types = ["Sign"]
vaults = ["*"]
requesters = ["*"]
per_day = { ETH = "10.1" }
action = "auto"
"""
ASK, NODE = {"action": "ask"}, {"action": "node"}


def rules(*entries: dict[str, Any], version: int | None = None) -> LocalPolicy:
    """Return a file with these rules. Without `version`, it is current, but needs no safeguards."""
    policy = parse_policy(rules_document(version or 1, *entries), URL)
    return replace(policy, version=version or LocalPolicy.LATEST)


def verdict(
    batch: SignBatch,
    *entries: dict[str, Any],
    at: int = 0,
    day: Sequence[SignedPayment] = (),
    book: AddressBook = BOOK,
) -> str:
    """The action of the rule that fits, or why none does. The rules need no safeguards."""
    asked = intent("Sign", sign=batch)
    try:
        wanted = RuleInput(asked, book, MIDNIGHT + at, load_recent_payments=lambda: day)
        return rules(*entries).rule_for(wanted).action
    except RefusalError as refusal:
        return f"{refusal.code}: {refusal.message}"


def rules_document(version, *rules, **top):
    base = {"types": ["Sign"], "vaults": ["*"], "action": "auto"}
    return {"version": version, "rule": [base | each for each in rules], **top}
