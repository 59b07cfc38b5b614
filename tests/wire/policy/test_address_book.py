"""Tests of a vault's address book: strict parsing, and names shown next to the addresses in the signed bytes
(R35).
"""

from functools import partial
from typing import Any
from unittest.mock import Mock

import pytest

from chains.decoders.effects import AllowanceEffect, Asset, PaymentEffect, TextEffect, UnknownEffect
from chains.decoders.registry import decode_effects
from chains.solana_token_account import TOKEN_ACCOUNT_LABEL, list_token_accounts, name_unstated_token
from mpc.base58 import b58encode, b58encode_check
from mpc.bech32 import is_segwit_address, segwit_address
from tests.chains.decoders.sentences import effect_sentences
from tests.chains.evm_builders import (
    BOOK,
    PAYEE,
    PAYEE_TEXT,
    USDC,
    USDC_TEXT,
    abi_call,
    transaction,
    usdc_transfer,
)
from tests.wire.contract_builders import SWAP, book_with
from wire.codec.fields import WireError
from wire.policy import address_book
from wire.policy.address_book import (
    EMPTY_ADDRESS_BOOK,
    AddressBook,
    AttachedAddressBook,
    NamedRecipient,
    NamedToken,
    list_descriptor_hashes,
)
from wire.policy.spending import total_spent
from wire.summaries.effects import summarize_effects

FEE = "Pay a fee of at most 0.004 ETH."
BITCOIN = segwit_address("bc", 0, PAYEE)


named_sentences = partial(effect_sentences, book=BOOK)


def test_a_payment_is_described_with_address_book_names_and_the_full_address() -> None:
    assert named_sentences(usdc_transfer()) == [
        f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum.",
        FEE,
    ]
    assert summarize_effects([decode_effects("ecdsa", "keccak256", usdc_transfer())], BOOK) == (
        f"Pay 12,500 USDC to payroll ({PAYEE_TEXT}) on Ethereum; pay a fee of at most 0.004 ETH."
    )
    # The same address and contract are others on another chain.
    elsewhere = transaction(USDC, abi_call("transfer(address,uint256)", int.from_bytes(PAYEE), 5), chain=137)
    assert (
        named_sentences(elsewhere)[0] == f"Pay 5 base units of token {USDC_TEXT} to {PAYEE_TEXT} on Polygon."
    )


def test_an_approve_call_on_a_listed_token_is_described_as_a_token_allowance() -> None:
    allow = abi_call("approve(address,uint256)", int.from_bytes(PAYEE), 2**256 - 1)
    assert named_sentences(transaction(USDC, allow))[0] == (
        f"Allow payroll ({PAYEE_TEXT}) to spend an unlimited amount of USDC on Ethereum, with no expiry."
    )


def test_an_unknown_chain_takes_its_coin_symbol_from_the_address_book() -> None:
    book = AddressBook(tokens=(NamedToken("chain 777", "", "ETH", 18),))
    payment = transaction(PAYEE, value=10**18, chain=777)
    assert named_sentences(payment, book=book) == [f"Pay 1 ETH to {PAYEE_TEXT} on chain 777.", FEE]


@pytest.mark.parametrize(
    ("address", "warned"),
    [
        ("0x529" + "0" * 34 + "EE7", True),
        ("0x529" + "0" * 34 + "EE8", False),
        ("0x528" + "0" * 34 + "EE7", False),
        (PAYEE_TEXT, False),
    ],
)
def test_a_payment_to_a_lookalike_address_is_listed_first_with_a_warning(address: str, warned: bool) -> None:
    payments = [
        [PaymentEffect(Asset("chain 1", symbol="ETH", decimals=18), 1, to)] for to in (USDC_TEXT, address)
    ]
    words = summarize_effects(payments, BOOK)
    assert (f"WARNING: this address only resembles payroll, whose address is {PAYEE_TEXT}" in words) is warned
    assert words.index(address) < words.index(USDC_TEXT) or not warned


ENTRY = {"name": "payroll", "chain": "chain 1", "address": PAYEE_TEXT}
USDC_ENTRY = {"chain": "chain 1", "contract": USDC_TEXT, "symbol": "USDC", "decimals": 6}


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"name": "payroll (0x52)"}, "name: must consist of words"),
        ({"name": "pay  roll"}, "name: must consist of words"),
        ({"name": "pay\u200broll"}, "name: must consist of words"),
        ({"name": PAYEE_TEXT[:22]}, "name: must consist of words of at most 20"),
        ({"name": "p\u0430yroll"}, "name: mixes characters"),
        ({"chain": "ethereum"}, 'chain: must be "chain 1"'),
        ({"chain": "chain 01"}, "chain: must be"),
        ({"chain": "Solana"}, "address: is not a valid address on Solana"),
        ({"chain": "Bitcoin"}, "address: is not a valid address on Bitcoin"),
        ({"chain": "Bitcoin", "address": BITCOIN[:-1] + "q"}, "address: is not a valid address on Bitcoin"),
        ({"address": PAYEE_TEXT[:-1]}, "address: must be 0x followed by 40"),
        (
            {"address": PAYEE_TEXT.replace("E", "e", 1)},
            "address: does not have a valid EIP-55 checksum: copy it again",
        ),
        ({"address": PAYEE_TEXT.lower()}, f"address: does not have .* with its checksum, {PAYEE_TEXT}"),
    ],
    ids=str,
)
def test_a_recipient_with_an_invalid_or_noncanonical_field_is_refused(
    changes: dict[str, str], field: str
) -> None:
    with pytest.raises(WireError, match=rf"payee\.{field}"):
        NamedRecipient.from_json(ENTRY | changes, "payee")


