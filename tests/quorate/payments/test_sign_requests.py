"""Nodes can verify the Sign requests that the coordinator builds for a transfer (R35)."""

import pytest

from tss.documents import parse_intent
from vaults import policies
from wire.signing.conflict_keys import evm_payments
from wire.signing.signed_request import verify

GWEI = 10**9
NAMED = {"nonce": 0, "gas": 50_000, "max_fee_per_gas": str(200 * GWEI), "max_priority_fee_per_gas": "7"}


@pytest.mark.paired
@pytest.mark.parametrize("named", [{}, NAMED], ids=["left open", "named"])
def test_nodes_verify_the_transfer_speed_up_and_cancellation_that_the_coordinator_builds(pipeline, named):
    transfer = pipeline.broadcast(external_id="invoice-a", description="Rent", **named)
    requests = [pipeline.newest_request(transfer)]
    for action in ("speed_up", "cancel"):
        reply = pipeline.api.post(f"/transfers/{transfer.pk}/{action}", {"external_id": "invoice-a"})
        assert reply.status < 300, reply.body
        requests.append(pipeline.sign(transfer))
        pipeline.track()

    policy = policies.current_policy(transfer.vault).encode().decode()
    intents = [parse_intent(each.intent) for each in requests]
    verified = [
        verify(request.signed_request, intent, policy)
        for request, intent in zip(requests, intents, strict=True)
    ]
    assert len({each.payments_hash for each in verified}) == 1
    gas = named.get("gas", 21_000)
    assert [next(evm_payments(each)).transaction.gas for each in intents] == [gas, gas, 21_000]
