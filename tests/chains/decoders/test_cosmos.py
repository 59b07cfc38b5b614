"""Tests of decoding Cosmos SDK payments, with the vectors of cosmjs (packages/proto-signing) (R34)."""

from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from chains.decoders.cosmos import CosmosTransaction
from chains.decoders.effects import DecodeError, PaymentEffect
from chains.decoders.protobuf import encode_bytes_field, parse_message
from chains.decoders.registry import decode_effects
from chains.decoders.signed_output import build_signed_output
from mpc.signing import Signature
from tests.chains.decoders.cosmos_samples import (
    AUTHORIZATION,
    BODY,
    PAYEE,
    PAYER,
    PAYMENT,
    UNKNOWN_PARTS,
    WITH_A_NOTE,
    document,
)
from tests.chains.decoders.sentences import effect_sentences
from tests.chains.misdecoded_transactions import amino
from wire.codec.fields import WireError
from wire.policy.address_book import AddressBook, NamedRecipient
from wire.summaries.effects import describe_effect

SIGNATURE = (
    "d1bb55b0f3e5f9c260a20c8ccf2cb44f19bafccba84c7fb6e2b77fac401b15c9"
    "228c33236a701dd7a7c4a481aa5dedb902c982fe565504c4f4e7f39ccfcd73d6"
)


cosmos_sentences = partial(effect_sentences, hash="sha256")


@pytest.mark.core
def test_r35_a_cosmos_payment_is_described_with_names_from_the_address_book() -> None:
    chain = "simd-testing (Cosmos)"
    (paid, *_) = decode_effects("ecdsa", "sha256", PAYMENT)
    assert isinstance(paid, PaymentEffect)
    entry = {"name": "payroll", "chain": chain, "address": paid.to}
    coin = {"chain": chain, "contract": "ucosm", "symbol": "COSM", "decimals": 6}
    book = AddressBook.from_json({"payees": [entry], "tokens": [coin]})
    assert (
        describe_effect(paid, book)
        == f"Pay 1.234567 COSM to payroll ({paid.to}) on {chain} from {paid.payer}."
    )
    # Fees are paid in it, too.
    assert book.fee_symbols(["COSM", "USDC"]) == {"COSM"}
    with pytest.raises(WireError, match="address: is not a valid address on"):
        NamedRecipient.from_json(entry | {"address": paid.to[:-1] + "q"})


def test_a_payment_is_decoded_with_its_fee_and_memo() -> None:
    where = "on simd-testing (Cosmos)"
    paid = f"Pay 1,234,567 base units of token ucosm to {PAYEE} {where} from {PAYER}."
    fee = f"Pay a fee of at most 2,000 base units of token ucosm from {PAYER}."
    assert cosmos_sentences(PAYMENT) == [paid, fee]
    assert cosmos_sentences(WITH_A_NOTE) == [paid, "Attach a memo.", fee]


@pytest.mark.core
def test_the_signed_transaction_has_the_standard_broadcast_encoding() -> None:
    made = Signature(bytes.fromhex(SIGNATURE), b"")
    body = BODY + b"\x12\0\x18\0"
    sent = f"0a9701{body.hex()}126b{AUTHORIZATION.hex()}1a40{SIGNATURE}"
    assert build_signed_output("ecdsa", "sha256", PAYMENT, made) == {"transaction": sent}


@pytest.mark.core
@pytest.mark.parametrize(
    "corrupted",
    [
        document(BODY, b"simd to payroll"),  # words of others among ours
        document(BODY.replace(b"MsgSend", b"Msg end")),
        document(BODY + b"\x18\0\x18\0"),  # one field twice
        document(BODY + encode_bytes_field(6, b"more")),
        PAYMENT + b"\x20\1",
    ],
)
def test_a_transaction_with_malformed_or_extra_fields_is_refused(corrupted: bytes) -> None:
    with pytest.raises(DecodeError):
        CosmosTransaction.parse(corrupted)


@pytest.mark.parametrize(("message", "what"), UNKNOWN_PARTS.items(), ids=UNKNOWN_PARTS.values())
def test_an_unknown_part_is_named_together_with_the_chain_and_the_fee(message: bytes, what: str) -> None:
    *said, fee = cosmos_sentences(message)
    assert any(f"cannot be fully decoded: {what} on simd-testing (Cosmos)" in each for each in said)
    assert fee.startswith("Pay a fee of at most 2,000 base units of token ucosm")


@given(st.data())
def test_a_mutated_transaction_never_crashes_the_decoder(data: st.DataObject) -> None:
    at = data.draw(st.integers(0, len(PAYMENT)))
    assert cosmos_sentences(
        PAYMENT[:at] + data.draw(st.binary(max_size=4)) + PAYMENT[at + data.draw(st.integers(0, 4)) :]
    )


@pytest.mark.core
def test_a_signer_with_an_unknown_field_has_no_nonce() -> None:
    def sequence(field: bytes) -> int | None:
        return CosmosTransaction.parse(PAYMENT.replace(b"\x08\1\x18\0", b"\x08\1" + field)).sequence

    assert (sequence(b"\x18\5"), sequence(b"\x20\5")) == (5, None)


@pytest.mark.core
@pytest.mark.parametrize("amount", [[], {"amount": "1", "denom": "uatom"}, 1])
def test_a_payment_without_a_list_of_coins_is_an_unknown_message(amount) -> None:
    sent = {"amount": amount, "from_address": PAYER, "to_address": PAYEE}
    first, *_ = cosmos_sentences(amino(msgs=[{"type": "cosmos-sdk/MsgSend", "value": sent}]))
    assert "cannot be fully decoded: a message of type cosmos-sdk/MsgSend" in first


@pytest.mark.core
def test_a_protobuf_number_is_not_read_beyond_ten_bytes() -> None:
    with pytest.raises(DecodeError, match=r"number is too large$"):
        parse_message(b"\x08" + b"\x80" * 10 + b"\1", {1: int})
