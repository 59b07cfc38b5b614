"""Tests of decoding Tron transactions, with real transactions from that network (R34)."""

from functools import partial

import pytest
from coincurve import PublicKey
from hypothesis import given
from hypothesis import strategies as st

from chains.addresses import tron_address
from chains.decoders.effects import ContractCallEffect, DecodeError, DetailEffect
from chains.decoders.registry import decode_effects
from chains.decoders.signed_output import build_signed_output
from chains.decoders.tron import TronTransaction
from mpc.signing import Signature
from tests.chains.decoders.sentences import effect_sentences
from tests.chains.decoders.tron_samples import COINS, OWNER, PAYEE, TOKENS, tron_call
from tests.chains.evm_builders import abi_call, transaction
from tests.chains.safe_builders import TO, safe_exec_call
from verifier import quorate_read as reader
from wire.policy.address_book import AddressBook, NamedRecipient, NamedToken

SIGNED = (
    "1fd210045f5bdcf375cd478cf46ff735f132281b990bc199acf1952bd438929d"
    "1d03e12de5ea7dcb89cff5b8cfc5d161661a5c1fe6a6a2422edb313b91390753"
)
TETHER = "TXYZopYRdj2D9XRtbG411XZZ3kM5VkAeBf"
# Trust Wallet Core 4.8.2 built this payment of 25,000,000 base units of TETHER from OWNER to PAYEE.
PREFIXED = bytes.fromhex(
    "0a0200052208842244d415af0b1d40e0f4f4c2b1345aae01081f12a9010a31747970652e676f6f676c65617069732e636f6d2f70"
    "726f746f636f6c2e54726967676572536d617274436f6e747261637412740a1541859009fd225692b11237a6ffd8fdba2eb7140c"
    "ca121541eca9bc828a3005b9a3b909f2cc5c2a54794de05f2244a9059cbb000000000000000000000041bf97a54f4b829c4e9253"
    "b26024b1829e1a3b112000000000000000000000000000000000000000000000000000000000017d78407080a0f1c2b134900180"
    "87a70e"
)
ACCOUNT, WITH_PREFIX = int("bf" * 20, 16), int("41" + "bf" * 20, 16)


tron_sentences = partial(effect_sentences, hash="sha256")


@pytest.mark.core
def test_trx_and_token_transfers_are_decoded_as_payments() -> None:
    paid, fee = tron_sentences(COINS)
    assert paid == f"Pay 125 TRX to {PAYEE} on Tron from {OWNER}."
    assert fee == f"Pay a fee of at most 2.636 TRX from {OWNER}."
    paid, fee = tron_sentences(TOKENS)
    assert paid.startswith(f"Pay 100 base units of token {TETHER} to TH")
    assert "Pay a fee of at most 152." in fee
    payee = paid.split()[8]
    book = AddressBook((NamedRecipient("payroll", "Tron", payee),), (NamedToken("Tron", TETHER, "USDT", 6),))
    assert tron_sentences(TOKENS, book=book)[0].startswith(
        f"Pay 0.0001 USDT to payroll ({payee}) on Tron from T"
    )


def test_a_token_payment_of_trust_wallet_names_its_recipient() -> None:
    paid, _ = tron_sentences(PREFIXED)
    assert paid == f"Pay 25,000,000 base units of token {TETHER} to {PAYEE} on Tron from {OWNER}."


def decoded_by_node_and_verifier(data: bytes) -> tuple:
    message = tron_call(data)
    effects, read = decode_effects("ecdsa", "sha256", message), list(reader.decode_tron(message))
    assert [reader.say(each) for each in read] == tron_sentences(message)
    return effects


@pytest.mark.parametrize(
    ("function", "addresses"),
    [
        ("transfer(address,uint256)", [WITH_PREFIX]),
        ("approve(address,uint256)", [WITH_PREFIX]),
        ("transferFrom(address,address,uint256)", [WITH_PREFIX, ACCOUNT]),
        ("transferFrom(address,address,uint256)", [ACCOUNT, WITH_PREFIX]),
    ],
)
def test_the_prefix_is_dropped_from_addresses_but_not_from_the_amount(function, addresses) -> None:
    plain = decoded_by_node_and_verifier(abi_call(function, *[ACCOUNT] * len(addresses), WITH_PREFIX))
    prefixed = decoded_by_node_and_verifier(abi_call(function, *addresses, WITH_PREFIX))
    assert prefixed == plain
    assert prefixed[0].amount == WITH_PREFIX


