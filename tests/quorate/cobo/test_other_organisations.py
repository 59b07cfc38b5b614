"""Nothing that one organisation can have signed passes Cobo's check in another's backend."""

import json

import pytest
from django.core.management import call_command

from foundation.events.models import WebhookEndpoint
from tests.quorate.cobo.backend import succeeded
from tests.quorate.webhooks.conftest import deliver
from tests.vaults.client import send
from tests.vaults.conftest import make_tenant
from tests.vaults.signatures import is_signed_by, published_key
from vaults.models import Organisation

pytestmark = [pytest.mark.security, pytest.mark.paired]
TYPE = "wallets.transaction.failed"


@pytest.mark.parametrize("first", ["victim", "sender", "neither"])
def test_a_backend_accepts_no_event_callback_or_transaction_of_another_organisation(backend, receiver, first):
    victim, sender = make_tenant("victim").organisation, backend.vault.organisation
    for name, organisation in {"victim": victim, "sender": sender}.items():
        Organisation.objects.filter(pk=organisation.pk).update(has_coordinator_key=name == first)
    own_key, victims_key = published_key(sender), published_key(victim)

    def call(method, path, body=None, client=backend.api):
        reply = send(client.sign(method, path, body=body), response_key=own_key)
        succeeded(reply)
        return reply

    native = backend.pipeline.api
    succeeded(native.post("/webhooks/endpoints", {"url": receiver.url, "subscribed_events": [TYPE]}))
    call_command("cobo", "callback", "--url", receiver.url, "--organisation", str(sender.pk))
    id = call("POST", "/transactions/transfer", backend.body(request_id="withdrawal-204")).json[
        "transaction_id"
    ]
    backend.work()
    replies = [call("POST", f"/transactions/{id}/cancel")]
    backend.pipeline.track()
    backend.work()
    deliver(endpoint := WebhookEndpoint.objects.get())
    callback, event = (json.loads(each.body) for each in receiver.received)
    assert callback["request_id"] == event["data"]["request_id"] == "withdrawal-204"

    path = f"/webhooks/endpoints/{endpoint.pk}/events/{event['event_id']}"
    replies += [call("GET", f"/transactions/{id}"), call("GET", path, client=native)]
    replies.append(call("POST", f"{path}/resend", client=native))
    succeeded(native.post("/webhooks/events/trigger", {"event_type": TYPE}))
    deliver(endpoint)
    assert len(receiver.received) == 4
    for message in (*receiver.received, *replies):
        assert is_signed_by(own_key, message)
        assert not is_signed_by(victims_key, message)
