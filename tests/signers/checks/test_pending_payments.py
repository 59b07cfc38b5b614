"""Payments under a PolicyChange that the node has approved and the coordinator withholds (R12, R35)."""

from dataclasses import replace

import pytest

from tests.chains.evm_builders import BOOK, ETH, PAYEE, USDC_TEXT, abi_call, transaction, usdc_transfer
from tests.signers.checks.client_requests import RULE
from tests.signers.fake_coordinator import SUCCEEDED
from tests.signers.holder_actions import approve_and_withhold, change_policy, write_policies
from tests.signers.node_records import renderings, stored_record
from tests.wire.batch_builders import evm_batch
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken

pytestmark = pytest.mark.security

AUTO = f'{RULE}requesters = ["*"]\naction = "auto"\n'
RULES = (
    f'version = 7\n{AUTO}to = ["payroll"]\nper_day = {{ ETH = "50" }}\n{AUTO}per_day = {{ ETH = "2.1" }}\n'
    '[[rule]]\ntypes = ["Sign", "PolicyChange"]\nvaults = ["*"]\naction = "ask"\n'
)
STRANGER = b"\x11" * 20
NO_PAYROLL = AddressBook((), BOOK.tokens)


@pytest.fixture
def listed(keyed):
    write_policies(keyed, RULES)
    keyed.approve(listing := change_policy(keyed, book=BOOK), "a", "b")
    keyed.announce()
    keyed.ask.policy = listing.new_policy
    return keyed


@pytest.mark.paired
def test_the_daily_limit_after_the_change_holds_for_payments_that_start_together(listed):
    approve_and_withhold(listed, change_policy(listed, book=NO_PAYROLL), "a", "b")
    payments = [listed.ask.sign(evm_batch(transaction(PAYEE, value=ETH, nonce=nonce))) for nonce in range(4)]
    for _ in range(8):
        listed.sync("a", "b")
    assert sum(payment.state == SUCCEEDED for payment in payments) == 2


@pytest.mark.parametrize(
    ("book", "message", "named"),
    [
        (NO_PAYROLL, transaction(PAYEE, value=60 * ETH), "payroll"),
        (NO_PAYROLL, transaction(STRANGER, abi_call("pay(address)", int.from_bytes(PAYEE))), "payroll"),
        (NO_PAYROLL, transaction(STRANGER, value=60 * ETH), ""),
        (replace(BOOK, tokens=(NamedToken("chain 1", USDC_TEXT, "USDC", 18),)), usdc_transfer(), "USDC"),
        (replace(BOOK, tokens=()), transaction(PAYEE, value=60 * ETH), ""),
        (
            replace(BOOK, payees=(NamedRecipient("payroll", "chain 1", f"0x{STRANGER.hex()}"),)),
            transaction(STRANGER, value=60 * ETH),
            '"Pay 60 ETH to',
        ),
    ],
    ids=["recipient", "argument", "other recipient", "token", "other token", "new address"],
)
def test_an_entry_that_the_change_touches_has_a_warning_and_needs_the_node(listed, book, message, named):
    approve_and_withhold(listed, change_policy(listed, book=book), "a", "b")
    request = listed.ask.sign(evm_batch(message))
    for text in renderings(listed, request):
        assert ("ADDRESS BOOK CHANGED" in text) == bool(named)
        assert not named or f"this request uses: {named}" in text
    checked = listed.nodes["a"].check(stored_record(listed, request))
    assert (checked.by_code, len(checked.verdict.warnings)) == (not named, bool(named))