@pytest.mark.parametrize(
    "data",
    [
        abi_call("transfer(address,uint256)", WITH_PREFIX + (1 << 160), 1),
        abi_call("transfer(address,uint256)", WITH_PREFIX + (1 << 168), 1),
        abi_call("transfer(address,uint256)", WITH_PREFIX),
        abi_call("setApprovalForAll(address,bool)", WITH_PREFIX, 1),
    ],
)
def test_other_bytes_before_an_address_and_other_functions_stay_undecoded(data) -> None:
    assert isinstance(decoded_by_node_and_verifier(data)[0], ContractCallEffect)


def test_the_coins_that_a_safe_pays_are_named() -> None:
    transaction = TronTransaction.parse(tron_call(safe_exec_call(TO, b"")))
    assert next(transaction.effects()).asset.symbol == "TRX"


@pytest.mark.parametrize(("data", "value"), [(b"\1\2\3\4", 5), (b"", 0)])
def test_a_call_with_coins_or_without_data_is_a_payment(data, value) -> None:
    paid = decode_effects("ecdsa", "sha256", tron_call(data, value=value))[0]
    assert (paid.asset.symbol, paid.amount) == ("TRX", value)


def test_the_prefix_is_not_an_address_on_ethereum() -> None:
    message = transaction(b"\7" * 20, abi_call("transfer(address,uint256)", WITH_PREFIX, 1))
    assert isinstance(decode_effects("ecdsa", "keccak256", message)[0], ContractCallEffect)


@pytest.mark.core
def test_the_signed_output_contains_the_unchanged_transaction_and_its_signature() -> None:
    made = bytes.fromhex(SIGNED)
    key = PublicKey.from_signature_and_message(made + b"\0", COINS)
    assert tron_address(key.format()) == OWNER
    signature = Signature(made, key.format())
    assert build_signed_output("ecdsa", "sha256", COINS, signature) == {
        "transaction": f"0a{len(COINS):02x}01{COINS.hex()}1241{SIGNED}1b"
    }


@pytest.mark.core
@pytest.mark.parametrize(
    "corrupted",
    [
        COINS + b"\x98\x01\1",  # a field that nobody knows
        COINS + b"\x70\1",  # a field twice
        COINS.replace(b"\x5a\x68\x08\1", b"\x5a\x68\x08\2"),  # another type than its contract
        COINS.replace(b"\x15\x41\xbf", b"\x15\x42\xbf"),  # an account of another network
        COINS.replace(b"\x0a\2", b"\x0a\x82\0", 1),  # a length in a longer form
        COINS[:-1],
    ],
)
def test_a_noncanonical_transaction_encoding_is_refused(corrupted: bytes) -> None:
    assert corrupted != COINS
    with pytest.raises(DecodeError):
        TronTransaction.parse(corrupted)


@given(st.sampled_from([COINS, TOKENS]), st.data())
def test_a_mutated_transaction_never_crashes_the_decoder(message: bytes, data: st.DataObject) -> None:
    at = data.draw(st.integers(0, len(message)))
    changed = message[:at] + data.draw(st.binary(max_size=4)) + message[at + data.draw(st.integers(0, 4)) :]
    assert tron_sentences(changed)


@pytest.mark.core
def test_a_call_data_suffix_is_shown_unchanged() -> None:
    data = abi_call("transfer(address,uint256)", ACCOUNT, 5) + b"\xbf" * 20
    paid, suffix, _ = decoded_by_node_and_verifier(data)
    assert (paid.amount, suffix) == (5, DetailEffect("call data suffix", "bf" * 20))


def test_an_erc_4626_deposit_stays_undecoded_on_tron() -> None:
    deposit, _ = decoded_by_node_and_verifier(abi_call("deposit(uint256,address)", 5, ACCOUNT))
    assert isinstance(deposit, ContractCallEffect)
