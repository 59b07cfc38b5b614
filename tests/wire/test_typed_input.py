"""Chains, addresses, amounts, symbols and names as people type and paste them."""

import unicodedata

import pytest

from chains.address_validation import ADDRESS_VALIDATORS
from chains.evm_networks import KNOWN_CHAINS, TEST_NETWORKS
from tests.chains.sample_addresses import EVM, SEGWIT, TOKEN
from wire.typed_input import (
    PaymentLink,
    chain_name,
    normalize_name,
    parse_address,
    parse_amount,
    parse_chain,
    parse_payment_link,
    parse_symbol,
)
from wire.user_input import UserInputError, password_forms

TESTNET = "tb1qw508d6qejxtdg4y5r3zarvary0c5xw7kxpjzsx"
LEGACY = "1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH"
SOLANA = "TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA"
BITCOIN_TEST = "Bitcoin's test networks"


@pytest.mark.parametrize(
    ("chain", "spellings"),
    [
        ("chain 1", ["Ethereum", " ETHEREUM\u200b", "eth", "1", "Chain 1", "eip155:1", "0x1"]),
        ("chain 42161", ["Arbitrum", "arbitrum-one", "arb1"]),
        ("chain 11155111", ["sepolia", "11155111"]),
        ("Bitcoin", ["bitcoin", "BTC"]),
        (BITCOIN_TEST, ["bitcoin testnet", "Bitcoin\u2019s test networks"]),
        ("cosmoshub-4 (Cosmos)", ["cosmoshub-4 (cosmos)"]),
    ],
)
def test_a_chain_is_found_by_any_of_its_names(chain, spellings):
    assert {parse_chain(text) for text in spellings} == {chain}


def test_the_name_that_is_shown_for_a_chain_can_be_typed():
    for chain in (*KNOWN_CHAINS, *TEST_NETWORKS, *ADDRESS_VALIDATORS, "chain 31337"):
        assert parse_chain(chain_name(chain)) == chain


@pytest.mark.parametrize("text", ["", "0", "mainnet", "Etherium", "9" * 19, "9" * 5000, "1.5"])
def test_an_unknown_chain_is_refused(text):
    with pytest.raises(UserInputError):
        parse_chain(text)


@pytest.mark.parametrize(
    "pattern",
    ["{}\u200b", "\u202a{}\u202c", " {}\n", "“{}”.", "ethereum:{}", "Ethereum:pay-{}@1", "eth:{}"],
)
def test_a_pasted_evm_address_is_accepted(pattern):
    for text in (EVM, EVM.lower(), EVM.upper(), f"{EVM[:20]}\n{EVM[20:]}"):
        assert parse_address(pattern.format(text), "chain 1") == EVM


@pytest.mark.core
@pytest.mark.parametrize(
    ("text", "chain", "address"),
    [
        (SEGWIT.upper(), "Bitcoin", SEGWIT),
        (f"BITCOIN:{SEGWIT.upper()}", "Bitcoin", SEGWIT),
        (f"bitcoin:{LEGACY}?label=Acme", "Bitcoin", LEGACY),
        (f"bitcoin:{SEGWIT}?lightning=lnbc1&pj=https://a.example/pj&pjos=0&pj=b", "Bitcoin", SEGWIT),
        (f"bitcoin:{TESTNET}", BITCOIN_TEST, TESTNET),
        (f"solana:{SOLANA}\ufeff", "Solana", SOLANA),
        ("A12UEL5L", "test-1 (Cosmos)", "a12uel5l"),
        (f"ethereum:{EVM}", "chain 137", EVM),
    ],
)
def test_a_typed_address_is_normalized_to_the_form_that_decoders_use(text, chain, address):
    assert parse_address(text, chain) == address


@pytest.mark.parametrize(
    ("text", "chain", "cause"),
    [
        (f"ethereum:{EVM}@137", "chain 1", "on Polygon, but the network is Ethereum"),
        (f"base:{EVM}", "chain 1", "on Base, but"),
        (f"bitcoin:{SEGWIT}", "chain 1", "on Bitcoin, but"),
        (f"ethereum:{EVM}", "Bitcoin", "on Ethereum, but"),
        (f"ethereum:{TOKEN}/transfer?address={EVM}", "chain 1", f"payment link .* address, {EVM}"),
        (f"ethereum:{EVM}?value=0", "chain 1", "payment link with an amount"),
        (f"bitcoin:{SEGWIT}?amount=0.1", "Bitcoin", "payment link with an amount"),
        (f"bitcoin:{SEGWIT}?req-expires=1", "Bitcoin", "unsupported parameter 'req-expires'"),
        (f"bitcoin:{SEGWIT}?lightning=lnbc1&REQ-pj=1", "Bitcoin", "unsupported parameter 'req-pj'"),
        (f"bitcoin:{SEGWIT}?label=a&amp;amount=1", "Bitcoin", "unsupported parameter 'amp;amount'"),
        (f"bitcoin:{SEGWIT}?amount=1&amount=2", "Bitcoin", "repeated parameter 'amount'"),
        (f"solana:{SOLANA}?amount=1", "Solana", "unsupported parameter 'amount'"),
        (f"eth:{EVM}?value=1", "chain 1", "unsupported parameter 'value'"),
        (f"doge:{EVM}", "chain 1", "unknown prefix"),
        (EVM[:-1] + "c", "chain 1", "invalid checksum"),
        (EVM[:-1], "chain 1", "40 hex digits"),
        ("acme.eth", "chain 1", "ENS name"),
        (SEGWIT, "chain 1", "is an address on Bitcoin"),
        (TESTNET, "Bitcoin", "is an address on Bitcoin's test networks"),
        (EVM, "Tron", "is an address on an EVM chain"),
        ("bC" + SEGWIT[2:], "Bitcoin", "not a valid address"),
        (LEGACY.upper(), "Bitcoin", "not a valid address"),
        ("\ud800\0", "Solana", "not a valid address"),
    ],
)
def test_an_address_is_refused_with_the_cause(text, chain, cause):
    with pytest.raises(UserInputError, match=cause):
        parse_address(text, chain)


