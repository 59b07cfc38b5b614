"""Decisions on contract calls, on which the nodes and the verifier must agree."""

from tests.chains.call_builders import BOOK, batch_of
from tests.chains.misdecoded_transactions import tier_approvals
from tests.signers.checks.local_rules import verdict
from tests.wire.builders import intent, policy
from verifier import quorate_read as reader
from wire.policy.allowed_calls import AllowedCall
from wire.policy.vault_policy import SpendingTier
from wire.summaries.effects import describe_effect

MOST = {"ETH": "2", "USDC": "1000", "sUSDC": "1000"}
TIER = SpendingTier({symbol: int(amount) * 10**36 for symbol, amount in MOST.items()}, 3)


def vault_policy(calls=(), book=BOOK):
    defaults = {"arguments": {}, "payable": False, "suffix": False}
    entries = ({name: value for name, value in each.items() if name != "approve"} for each in calls)
    return policy(
        book=book, spending=(TIER,), calls=tuple(AllowedCall.from_json(defaults | each) for each in entries)
    )


def describe(content, book=BOOK):
    """Return the sentences for a request, on which the nodes and the verifier must agree."""
    asked = intent("Sign", sign=batch_of(content))
    sentences = [describe_effect(effect, book) for effect in asked.decoded_payloads[0].effects]
    names = reader.Book.of(vault_policy(book=book).to_full_json())
    assert [reader.say(each, names) for each in reader.readings(asked.to_json())[0].effects] == sentences
    return sentences


def tier(content, calls=(), book=BOOK):
    """Return the approvals that the tier requires, on which the nodes and the verifier must agree."""
    asked, document = intent("Sign", sign=batch_of(content)), vault_policy(calls, book)
    count = tier_approvals(document, asked)
    assert reader.approvals_to_pay(document.to_full_json(), reader.readings(asked.to_json())) == count
    return count


def decide(content, rule, book=BOOK, **options):
    describe(content, book)
    tier(content, rule.get("calls", ()), book)
    return verdict(batch_of(content), rule, book=book, **options)
