"""cast and forge take their nonces from the latest block, and still pay only what they mean."""

from datetime import timedelta

import pytest
from django.utils import timezone

from quorate.evm.accounts import contract_address
from quorate.payments.models import Transfer
from quorate.rpc.models import Asked
from tests.quorate.rpc.sample_payments import HIGH_FEES, OTHER, PAYMENT, PENDING, send

__all__ = ["send"]

pytestmark = pytest.mark.paired

FORBIDDEN = 4100


def deployment(nonce, code="0x6000"):
    return {"data": code, "nonce": hex(nonce)}


def calls(pipeline, nonce):
    """Return two transactions that use the contract of the previous nonce: as recipient, and as argument."""
    contract, fields = (
        contract_address(pipeline.sender, nonce - 1).hex(),
        {"nonce": hex(nonce), "gas": "0x20000"},
    )
    return PAYMENT | fields | {"to": f"0x{contract}"}, PAYMENT | fields | {
        "data": f"0xabcdef01{contract:0>64}"
    }


def test_the_address_of_a_contract_is_the_one_that_anvil_reports():
    deployer = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"
    assert contract_address(deployer, 0).hex() == "5fbdb2315678afecb367f032d93f642f64180aa3"


@pytest.mark.parametrize("entrance", ["JSON-RPC", "REST"])
def test_higher_fees_do_not_replace_a_transfer_that_awaits_approval(pipeline, send, entrance):
    if entrance == "REST":
        pipeline.create()
    else:
        send(PAYMENT)
    code, text = send(OTHER | HIGH_FEES | {"nonce": "0x0"})
    assert (code, "--nonce 1" in text, Transfer.objects.count()) == (FORBIDDEN, True, 1)
    assert (send(OTHER | {"nonce": "0x1"})[0], Transfer.objects.count()) == (PENDING, 2)


def test_two_idempotency_keys_never_share_a_transfer(send):
    payment = PAYMENT | {"nonce": "0x0"}
    codes = [send(payment, **{"Idempotency-Key": key})[0] for key in ("march", "march", "april")]
    assert (codes, Transfer.objects.count()) == ([PENDING, PENDING, FORBIDDEN], 1)


def test_a_call_is_accepted_only_together_with_its_contracts_deployment(pipeline, send):
    def refusals():
        return ["no such deployment" in send(call)[1] for call in calls(pipeline, 1)]

    assert refusals() == [True, True]
    send(deployment(0))
    # The deployment's client has given up, so these calls come from another run.
    assert (refusals(), Transfer.objects.count()) == ([True, True], 1)
    Asked.objects.update(waiting_until=timezone.now() + timedelta(hours=1))
    assert (send(calls(pipeline, 1)[0])[0], Transfer.objects.count()) == (PENDING, 2)


def test_a_script_that_stopped_halfway_does_not_deploy_again(pipeline, send):
    send(deployment(0))
    pipeline.sign()
    pipeline.settle()
    assert send(deployment(0)) == Transfer.objects.get().transaction_hash
    send(deployment(1, "0x6001"))
    code, text = send(deployment(2))
    assert (code, contract_address(pipeline.sender, 0).hex() in text.lower()) == (FORBIDDEN, True)
    # While the client is still waiting, this is one script that deploys the same contract twice.
    Asked.objects.update(waiting_until=timezone.now() + timedelta(hours=1))
    assert (send(deployment(2))[0], Transfer.objects.count()) == (PENDING, 3)