@pytest.mark.core
@pytest.mark.parametrize(
    ("text", "link"),
    [
        (f"ethereum:{EVM}@1?value=2.014e18", PaymentLink(EVM, "", 2_014 * 10**15)),
        (f"ethereum:{TOKEN}/transfer?address={EVM.lower()}&uint256=1e6", PaymentLink(EVM, TOKEN, 10**6)),
        (f"ethereum:{TOKEN}/transfer?address={EVM}", PaymentLink(EVM, TOKEN)),
    ],
)
def test_a_payment_link_gives_its_recipient_token_and_amount(text, link):
    assert parse_payment_link(text, "chain 1") == link


@pytest.mark.core
def test_a_bitcoin_link_gives_its_amount_in_satoshis():
    assert parse_payment_link(f"bitcoin:{SEGWIT}?amount=20.3", "Bitcoin").amount == 2_030_000_000


@pytest.mark.core
@pytest.mark.parametrize(
    "rest",
    [
        "?value=1.5",
        "?value=-1",
        "?value=1e99",
        "?value=1&value=2",
        "?gas=1",
        "/approve?uint256=1",
        "/transfer",
        "@x",
    ],
)
def test_a_payment_link_that_cannot_be_honoured_is_refused(rest):
    with pytest.raises(UserInputError, match="link"):
        parse_payment_link(f"ethereum:{EVM}{rest}", "chain 1")


@pytest.mark.parametrize(
    ("cents", "spellings"),
    [
        (50, ["0.50", ".5", "0,5", "00.500", "\u200e0.5 ", "\uff10\uff0e\uff15"]),
        (125, ["1.250", "1,25"]),
        (125_050, ["1,250.50", "1.250,50", "1\u202f250,5", "1\u2019250.50"]),
        (10**8, ["1,000,000", "1 000 000"]),
        (123456789012345678901234567890, ["1234567890123456789012345678.90"]),
    ],
)
def test_an_amount_is_read_exactly(cents, spellings):
    assert {parse_amount(text, 2) for text in spellings} == {cents}


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("1,250", "either 1250 or 1.250"),
        ("0.001", "at most 2 decimals"),
        ("1e3", "exponent"),
        ("9" * 77, "too large"),
        ("9" * 5000, "too many digits"),
        *((text, "must be a number") for text in ("", ".", "-1", "$5", "10\u00b2", "1 2", "1,2,3", "NaN")),
    ],
    ids=lambda value: value[:20],
)
def test_an_amount_is_refused_with_the_cause(text, cause):
    with pytest.raises(UserInputError, match=cause):
        parse_amount(text, 2)


@pytest.mark.core
def test_a_known_decimal_separator_resolves_an_ambiguous_amount():
    assert (parse_amount("1,250", 2, "."), parse_amount("1,250", 2, ",")) == (125_000, 125)
    with pytest.raises(UserInputError, match="does not use the decimal comma"):
        parse_amount("1.5", 2, ",")


@pytest.mark.core
def test_a_symbol_is_found_in_any_case_unless_that_is_ambiguous():
    known = ["ETH", "xDAI", "usdx", "USDX"]
    assert [parse_symbol(text, known) for text in (" eth", "XDAI\u200b", "usdx")] == ["ETH", "xDAI", "usdx"]
    with pytest.raises(UserInputError, match="USDX or usdx"):
        parse_symbol("Usdx", known)
    with pytest.raises(UserInputError, match="one of ETH, usdx, USDX, xDAI"):
        parse_symbol("DOGE", known)


@pytest.mark.core
def test_a_name_is_normalized_and_control_characters_are_refused():
    assert normalize_name(unicodedata.normalize("NFD", " Zoë\u00a0\tO\u2019Neil\u200b ")) == "Zoë O'Neil"
    assert normalize_name("株式会社\u3000サンプル") == "株式会社 サンプル"
    with pytest.raises(UserInputError, match="control character"):
        normalize_name("a\0b")


@pytest.mark.parametrize("text", ["100\t200", "1\n250", "1\u06605", "\u202e100\u202c"], ids=ascii)
def test_an_amount_that_looks_like_another_or_comes_from_two_cells_is_refused(text):
    with pytest.raises(UserInputError, match="must be a number"):
        parse_amount(text, 2)


def test_an_amount_may_use_non_latin_digits_and_surrounding_whitespace():
    assert {parse_amount(text, 0) for text in ("\u0661\u0660\u0665", "\t105\r\n")} == {105}


@pytest.mark.core
def test_text_beside_a_solana_address_does_not_become_part_of_it():
    assert parse_address(f"2{SOLANA}", "Solana") != SOLANA
    for text in (f"2 {SOLANA}", f"2\t{SOLANA}.", f"solana:2 {SOLANA}"):
        with pytest.raises(UserInputError, match="other text beside the address"):
            parse_address(text, "Solana")
    for text in (f"{SOLANA[:20]}\n{SOLANA[20:]}", f"solana: {SOLANA}"):
        assert parse_address(text, "Solana") == SOLANA


def test_the_damaged_forms_of_a_password_are_tried_only_for_password_files() -> None:
    assert password_forms("Gru\u0308n") == ("Gr\u00fcn", "Gru\u0308n")
    assert "Gr\ufffdn" in password_forms("Gru\u0308n", of_files=True)
