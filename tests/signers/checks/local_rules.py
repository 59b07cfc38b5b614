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
version = 2
[[rule]]
types = ["Sign"]
vaults = ["*"]
per_day = { ETH = "10.1" }
action = "auto"
"""
ASK, NODE = {"action": "ask"}, {"action": "node"}


def rules(*entries: dict[str, Any], version: int = 2) -> LocalPolicy:
    base = {"types": ["Sign"], "vaults": ["*"], "action": "auto"}
    return parse_policy({"version": version, "rule": [base | each for each in entries]}, URL)


def verdict(
    batch: SignBatch,
    *entries: dict[str, Any],
    at: int = 0,
    day: Sequence[SignedPayment] = (),
    book: AddressBook = BOOK,
    version: int = 2,
) -> str:
    """The action of the rule that fits, or why none does. The rules need no safeguards in any version."""
    asked = intent("Sign", sign=batch)
    try:
        wanted = RuleInput(asked, book, MIDNIGHT + at, load_recent_payments=lambda: day)
        return replace(rules(*entries), version=version).rule_for(wanted).action
    except RefusalError as refusal:
        return f"{refusal.code}: {refusal.message}"


def rules_document(version, *rules, **top):
    base = {"types": ["Sign"], "vaults": ["*"], "action": "auto"}
    return {"version": version, "rule": [base | each for each in rules], **top}
