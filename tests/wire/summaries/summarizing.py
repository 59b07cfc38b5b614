"""Helpers that build an approval summary and read its rows."""

from embit import bip32

from chains import addresses
from tests.chains.evm_builders import BOOK
from tests.wire.builders import EXPECTED, intent, policy, rosters
from wire.summaries.approval_summary import summarize_for_approval
from wire.summaries.documents import ParsedDocuments
from wire.summaries.facts import Fact
from wire.summaries.intent_summary import summarize_intent

REQUESTER = Fact("Requester", "olga")
UNKNOWN = "Not in the address book"
ROOT = bip32.HDKey.from_string(EXPECTED[0].extended().encode())
# The key that signs in these tests, derived by an independent library.
KEY = ROOT.derive([0, 1]).key.sec()
SENDER = addresses.ethereum_address(KEY)
STRANGER = "0x" + "22" * 20


def documents_of(type, book=BOOK, **changes):
    rules = policy(book=book)
    new_rules = policy(book=book, required_approvals=3) if type == "PolicyChange" else None
    return ParsedDocuments(
        intent(type, policy_hash=rules.hash(), **changes), *rosters(type), rules, new_rules
    )


def summarize(batch, book=BOOK):
    return summarize_for_approval(summarize_intent(documents_of("Sign", book, sign=batch)), REQUESTER, str)


def rows(summary, section=0):
    """Return each row as its label followed by its parts that are not empty."""
    return [
        (fact.label, *filter(None, (fact.value, fact.address, fact.warning, fact.text, fact.data)))
        for fact in summary.sections[section].facts
    ]
