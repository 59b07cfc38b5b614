"""Tests of decoding Solana messages, which were generated with solders 0.29 (R34)."""

from dataclasses import replace
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.decoders.effects import DecodeError, TextEffect
from chains.decoders.registry import decode_effects
from chains.decoders.solana import SolanaMessage
from chains.solana_token_account import derive_token_account, find_unstated_mint
from mpc.base58 import b58decode, b58encode
from tests.chains.decoders.sentences import effect_sentences
from tests.chains.decoders.solana_samples import (
    FIVE,
    FOUR,
    LASTING,
    NEWEST,
    ONE,
    SEVEN,
    SIX,
    TO_A_PERSON,
    TOKENS,
    TRANSFER,
    TWO,
    WITH_A_TABLE,
)
from wire.intents.sign_batch import BatchItem, SignBatch
from wire.policy.address_book import EMPTY_ADDRESS_BOOK, AddressBook, NamedRecipient
from wire.summaries import transaction_expiry
from wire.summaries.effects import describe_effect

TOKEN_PROGRAM = b58decode("TokenkegQfeZyiNwAJbNbGKPFXCWuBvf9Ss623VQ5DA")


solana_sentences = partial(effect_sentences, scheme="ed25519", hash="none")


@pytest.mark.core
def test_sol_and_token_transfers_are_decoded_as_payments() -> None:
    assert solana_sentences(TRANSFER) == [
        f"Pay 1.5 SOL to {TWO} on Solana.",
        "Pay a fee of at most 0.000005 SOL.",
    ]
    assert solana_sentences(TOKENS) == [
        f"Pay 12,500 of token {FOUR} to token account {FIVE} on Solana.",
        "Pay a fee of at most 0.000205001 SOL.",
    ]


def test_a_token_accounts_owner_is_named_if_the_message_or_the_address_book_shows_it() -> None:
    assert solana_sentences(TO_A_PERSON) == [
        f"Pay at most 0.00203928 SOL to {TWO} on Solana, as rent for its token account.",
        f"Pay 12,500 of token {FOUR} to {TWO} on Solana.",
        "Pay a fee of at most 0.000005 SOL.",
    ]
    # By another program than Solana's, which could give the account to anybody.
    foreign = solana_sentences(TO_A_PERSON.replace(b"\5\3\6\1\1", b"\5\3\3\1\1"))
    assert foreign[0].startswith("Call program ATokenGP")
    account = b58encode(derive_token_account(b"\2" * 32, b"\4" * 32))
    assert foreign[1] == f"Pay 12,500 of token {FOUR} to token account {account} on Solana."
    book = AddressBook(payees=(NamedRecipient("payroll", "Solana", TWO),))
    _, paid, _ = decode_effects("ed25519", "none", TO_A_PERSON.replace(b"\5\3\6\1\1", b"\5\3\3\1\1"))
    assert f"to payroll (token account {account}) on Solana" in describe_effect(paid, book)


@pytest.mark.core
def test_a_version_1_message_is_decoded_with_its_fee_and_refused_if_malformed() -> None:
    assert solana_sentences(NEWEST) == [
        f"Pay 1.5 SOL to {TWO} on Solana.",
        "Pay a fee of at most 0.000006234 SOL.",
    ]
    for corrupted in (
        NEWEST.replace(b"\x17\0\0\0", b"\x37\0\0\0"),  # a setting that nobody knows
        NEWEST.replace(b"\x17\0\0\0", b"\x16\0\0\0"),  # half of the price
        NEWEST.replace(b"\2" * 32, b"\1" * 32),  # one account twice
        NEWEST + b"\0",
    ):
        with pytest.raises(DecodeError):
            SolanaMessage.parse(corrupted)


def test_payers_are_named_if_a_message_has_several_signers() -> None:
    paid, fee = solana_sentences(LASTING)
    assert paid == f"Pay 1.5 SOL to {TWO} on Solana from {ONE}."
    assert fee == f"Pay a fee of at most 0.00001 SOL from {SIX}."


