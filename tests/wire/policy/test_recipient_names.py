"""Tests of recipients' names in any script, of names on several chains, and of large address books."""
# ruff: noqa: RUF001

import unicodedata
from dataclasses import replace

import pytest

from chains.solana_token_account import list_token_accounts
from mpc.base58 import b58encode
from signers.errors import sanitize
from tests.chains.evm_builders import PAYEE_TEXT, USDC_TEXT
from tests.wire.builders import many_recipients
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken
from wire.summaries.policy_changes import LOOKALIKE, MAX_ADDRESS_BOOK_ROWS, address_book_changes
from wire.typed_input import normalize_name


def parse_book(*entries):
    payees = [dict(zip(("name", "chain", "address"), entry, strict=True)) for entry in entries]
    return AddressBook.from_json({"payees": payees, "tokens": []}, "book")


@pytest.mark.parametrize(
    "name",
    [
        "株式会社サンプル",
        "ソニーグループ株式会社",
        "三菱UFJ銀行",
        "佐々木・田中ホールディングス第2事業部東京本社経理課",
        "삼성전자(주)",
        "LG전자",
        "टाटा कंसल्टेंसी सर्विसेज़",
        "ශ්\u200dරී ලංකා",
        "شركة أرامكو السعودية",
        "نرم\u200cافزار پارس",
        "บริษัทเจริญโภคภัณฑ์อาหารจำกัด (มหาชน)",
        "SCG แพคเกจจิ้ง",
        "Donaudampfschifffahrtsgesellschaft mbH & Co. KG",
        "Müller-Lüdenscheidt-Verwaltungs-GmbH",
        "Nguyễn Thị Hồng",
        "Acme (UK), Ltd.",
        "Acme (2019) Ltd",
        "A.P. Møller - Mærsk A/S",
        "Yahoo! Inc.",
        "O'Neil",
        "Завод «Победа»",
    ],
)
def test_a_name_in_any_script_and_normal_form_is_stored_and_shown_as_written(name):
    stored = unicodedata.normalize("NFC", name)
    assert normalize_name(unicodedata.normalize("NFD", name)) == stored
    book = parse_book((stored, "chain 1", PAYEE_TEXT))
    assert AddressBook.parse(book.encode()).payees[0].name == sanitize(stored) == stored


@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("p\u0430yroll, Inc.", "mixes characters"),
        ("Acme \u0420\u0430\u0443", "mixes characters"),
        ("\uff50ayroll", "mixes characters"),
        ("pa\u0e40roll", "mixes characters"),
        ("삼성サンプル", "mixes characters"),
        ("pay\u200croll", "U\\+200C"),
        ("نرم\u200c", "U\\+200C"),
        ("pay\u202eroll", "U\\+202E"),
        ("payroll; pay", "U\\+003B"),
        ("WARNING: payroll", "U\\+003A"),
        ("*", "U\\+002A"),
        ("payroll (bc1qw508)", "in parentheses"),
        ("payroll \uff08bc1qw508\uff09", "in parentheses"),
        ("payroll) on Ethereum", "in parentheses"),
        ("payroll, 0x5290 8400 0985", "mistaken for an address"),
        ("TRNHqjeKQxGTCiqZYpLotSzgjLjt", "mistaken for an address"),
        ("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4", "mistaken for an address"),
        ("a, x" + "\u0301" * 5, "too many accents"),
        ("a" * 65, "1 to 64 characters"),
    ],
    ids=ascii,
)
def test_a_name_cannot_pass_for_another_name_or_for_an_address(name, problem):
    with pytest.raises(WireError, match=rf"payees\[0\]\.name: .*{problem}"):
        parse_book((name, "chain 1", PAYEE_TEXT))


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("pay, co", "\u0440\u0430\u0443, \u0441\u043e"),
        ("ロ商事", "口商事"),
        ("نرم\u200cافزار", "نرمافزار"),
        ("O'Neil", "O\u2019Neil"),
        ("acme", "Acme"),
        ("Acme, Inc.", "Acme\ufe0f, Inc."),
        ("Acme, Inc.", "Acme, lnc."),
        ("OKX, Inc.", "0KX, Inc."),
        ("Sage, Inc.", "Sa\u0261e, Inc."),
    ],
    ids=ascii,
)
def test_two_names_that_look_alike_are_refused(first, second):
    with pytest.raises(WireError, match=r"payees\[1\]\.name: looks like"):
        parse_book((first, "chain 1", PAYEE_TEXT), (second, "chain 10", USDC_TEXT))


