"""Tests of the warning that a node shows when a payment reuses the nonce of an earlier payment."""

import pytest

from tests.chains.evm_builders import PAYEE, PAYEE_TEXT, transaction
from tests.signers.node_records import description_of
from tests.signers.sign_requests import sync_until_ended
from tests.signers.world import World
from wire.intents.sign_batch import BatchItem, SignBatch

pytestmark = pytest.mark.paired


def payment_batch(value: int, nonce: int = 7) -> SignBatch:
    return SignBatch("ecdsa", "keccak256", (BatchItem(transaction(PAYEE, value=value, nonce=nonce)),))


def test_a_payment_that_reuses_a_signed_nonce_is_shown_as_a_replacement(keyed: World) -> None:
    """By what the node itself has signed, not by the coordinator's word."""
    first, second = keyed.ask.sign(payment_batch(10**18)), keyed.ask.sign(payment_batch(0))
    other = keyed.ask.sign(payment_batch(10**18, nonce=8))
    keyed.approve(first, "a", "b")
    keyed.sync()
    # Begun is not signed.
    assert "REPLACES" not in description_of(keyed, "a", second)
    sync_until_ended(keyed, first)
    words = (
        f"REPLACES request {first.intent.request_id}, which this node has signed: Pay 1 ETH to {PAYEE_TEXT}"
    )
    assert words in description_of(keyed, "a", second)
    for name, request in (("a", first), ("a", other), ("c", second)):
        assert "REPLACES" not in description_of(keyed, name, request)
