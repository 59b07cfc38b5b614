"""Replacement transactions, and the nonces and coins by which they exclude what they replace."""

from dataclasses import replace

import pytest

from chains.bitcoin.replace_by_fee import NotReplaceableError
from chains.decoders.ethereum import EvmTransaction
from tests.chains.evm_builders import PAYEE
from tests.chains.psbt_builders import PAYEE as BITCOIN_PAYEE
from tests.chains.psbt_builders import Coin, payment
from tests.wire.builders import EXPECTED, intent
from tests.wire.signing.transfer_samples import EMPTY, PAYMENT, SENDER
from wire.codec.fields import WireError
from wire.intents.payloads import derive_items
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload
from wire.signing.conflict_keys import conflict_keys, evm_payments, is_replaced
from wire.signing.fee_bump import (
    MAX_RISE,
    build_replacement_batch,
    can_be_replaced,
    is_empty_transaction,
    outbids,
    raise_fees,
)

BLOB = replace(PAYMENT, type=3, blob_price=5, blobs=(b"\1" + bytes(31),))
SET_CODE = replace(PAYMENT, type=4, authorizations=((b"\1", PAYEE, b"", b"", b"\1", b"\1"),))


def signing(*transactions: EvmTransaction):
    items = tuple(BatchItem(each.encode(), (0, 1)) for each in transactions)
    return intent("Sign", sign=SignBatch("ecdsa", "keccak256", items))


def replacement(transaction: EvmTransaction, rise: int | None = None, *, call_off: bool = False):
    (item,) = build_replacement_batch(signing(transaction), rise, call_off=call_off).items
    return EvmTransaction.parse(item.message)


def test_a_speed_up_raises_every_fee_of_its_transaction_type_and_nothing_else():
    legacy = replace(PAYMENT, type=1, tip=0)
    assert raise_fees(legacy, 25) == replace(legacy, gas_price=50)
    assert raise_fees(PAYMENT, 25) == replacement(PAYMENT) == replace(PAYMENT, gas_price=50, tip=3)
    assert replacement(BLOB) == replace(BLOB, gas_price=80, tip=4, blob_price=10)


@pytest.mark.parametrize(("transaction", "least"), [(PAYMENT, 10), (BLOB, 100)])
def test_a_rise_is_at_least_what_ethereum_nodes_accept_and_has_a_maximum(transaction, least):
    for rise in (least, MAX_RISE):
        assert replacement(transaction, rise).gas_price == 40 + 40 * rise // 100
    for rise in (least - 1, MAX_RISE + 1):
        with pytest.raises(WireError, match="rise"):
            replacement(transaction, rise)


def test_a_cancellation_sends_nothing_and_keeps_only_blobs():
    for transaction in (PAYMENT, SET_CODE):
        assert replacement(transaction, call_off=True) == raise_fees(EMPTY, 25)
    assert replacement(BLOB, call_off=True).blobs == BLOB.blobs


def test_a_message_that_is_not_a_transaction_has_no_replacement():
    for asked in (intent("Sign"), intent("Refresh")):
        assert (can_be_replaced(asked), list(evm_payments(asked))) == (False, [])
        with pytest.raises(NotReplaceableError):
            build_replacement_batch(asked, None, call_off=False)


def test_an_empty_transaction_has_no_effect_but_its_nonce_on_one_chain():
    assert is_empty_transaction(EMPTY, SENDER)
    for changes in ({"value": 1}, {"chain_id": None}, {"type": 3}, {"access_list": ([PAYEE, []],)}):
        assert not is_empty_transaction(replace(EMPTY, **changes), SENDER)


def test_only_another_transaction_with_the_same_nonce_replaces_a_payment():
    following = replace(PAYMENT, nonce=8)
    assert len(conflict_keys(batch := signing(PAYMENT, following))) == 2
    assert [each.transaction for each in evm_payments(batch, batch.sign.items[1:])] == [following]
    outcomes = [is_replaced(signing(PAYMENT), signing(each)) for each in (EMPTY, PAYMENT, following)]
    assert outcomes == [True, False, False]


def test_a_bitcoin_payment_conflicts_by_its_coins_and_can_be_replaced():
    root = EXPECTED[0].extended()
    psbt = payment(root, [Coin(100_000)], [(30_000, BITCOIN_PAYEE), Coin(69_000, place="1/9")])
    batch = derive_items(SignBatch("ecdsa", "", (), (SignPayload("psbt", psbt.serialize()),)), root)
    asked = intent("Sign", sign=batch)
    assert [key.split()[0] for key in conflict_keys(asked)] == ["Bitcoin"]
    assert len(build_replacement_batch(asked, None, call_off=False).payloads) == 1


def test_the_sender_follows_from_the_key_of_the_batch_s_curve():
    asked = replace(signing(PAYMENT), expected=EXPECTED[::-1])
    assert [each.account for each in evm_payments(asked)] == [SENDER]


def test_a_replacement_must_raise_both_fees_by_a_tenth_rounded_up():
    old = replace(PAYMENT, gas_price=101, tip=11)
    assert outbids(replace(old, gas_price=112, tip=13), old)
    assert not outbids(replace(old, gas_price=111, tip=13), old)
    assert not outbids(replace(old, gas_price=112, tip=12), old)
    assert not outbids(replace(old, gas_price=112, tip=13), replace(old, type=0))
    free = replace(old, gas_price=0, tip=0)
    assert outbids(replace(free, gas_price=1), free)
    assert not outbids(free, free)
