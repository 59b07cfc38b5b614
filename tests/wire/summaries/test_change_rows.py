"""The rows that tell approvers what a request changes in a group or in the vault policy."""

from dataclasses import replace

import pytest

from tests.chains.evm_builders import BOOK, PAYEE_TEXT
from tests.wire.builders import many_recipients, policy
from tests.wire.summaries.summarizing import STRANGER, documents_of
from wire.codec.fields import WireError
from wire.intents.intent import REQUEST_TYPES
from wire.policy.address_book import AddressBook, NamedContract, NamedRecipient
from wire.policy.vault_policy import SpendingTier
from wire.summaries.changes import JOINS, SHARE_EPOCH, list_changes, member_changes
from wire.summaries.policy_changes import MAX_ADDRESS_BOOK_ROWS, policy_changes


def changes_of(type):
    return {row.what: (row.before, row.after) for row in list_changes(documents_of(type))}


def compare(field, old, new):
    """Return the rows of a PolicyChange that changes one field."""
    before, after = (policy(**{field: value}) for value in (old, new))
    return list(policy_changes(replace(documents_of("PolicyChange"), policy=before, new_policy=after)))


def test_only_a_role_change_has_a_row_for_the_role():
    assert [type for type in REQUEST_TYPES if "Group role" in changes_of(type)] == ["RoleChange"]


def test_a_new_group_has_no_earlier_epoch():
    assert [changes_of(type)[SHARE_EPOCH] for type in ("KeyGen", "Refresh")] == [("none", "1"), ("1", "2")]


@pytest.mark.core
def test_a_first_key_cannot_be_shown_with_a_source_group():
    documents = documents_of("KeyGen")
    documents.check_hashes()
    with pytest.raises(WireError, match=r"source\.manifest_hash"):
        replace(documents, source=documents.manifest).check_hashes()


@pytest.mark.core
def test_changed_creators_are_listed_by_role():
    (row,) = compare("creators", {"Sign": ()}, {"Sign": ("admin", "robot")})
    assert (row.before, row.after, row.alarm) == ("nobody", "administrators, service accounts", True)


@pytest.mark.core
@pytest.mark.parametrize(
    ("above", "approvals", "alarm"), [(4, 4, False), (5, 5, False), (6, 4, True), (5, 3, True)]
)
def test_r35_a_changed_tier_raises_an_alarm_only_if_a_payment_needs_fewer_approvals(above, approvals, alarm):
    (row,) = compare("spending", (SpendingTier({"ETH": 5}, 4),), (SpendingTier({"ETH": above}, approvals),))
    assert (row.what, row.alarm) == ("Approvals required for a payment", alarm)


@pytest.mark.core
def test_a_shortened_list_of_new_recipients_counts_the_lookalikes():
    lookalike = NamedRecipient("wages", "chain 1", f"{PAYEE_TEXT[:5]}{'0' * 34}{PAYEE_TEXT[-3:]}")
    recipients = (*BOOK.payees, *many_recipients(MAX_ADDRESS_BOOK_ROWS), lookalike)
    total, *_ = compare("book", BOOK, replace(BOOK, payees=recipients))
    assert "1 look like a known address" in total.after


@pytest.mark.parametrize(("asset", "ending"), [("", "no descriptor"), ("ETH", "the underlying token ETH")])
def test_a_new_contract_names_its_underlying_token_if_it_has_one(asset, ending):
    contract = NamedContract("Savings", "chain 1", STRANGER, asset=asset)
    (row,) = compare("book", AddressBook(), AddressBook(contracts=(contract,)))
    assert row.after.endswith(ending)


def test_every_holder_of_a_first_key_joins():
    assert {each.fate for each in member_changes(documents_of("KeyGen"))} == {JOINS}