@pytest.mark.parametrize(
    "address", [BITCOIN, segwit_address("bc", 1, bytes(32)), b58encode_check(b"\5" + PAYEE)]
)
def test_bitcoin_addresses_with_a_valid_checksum_are_accepted_as_recipients(address: str) -> None:
    assert NamedRecipient.from_json(ENTRY | {"chain": "Bitcoin", "address": address}).address == address
    assert not is_segwit_address(BITCOIN.upper(), "bc")


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"symbol": "eth"}, "symbol: eth is reserved for a chain's native coin"),
        ({"symbol": "US DC"}, "symbol: must be"),
        ({"decimals": 37}, "decimals"),
        ({"contract": ""}, "contract: is required"),
        ({"contract": USDC_TEXT.lower()}, "contract: does not have a valid EIP-55 checksum"),
    ],
    ids=str,
)
def test_a_token_with_a_reserved_symbol_or_an_invalid_field_is_refused(
    changes: dict[str, Any], field: str
) -> None:
    with pytest.raises(WireError, match=rf"token\.{field}"):
        NamedToken.from_json(USDC_ENTRY | changes, "token")


@pytest.mark.parametrize(
    ("payees", "tokens", "twice"),
    [
        ([ENTRY, ENTRY | {"name": "other"}], [], "payees: contains chain 1 0x529"),
        (
            [ENTRY, {"name": "PayRoll", "chain": "chain 1", "address": USDC_TEXT}],
            [],
            "payees: contains payroll on chain 1 twice",
        ),
        ([], [USDC_ENTRY, USDC_ENTRY | {"contract": PAYEE_TEXT}], "tokens: contains chain 1 usdc twice"),
    ],
)
def test_duplicate_names_or_addresses_in_an_address_book_are_refused(
    payees: list[Any], tokens: list[Any], twice: str
) -> None:
    with pytest.raises(WireError, match=twice):
        AddressBook.from_json({"payees": payees, "tokens": tokens}, "book")


def test_totals_are_exact_across_chains_and_undefined_with_an_unknown_effect() -> None:
    other = NamedToken("chain 56", USDC_TEXT, "USDC", 18)
    book = AddressBook(tokens=(*BOOK.tokens, other))
    here, there = Asset("chain 1", USDC_TEXT), Asset("chain 56", USDC_TEXT)
    assert total_spent(
        [PaymentEffect(here, 1, "a"), PaymentEffect(there, 1, "b"), TextEffect("hello")], book
    ) == {"USDC": 10**30 + 10**18}
    assert total_spent([AllowanceEffect(here, 5, "a")], book) == {"USDC": 5 * 10**30}
    for unknown in (
        UnknownEffect("bytes"),
        AllowanceEffect(here, None, "a"),
        PaymentEffect(Asset("chain 1", PAYEE_TEXT), 1, "a"),
        PaymentEffect(Asset("chain 1", USDC_TEXT, number=7), 1, "a"),
        # The message says how the token counts, and the book does not agree.
        PaymentEffect(Asset("chain 1", USDC_TEXT, decimals=18), 1, "a"),
    ):
        assert total_spent([PaymentEffect(here, 1, "a"), unknown], book) is None
    assert not EMPTY_ADDRESS_BOOK


@pytest.mark.core
@pytest.mark.parametrize("contract", ["ua", "u atom"])
def test_a_cosmos_token_must_be_named_by_its_denomination(contract: str) -> None:
    with pytest.raises(WireError, match="contract: must be the coin's denomination"):
        NamedToken.from_json(USDC_ENTRY | {"chain": "cosmoshub-4 (Cosmos)", "contract": contract})


@pytest.mark.core
def test_an_address_book_that_older_nodes_can_read_does_not_become_an_attachment() -> None:
    assert BOOK.with_descriptors(()) is BOOK


@pytest.mark.core
def test_an_attached_address_book_can_be_hashed_and_printed_without_its_attachment() -> None:
    books = [AttachedAddressBook(each) for each in (BOOK.hash, BOOK.hash, bytes(32))]
    assert len(set(books)) == 2
    assert BOOK.hash.hex() in repr(books[0])


