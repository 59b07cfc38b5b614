"""Tests of what an intent stores for a batch of payloads, and of how release 0.2.0 decoded them."""

import pytest

from chains.decoders.effects import PaymentEffect
from tests.chains.eip712_builders import encode_document, safe_transaction
from tests.chains.evm_builders import abi_call, transaction, usdc_transfer
from tests.chains.misdecoded_transactions import BTC, MULTI_SEND_150, multi_send_call
from tests.chains.psbt_builders import PAYEE, Coin, payment
from tests.chains.safe_builders import SAFE, TO, multi_send_entry
from tests.wire.builders import EXPECTED
from wire.codec.fields import WireError
from wire.intents.payloads import complete_new_batch, decode_batch
from wire.intents.sign_batch import EVM, EVM_TYPED, PSBT, RAW, SignBatch, SignPayload

ROOT = EXPECTED[0].extended()
STEP = multi_send_entry(0, TO, 5, b"")


def completed(kind: str, data: bytes, hash: str = "") -> SignBatch:
    return complete_new_batch(SignBatch("ecdsa", hash, (), (SignPayload(kind, data),)), ROOT)


def test_a_payload_is_stored_only_if_its_items_are_digests() -> None:
    assert completed(EVM, usdc_transfer()).payloads == ()
    psbt = payment(ROOT, [Coin(BTC)], [(BTC - 500, PAYEE)]).serialize()
    assert completed(PSBT, psbt).payloads == (SignPayload(PSBT, psbt),)


def test_a_missing_hash_and_a_conflicting_hash_are_different_errors() -> None:
    with pytest.raises(WireError, match="hash: is missing"):
        completed(RAW, b"text")
    with pytest.raises(WireError, match="hash: must be"):
        completed(EVM, usdc_transfer(), "sha256")


@pytest.mark.parametrize(
    ("kind", "data"),
    [
        (EVM, transaction(SAFE, multi_send_call(STEP))),
        (
            EVM_TYPED,
            encode_document(safe_transaction(hex(MULTI_SEND_150), abi_call("multiSend(bytes)", STEP), 1)),
        ),
    ],
    ids=[EVM, EVM_TYPED],
)
def test_the_batches_of_safe_150_are_decoded(kind: str, data: bytes) -> None:
    (payload,) = decode_batch(completed(kind, data), ROOT)
    assert isinstance(payload.effects[0], PaymentEffect)