@pytest.mark.core
def test_the_expiry_note_distinguishes_a_durable_nonce_from_a_recent_blockhash() -> None:
    batch = SignBatch("ed25519", "none", (BatchItem(LASTING), BatchItem(TRANSFER), BatchItem(NEWEST)))
    stays, lapses = transaction_expiry.expiry_notes(batch)
    assert stays.endswith(f"it stays valid until it is broadcast or the nonce in {SEVEN} changes.")
    assert "recent blockhash, which expires on Solana after about a minute" in lapses
    # Anywhere else it uses up a nonce, and the message lapses all the same.
    parsed = SolanaMessage.parse(LASTING)
    later = replace(parsed, instructions=parsed.instructions[::-1]).encode()
    assert [*transaction_expiry.expiry_notes(replace(batch, items=(BatchItem(later),)))] == [lapses]
    assert solana_sentences(later)[1].startswith(
        f"Call program {'1' * 32} on Solana (instruction 0x04000000)"
    )
    assert not [*transaction_expiry.expiry_notes(replace(batch, items=(BatchItem(b"hello"),)))]


def test_accounts_from_lookup_tables_are_reported_as_unknown() -> None:
    unknown, fee = solana_sentences(WITH_A_TABLE)
    assert "accounts from Solana address lookup tables" in unknown
    assert fee == "Pay a fee of at most 0.000005 SOL."


def test_an_unknown_instruction_is_described_as_a_program_call() -> None:
    # The system program's 8, which gives an account its size.
    called, _ = solana_sentences(TRANSFER.replace(b"\x0c\x02", b"\x0c\x08"))
    assert called.startswith(
        f"Call program {'1' * 32} on Solana (instruction 0x08000000002f6859) with data that cannot be decoded"
    )


@pytest.mark.parametrize(
    "message",
    [
        TRANSFER.replace(bytes(32), b"p" * 32),  # another program
        TOKENS.replace(TOKEN_PROGRAM, b"p" * 32),
        TRANSFER.replace(b"\x02\0\x01\x0c\x02", b"\x03\0\x01\x01\x0c\x02"),  # one account more
        TRANSFER.replace(b"\x0c\x02", b"\x0d\x02") + b"\0",  # one byte more
    ],
)
def test_an_instruction_that_only_resembles_a_transfer_is_described_as_a_call(message: bytes) -> None:
    called, _ = solana_sentences(message)
    assert called.startswith("Call ")


@pytest.mark.parametrize(
    "corrupted",
    [
        TRANSFER + b"\0",
        TRANSFER[:-1],
        b"\0" + TRANSFER[1:],  # nobody signs
        b"\1\1" + TRANSFER[2:],  # who pays is only read
        b"\1\0\3" + TRANSFER[3:],  # one account more is only read than there are
        b"\x81" + TRANSFER,  # version 1
        TRANSFER.replace(b"\x01\x02\x02\0\x01", b"\x01\x02\x02\0\x03"),  # no such account
        TRANSFER.replace(b"\x01\x02\x02\0\x01", b"\x81\0\x02\x02\0\x01"),  # a length in its longer form
        TRANSFER.replace(b"\x01\x02\x02\0\x01", b"\x01\0\x02\0\x01"),  # who pays is no program
    ],
)
def test_a_malformed_or_noncanonical_message_is_refused(corrupted: bytes) -> None:
    assert corrupted != TRANSFER
    with pytest.raises(DecodeError):
        SolanaMessage.parse(corrupted)


def test_printable_text_is_not_parsed_as_a_solana_message() -> None:
    """33 signatures, the fewest that visible letters ask for, are more than a transaction holds."""
    text = "! !C" + "a" * 32 * 67 + "b" * 32
    data = text.encode() + b"\0"
    with pytest.raises(DecodeError, match="larger than a Solana transaction"):
        SolanaMessage.parse(data)
    assert decode_effects("ed25519", "none", text.encode()) == (TextEffect(text),)


@settings(max_examples=50)
@given(st.sampled_from([TRANSFER, TOKENS, LASTING, WITH_A_TABLE, TO_A_PERSON, NEWEST]), st.data())
def test_a_mutated_message_is_decoded_or_refused_without_a_crash(message: bytes, data: st.DataObject) -> None:
    at = data.draw(st.integers(0, len(message)))
    changed = message[:at] + data.draw(st.binary(max_size=4)) + message[at + data.draw(st.integers(0, 4)) :]
    try:
        parsed = SolanaMessage.parse(changed)
    except DecodeError:
        return
    assert parsed.encode() == changed
    assert [describe_effect(each, EMPTY_ADDRESS_BOOK) for each in parsed.effects()]


@pytest.mark.core
def test_a_stated_mint_is_never_resolved_to_a_listed_mint() -> None:
    assert find_unstated_mint(TWO, [FOUR, TWO]) == ""
