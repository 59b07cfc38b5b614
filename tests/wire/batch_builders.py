"""Builders for batches of EVM transactions and typed data."""

from typing import Any

from tests.chains.eip712_builders import encode_document
from tests.wire.builders import EXPECTED
from wire.intents.payloads import complete_new_batch
from wire.intents.sign_batch import BatchItem, SignBatch, SignPayload

PATH = (44, 60, 0, 0, 0)


def evm_batch(*messages: bytes, hash: str = "keccak256") -> SignBatch:
    return SignBatch("ecdsa", hash, tuple(BatchItem(each, (0, 1)) for each in messages))


def typed_batch(document):
    payload = SignPayload("evm-typed", encode_document(document), (0, 1))
    return complete_new_batch(SignBatch("ecdsa", "", (), (payload,)), EXPECTED[0].extended())


def typed_data_batch(document: dict[str, Any]) -> SignBatch:
    """Return the batch that an honest coordinator builds for the typed data."""
    payload = SignPayload("evm-typed", encode_document(document), PATH)
    return complete_new_batch(SignBatch("ecdsa", "", (), (payload,)), EXPECTED[0].extended())