@pytest.mark.core
def test_an_invalid_address_book_names_no_descriptors() -> None:
    book = book_with(SWAP).load()
    text = book.encode().decode()
    assert list_descriptor_hashes(text) == (book.contracts[0].descriptor,)
    assert (
        list_descriptor_hashes(text[:-1]) == list_descriptor_hashes(text.replace("chain 1", "chain 01")) == ()
    )


def test_a_recipient_with_a_memo_is_found_only_by_that_memo_alone() -> None:
    exchange = NamedRecipient("exchange", "Solana", b58encode(b"\x01" * 32), "17")
    find = partial(AddressBook((exchange,)).find_recipient, "Solana", exchange.address)
    assert find(memos=("17",)) == exchange
    assert [find(memos=memos) for memos in ((), ("18",), ("17", "18"))] == [None] * 3


def test_a_token_account_names_its_owner_only_for_the_mint_that_is_paid() -> None:
    owner, sender, mint, other = (b58encode(bytes([n]) * 32) for n in range(1, 5))
    recipient = NamedRecipient("payroll", "Solana", owner)
    book = AddressBook((recipient,), (*BOOK.tokens, NamedToken("Solana", mint, "USDC", 6)))
    find = partial(book.find_recipient, "Solana", list_token_accounts(owner, mint)[0])

    def unstated(token: str) -> str:
        return name_unstated_token(
            list_token_accounts(sender, token)[0].removeprefix(TOKEN_ACCOUNT_LABEL), sender
        )

    assert find(mint) == find(unstated(mint)) == recipient
    assert [find(token) for token in ("", other, unstated(other))] == [None] * 3
    assert book.resolve_token("Solana", unstated(other)) == unstated(other)
    assert book.find_recipient("Solana", list_token_accounts(owner, "")[0]) is None


def test_an_nft_or_an_asset_with_other_decimals_does_not_get_a_listed_symbol() -> None:
    token = partial(Asset, "chain 1", USDC_TEXT)
    assert BOOK.symbol_and_decimals(token()) == BOOK.symbol_and_decimals(token(decimals=6)) == ("USDC", 6)
    assert BOOK.symbol_and_decimals(token(decimals=18)) is None
    assert BOOK.symbol_and_decimals(token(number=1)) is None
    assert BOOK.symbol_and_decimals(Asset("Bitcoin", symbol="sat")) == ("sat", 0)


def test_an_attached_address_book_equals_only_an_address_book_with_its_hash() -> None:
    attached = AttachedAddressBook(BOOK.hash)
    assert [attached == other for other in (BOOK, EMPTY_ADDRESS_BOOK, None)] == [True, False, False]


OWNER, OTHER_OWNER, MINT, UNLISTED_MINT = (b58encode(bytes([number]) * 32) for number in range(1, 5))


def solana_book() -> AddressBook:
    recipients = NamedRecipient("payroll", "Solana", OWNER), NamedRecipient("rent", "Solana", OTHER_OWNER)
    return AddressBook(recipients, (NamedToken("Solana", MINT, "USDC", 6),))


@pytest.mark.parametrize(
    ("mint", "limit", "is_named"), [(UNLISTED_MINT, 2, True), (UNLISTED_MINT, 1, False), (MINT, 1, True)]
)
def test_above_the_limit_of_recipients_only_the_accounts_of_listed_tokens_are_named(
    monkeypatch: pytest.MonkeyPatch, mint: str, limit: int, is_named: bool
) -> None:
    monkeypatch.setattr(address_book, "_MAX_DERIVED_OWNERS", limit)
    assert bool(solana_book().find_recipient("Solana", list_token_accounts(OWNER, mint)[0], mint)) == is_named


@pytest.mark.parametrize("mint", [MINT, UNLISTED_MINT])
def test_only_the_accounts_of_listed_tokens_are_cached(monkeypatch: pytest.MonkeyPatch, mint: str) -> None:
    """A requester could otherwise fill the memory by naming ever more tokens."""
    find = partial(solana_book().find_recipient, "Solana", list_token_accounts(OWNER, mint)[0], mint)
    assert find()
    monkeypatch.setattr(address_book, "list_token_accounts", derive := Mock(wraps=list_token_accounts))
    assert find()
    assert derive.called == (mint == UNLISTED_MINT)


def test_a_regtest_recipient_matches_a_payment_to_its_script() -> None:
    book = AddressBook(
        (NamedRecipient("payroll", "Bitcoin's test networks", segwit_address("bcrt", 0, PAYEE)),)
    )
    found = book.list_recipients_at("Bitcoin's test networks", segwit_address("tb", 0, PAYEE))
    assert [each.name for each in found] == ["payroll"]
