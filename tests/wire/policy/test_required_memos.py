"""Recipients that require a memo, and recipients behind an IBC channel, as entries of an address book."""

import pytest

from tests.chains.evm_builders import PAYEE_TEXT
from tests.chains.library_transactions import COSMOS, HUB, SOLANA
from vaults.policy_input import normalize_rules
from verifier import quorate_verify
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook
from wire.summaries.policy_changes import address_book_changes

PLAIN = {"name": "Exchange", "chain": "Solana", "address": SOLANA["exchange"]}
DEPOSIT = PLAIN | {"memo": "1001"}
IBC = {"name": "Osmosis", "chain": HUB, "address": f"channel-141/{COSMOS['abroad']}"}


def book_of(*payees):
    return AddressBook.from_json({"payees": list(payees), "tokens": []})


@pytest.mark.core
@pytest.mark.parametrize(
    ("payees", "message"),
    [
        ([DEPOSIT, DEPOSIT | {"name": "Broker"}], "with the memo 1001 twice"),
        ([DEPOSIT, PLAIN | {"name": "Broker"}], r"\[1\].memo: is required, because Exchange has the same"),
        ([PLAIN | {"name": "Broker"}, DEPOSIT], r"\[0\].memo: is required"),
        ([DEPOSIT | {"chain": "chain 1", "address": PAYEE_TEXT}], "memo: must be empty"),
        ([IBC | {"address": IBC["address"].replace("-141", "-0141")}], "is not a valid address"),
        ([IBC | {"address": IBC["address"].replace("osmo", "juno")}], "is not a valid address"),
    ],
)
def test_an_entry_that_would_be_ambiguous_or_could_never_be_paid_is_refused(payees, message):
    with pytest.raises(WireError, match=message):
        book_of(*payees)


def test_older_nodes_get_no_address_book_that_they_would_refuse():
    assert [book_of(each).is_inline for each in (PLAIN, DEPOSIT, IBC)] == [True, False, False]


@pytest.mark.parametrize("after", [PLAIN, DEPOSIT | {"memo": "666"}])
def test_r35_changing_or_removing_a_memo_raises_an_alarm(after):
    (row,) = address_book_changes(book_of(DEPOSIT), book_of(after))
    assert row.alarm
    assert row.before.endswith('on Solana with the memo "1001"')
    assert row.after.endswith('with the memo "666"' if "memo" in after else "on Solana")


@pytest.mark.core
def test_normalization_drops_an_empty_memo_and_leaves_other_memos_unchanged():
    payees = [PLAIN | {"memo": ""}, DEPOSIT | {"memo": "Ａ  b"}, IBC]  # noqa: RUF001
    normalized = normalize_rules({"book": {"payees": payees}}, AddressBook(), "")
    assert normalized["book"]["payees"] == [PLAIN, *payees[1:]]


@pytest.mark.core
def test_the_verifier_accepts_an_address_book_with_memos_in_a_receipt():
    book = book_of(DEPOSIT, IBC)
    document = {"attachments": [book.encode().decode()]}
    assert quorate_verify.load_address_book(document, book.hash.hex(), "book") == book.to_json()


@pytest.mark.parametrize("memo", [" 1001", "1001 ", "10\u316401"], ids=ascii)
def test_a_memo_with_characters_that_nobody_sees_is_refused(memo):
    with pytest.raises(WireError, match="memo: must be visible text on one line"):
        book_of(PLAIN | {"memo": memo})