def test_names_that_differ_visibly_in_capitals_are_accepted():
    assert not parse_book(
        ("MAIL, Inc.", "chain 1", PAYEE_TEXT), ("MALL, Inc.", "chain 1", USDC_TEXT)
    ).is_inline


def test_an_address_book_that_release_0_2_0_accepted_stays_valid():
    book = parse_book(("pay", "chain 1", PAYEE_TEXT), ("\u0440\u0430\u0443", "chain 1", USDC_TEXT))
    assert book.is_inline


def test_a_name_has_one_address_on_each_chain():
    book = parse_book(("acme", "chain 1", PAYEE_TEXT), ("acme", "chain 10", USDC_TEXT))
    assert book.find_recipient("chain 10", USDC_TEXT).name == "acme"
    assert book.find_recipient("chain 10", PAYEE_TEXT) is None
    assert not book.is_inline


def test_every_changed_address_of_a_name_is_listed():
    old = parse_book(("acme", "chain 1", PAYEE_TEXT), ("acme", "chain 10", PAYEE_TEXT))
    new = parse_book(("acme", "chain 1", USDC_TEXT), ("acme", "chain 10", PAYEE_TEXT))
    (row,) = address_book_changes(old, new)
    assert (row.before, row.after, row.alarm) == (
        f"{PAYEE_TEXT} on Ethereum",
        f"{USDC_TEXT} on Ethereum",
        True,
    )


def test_the_riskiest_changes_come_first():
    gone, kept, *added = many_recipients(5)
    old = AddressBook((gone, kept, NamedRecipient("payroll", "chain 1", PAYEE_TEXT)))
    poisoned = NamedRecipient("other", "chain 1", PAYEE_TEXT[:5] + "0" * 34 + PAYEE_TEXT[-3:])
    new = AddressBook((*added, *old.payees[1:], NamedRecipient(kept.name, "chain 10", USDC_TEXT), poisoned))
    rows = address_book_changes(old, new)
    assert [row.what for row in rows] == [f"Recipient {each.name}" for each in (poisoned, kept, *added, gone)]
    assert LOOKALIKE in rows[0].after


def test_r10_many_harmless_changes_cannot_push_a_dangerous_change_out_of_the_summary():
    *suppliers, payroll, rent = many_recipients(MAX_ADDRESS_BOOK_ROWS + 2)
    token = NamedToken("chain 1", USDC_TEXT, "USDC", 6)
    old = AddressBook((*suppliers, payroll, rent), (token,))
    elsewhere = (replace(each, chain="chain 10") for each in suppliers)
    redirected = replace(payroll, address=PAYEE_TEXT)
    new = AddressBook((*suppliers, *elsewhere, redirected, rent), (replace(token, decimals=18),))
    first, second, *_ = address_book_changes(old, new)
    assert (first.what, second.what) == ("Token USDC on Ethereum", f"Recipient {payroll.name}")

    imitation = NamedRecipient(rent.name.capitalize(), "chain 1", PAYEE_TEXT)
    rows = address_book_changes(AddressBook((rent,)), AddressBook((*suppliers, imitation)))
    assert rows[0].what == f"Recipient {imitation.name}"


def test_an_address_book_has_at_most_5000_recipients():
    recipients = many_recipients(5001)
    assert len(AddressBook.parse(AddressBook(recipients[1:]).encode()).payees) == 5000
    with pytest.raises(WireError, match="at most 5000 entries"):
        AddressBook.parse(AddressBook(recipients).encode())
    assert AddressBook(recipients[:100]).is_inline
    assert not AddressBook(recipients[:101]).is_inline


def test_a_large_address_book_resolves_token_accounts_only_for_listed_tokens():
    owners = tuple(NamedRecipient(f"r{n}", "Solana", b58encode(bytes([n + 1]) * 32)) for n in range(101))
    listed, unlisted = (b58encode(bytes([n]) * 32) for n in (200, 201))
    book = AddressBook(owners, (NamedToken("Solana", listed, "USDC", 6),))
    for token, expected in ((listed, owners[-1]), (unlisted, None)):
        for account in list_token_accounts(owners[-1].address, token):
            assert book.find_recipient("Solana", account, token) == expected
