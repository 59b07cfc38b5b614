"""Cobo's documented values are a choice, and the reasons for a wait go to everybody."""

import pytest
from django.core.management import call_command

from foundation.events.models import OutboxEvent
from tests.quorate.payments.conftest import RECIPIENT
from tests.wire.cobo_bodies import output
from tss.models import Refusal

pytestmark = pytest.mark.paired
# Each result has its value by default, and its value after the opt-in.
VALUES = {
    "first events": (["created"], ["created", "updated"]),
    "reused id": ((422, 12009), (400, 12009)),
    "cancelled": ("Failed", "Rejected"),
    "recipient": (2006, 30014),
    "amount": (2006, 30007),
    "no gas": (12007, 30013),
    "no funds": (12007, 12007),
    "reverted": ("Confirming PendingBlockConfirmations", "Confirming Reverting"),
    "cancel": (2029, 60005),
    "drop": (2029, 60006),
    "speedup": (2029, 60007),
    "callback": ("Submitted", "PendingAuthorization"),
}


@pytest.mark.parametrize("opts_in", [False, True])
def test_statuses_codes_and_events_change_only_after_the_opt_in(backend, pipeline, receiver, opts_in):
    if opts_in:
        call_command("cobo", "values", "on")
    first = backend.create(request_id="first")
    events = OutboxEvent.objects.filter(data__transaction_id=first).order_by("sequence")
    found = {
        "first events": [each.type.rpartition(".")[2] for each in events],
        "reused id": backend.post(request_id="first", token_id="ETH_USDC").error[:2],
        "cancelled": backend.api.post(f"/transactions/{first}/cancel").json["status"],
        "recipient": backend.post(destination=output("0x12")).error[1],
    }
    for name, amount in {"amount": "1,5", "no gas": "100", "no funds": "101"}.items():
        found[name] = backend.post(destination=output(RECIPIENT, amount)).error[1]
    mined = backend.broadcast("contract_call")
    pipeline.chain.mine(reverted=True)
    pipeline.track()
    assert int(backend.get(mined)["fee"]["gas_used"]) >= 21_000
    found["reverted"] = backend.status(mined)
    found["cancel"] = backend.api.post(f"/transactions/{mined}/cancel").error[1]
    found |= {action: backend.replace(mined, action).error[1] for action in ("drop", "speedup")}
    call_command("cobo", "callback", "--url", receiver.url)
    waiting = backend.create()
    found["callback"] = backend.get(waiting)["status"]
    assert found == {name: values[opts_in] for name, values in VALUES.items()}

    # A change of the choice applies to errors at once, and leaves existing transactions as they are.
    call_command("cobo", "values", "off" if opts_in else "on")
    assert backend.replace(mined, "drop").error[1] == VALUES["drop"][not opts_in]
    assert (backend.get(first)["status"], backend.events(first)) == (
        found["cancelled"],
        ["created", "failed"],
    )
    for status in VALUES["callback"]:
        assert backend.find(f"statuses={status}") == [waiting] * (status == found["callback"])
    backend.work()
    assert backend.get(waiting)["status"] == "PendingSignature"


def test_a_refused_transaction_and_the_one_behind_it_say_why_they_wait(backend, pipeline):
    for kind in ("message_sign", "transfer"):
        refused, request = backend.create(kind), pipeline.newest_request()
        assert "state_reason" not in backend.get(refused)
        for signer in pipeline.coordinator.signers[:2]:
            Refusal.objects.create(request=request, node_id=signer.node_id, code="policy", message="too much")
        assert backend.get(refused)["state_reason"] == "A holder's node refused (policy): too much."
    behind = backend.get(backend.broadcast())
    assert (behind["status"], behind["waits_for"]["nonce"]) == ("Broadcasting", 0)
    assert behind["waits_for"]["reason"] in behind["state_reason"]


def test_the_empty_filters_of_cobos_guides_mean_any(backend):
    id = backend.create()
    assert backend.find(f"transaction_hashes=&chain_ids=&statuses=&wallet_ids={backend.wallet}") == [id]
    assert backend.api.get("/wallets/chains", "chain_ids=&wallet_subtype=").json["data"]
