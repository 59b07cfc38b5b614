"""Webhook delivery: after the commit, with every kind of signature, under one id, and retried over days."""

import base64
import json
from datetime import timedelta
from typing import Any

import pytest
from django.conf import LazySettings
from django.db import transaction
from django.utils import timezone
from nacl.exceptions import BadSignatureError
from nacl.signing import VerifyKey
from standardwebhooks import Webhook, WebhookVerificationError

from config.middleware.response_signing import public_key
from foundation.audit.sequencer import current_rows
from foundation.db import batched_writes
from foundation.events.models import Attempt, Delivery, OutboxEvent, WebhookEndpoint
from foundation.runtime import task_queue
from quorate.webhooks import delivery_worker, retries, services, signing, tasks
from tests.quorate.webhooks.conftest import add_endpoint, deliver, delivery_states, emit
from tests.quorate.webhooks.receiver import ReceivedWebhook, Receiver, ReceiverReply
from tests.vaults.client import double_sha256
from tests.vaults.conftest import ACTOR, VAULT_CREATED, Tenant, make_tenant

pytestmark = pytest.mark.embedded


@pytest.fixture
def endpoint(tenant: Tenant, receiver: Receiver) -> WebhookEndpoint:
    return add_endpoint(tenant, receiver.url)


def secret_of(tenant: Tenant, endpoint: WebhookEndpoint) -> dict[str, Any]:
    answer: dict[str, Any] = tenant.client.get(f"/webhooks/endpoints/{endpoint.pk}/secret").json
    return answer


def make_due() -> None:
    Delivery.objects.filter(status="Retrying").update(next_attempt_at=timezone.now())


def verify_v1a(request: ReceivedWebhook, key: str) -> None:
    """Raises BadSignatureError if no v1a signature is the key's."""
    verify = VerifyKey(base64.b64decode(key.removeprefix("whpk_")))
    text = f"{request.webhook_id}.{request.headers['webhook-timestamp']}.".encode() + request.body
    for each in request.headers["webhook-signature"].split(" "):
        version, signature = each.split(",")
        if version == "v1a":
            try:
                verify.verify(text, base64.b64decode(signature))
            except BadSignatureError:
                continue
            return
    raise BadSignatureError


@pytest.mark.core
def test_every_delivery_carries_all_signatures(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    """The published receiver's library verifies it unchanged; so do Cobo's scheme and v1a."""
    event = emit(tenant)
    deliver(endpoint)
    (request,) = receiver.received
    secrets = secret_of(tenant, endpoint)
    payload = Webhook(secrets["secret"]).verify(request.body, request.headers)
    assert payload["event_id"] == request.webhook_id == str(event.event_id)
    assert (payload["type"], payload["url"]) == (VAULT_CREATED, receiver.url)
    assert payload["data"] == {"data_type": "MPCVault", "name": "vault 0"}
    verify_v1a(request, secrets["public_key"])
    digest = double_sha256(request.body + b"|" + request.headers["BIZ-TIMESTAMP"].encode())
    signature = bytes.fromhex(request.headers["BIZ-RESP-SIGNATURE"])
    VerifyKey(bytes.fromhex(public_key())).verify(digest, signature)
    assert delivery_states(endpoint) == [("Success", 1)]


def test_an_old_or_altered_delivery_fails_signature_verification(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    """A recorded delivery is of no use after five minutes, nor under another time; its id tells a repeat."""
    emit(tenant)
    deliver(endpoint)
    (request,) = receiver.received
    webhook = Webhook(secret_of(tenant, endpoint)["secret"])
    webhook.verify(request.body, request.headers)
    old = str(int(request.headers["webhook-timestamp"]) - 301)
    with pytest.raises(WebhookVerificationError, match="too old"):
        webhook.verify(request.body, request.headers | {"webhook-timestamp": old})
    later = str(int(request.headers["webhook-timestamp"]) + 1)
    for changed in ({"webhook-timestamp": later}, {"webhook-id": str(endpoint.pk)}):
        with pytest.raises(WebhookVerificationError, match="No matching"):
            webhook.verify(request.body, request.headers | changed)
    with pytest.raises(WebhookVerificationError, match="No matching"):
        webhook.verify(request.body + b" ", request.headers)


def test_deliveries_are_signed_with_both_secrets_until_the_overlap_ends(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    before = secret_of(tenant, endpoint)
    path = f"/webhooks/endpoints/{endpoint.pk}/rotate_secret"
    assert tenant.client.post(path, {"overlap_hours": 1}).status == 201
    now = secret_of(tenant, endpoint)
    assert now["secret"] != before["secret"]
    assert now["previous"] == [{key: before[key] for key in ("secret", "public_key")}]
    emit(tenant)
    deliver(endpoint)
    for secrets in (before, now):
        Webhook(secrets["secret"]).verify(receiver.received[0].body, receiver.received[0].headers)
        verify_v1a(receiver.received[0], secrets["public_key"])
    WebhookEndpoint.objects.update(previous_secret_until=timezone.now())
    emit(tenant)
    deliver(endpoint)
    request = receiver.received[1]
    Webhook(now["secret"]).verify(request.body, request.headers)
    with pytest.raises(WebhookVerificationError):
        Webhook(before["secret"]).verify(request.body, request.headers)
    with pytest.raises(BadSignatureError):
        verify_v1a(request, before["public_key"])


@pytest.mark.core
def test_deliveries_also_verify_with_secrets_derived_from_the_next_response_key(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint, settings: LazySettings
) -> None:
    settings.QUORATE = settings.QUORATE | {"NEXT_RESPONSE_SIGNING_KEY": b"\x22" * 32}
    before = secret_of(tenant, endpoint)
    emit(tenant)
    deliver(endpoint)
    for secrets in (before, before["next"]):
        Webhook(secrets["secret"]).verify(receiver.received[0].body, receiver.received[0].headers)
        verify_v1a(receiver.received[0], secrets["public_key"])
    settings.QUORATE = settings.QUORATE | {
        "RESPONSE_SIGNING_KEY": b"\x22" * 32,
        "NEXT_RESPONSE_SIGNING_KEY": None,
    }
    assert signing.derive_secrets(endpoint, 1).secret == before["next"]["secret"]


def test_two_endpoints_never_share_a_secret(tenant: Tenant, receiver: Receiver) -> None:
    first, second = add_endpoint(tenant, receiver.url), add_endpoint(tenant, receiver.url)
    assert secret_of(tenant, first)["secret"] != secret_of(tenant, second)["secret"]
    assert signing.derive_secrets(first, 1).public_key != signing.derive_secrets(first, 2).public_key


def test_sequence_numbers_give_the_event_order_when_a_retry_arrives_late(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    """The first event fails once and the second overtakes it: its sequence says which is newer."""
    types = ("wallets.mpc.tss_request.created", "wallets.mpc.tss_request.succeeded")
    services.update_endpoint(actor=ACTOR, endpoint=endpoint, subscribed_events=types)
    vault_id = tenant.vault()
    request_id = tenant.request(vault_id, tenant.group(vault_id))
    replies = [ReceiverReply(500), ReceiverReply(), ReceiverReply()]
    receiver.answer = lambda request: replies.pop(0)
    deliver(endpoint)
    services.send_test_event(actor=ACTOR, organisation=tenant.organisation, type=types[1])
    deliver(endpoint)
    make_due()
    deliver(endpoint)
    first, overtaking, retried = [json.loads(request.body) for request in receiver.received]
    assert first == retried
    assert first["data"]["tss_request_id"] == request_id
    assert first["resource_version"] == 0
    assert first["sequence"] < overtaking["sequence"]


def test_versions_rise_with_each_change_of_a_request(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    types = [f"wallets.mpc.tss_request.{what}" for what in ("created", "updated", "failed")]
    services.update_endpoint(actor=ACTOR, endpoint=endpoint, subscribed_events=types)
    vault_id = tenant.vault()
    request_id = tenant.request(vault_id, tenant.group(vault_id))
    tenant.client.post(f"/requests/{request_id}/cancel")
    deliver(endpoint)
    payloads = [json.loads(request.body) for request in receiver.received]
    assert [payload["resource_version"] for payload in payloads] == [0, 1]
    assert [payload["data"]["state"] for payload in payloads] == ["AwaitingApproval", "Cancelled"]


def test_a_rolled_back_event_is_never_delivered(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    with transaction.atomic():
        emit(tenant, 1)
        transaction.set_rollback(True)
    assert not OutboxEvent.objects.filter(type=VAULT_CREATED).exists()
    emit(tenant, 2)
    deliver(endpoint)
    assert [json.loads(request.body)["data"]["name"] for request in receiver.received] == ["vault 2"]


def test_a_retry_has_the_same_id_and_body_and_a_new_timestamp(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    replies = [ReceiverReply(503), ReceiverReply(302), ReceiverReply(200)]
    receiver.answer = lambda request: replies.pop(0)
    emit(tenant)
    for _ in range(3):
        make_due()
        deliver(endpoint)
    first, second, third = receiver.received
    assert first.webhook_id == second.webhook_id == third.webhook_id
    assert first.body == second.body == third.body
    assert first.headers["BIZ-TIMESTAMP"] < second.headers["BIZ-TIMESTAMP"] < third.headers["BIZ-TIMESTAMP"]
    assert delivery_states(endpoint) == [("Success", 3)]
    logged = list(Attempt.objects.order_by("pk").values_list("success", "response_status_code"))
    assert logged == [(False, 503), (False, 302), (True, 200)]


def test_retries_follow_the_backoff_schedule_and_then_the_delivery_fails(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    """docs/api/webhooks.md, "Retries": eleven tries, each wait within its jitter."""
    receiver.answer = lambda request: ReceiverReply(500)
    emit(tenant)
    for tries, delay in enumerate(retries.DELAYS_S, start=1):
        make_due()
        before = timezone.now()
        delivery_worker.JOB.run_next(endpoint.pk)
        delivery = Delivery.objects.get()
        assert (delivery.status, delivery.tries) == ("Retrying", tries)
        assert delivery.next_attempt_at is not None
        wait = (delivery.next_attempt_at - before).total_seconds()
        assert delay <= wait <= delay * 1.2 + 30
    make_due()
    deliver(endpoint)
    assert delivery_states(endpoint) == [("Failed", retries.MAX_ATTEMPTS)]
    assert len(receiver.received) == Attempt.objects.count() == retries.MAX_ATTEMPTS
    assert sum(retries.DELAYS_S) > 3 * 24 * 3600


@pytest.mark.core
def test_retry_after_is_honoured() -> None:
    """Where it asks for more than the schedule, up to a day."""
    now = timezone.now()
    for header, least, most in (
        ("120", 120, 120),
        ("999999999", 86_400, 86_400),
        ("1", 5, 6),
        ("soon", 5, 6),
        ("", 5, 6),
        ("-5", 5, 6),
        ("Fri, 31 Dec 1999 23:59:59 GMT", 5, 6),
        ("Wed, 01 Jan 2200 00:00:00 GMT", 86_400, 86_400),
    ):
        due = retries.next_retry_time(tries=1, retry_after=header, now=now)
        assert due is not None
        assert least <= (due - now).total_seconds() <= most, header


def test_a_429_response_with_retry_after_delays_the_next_attempt(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    receiver.answer = lambda request: ReceiverReply(429, {"Retry-After": "120"})
    emit(tenant)
    before = timezone.now()
    delivery_worker.JOB.run_next(endpoint.pk)
    due = Delivery.objects.get().next_attempt_at
    assert due is not None
    assert due >= before + timedelta(seconds=120)


def test_many_deliveries_reuse_one_connection_and_arrive_in_order(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    for number in range(120):
        emit(tenant, number)
    deliver(endpoint)
    names = [json.loads(request.body)["data"]["name"] for request in receiver.received]
    assert names == [f"vault {number}" for number in range(120)]
    assert receiver.connections == 1
    assert delivery_states(endpoint) == [("Success", 1)] * 120


def test_a_connection_that_the_receiver_closed_causes_no_failed_attempt(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    receiver.answer = lambda request: ReceiverReply(200, {"Connection": "close"})
    for number in range(3):
        emit(tenant, number)
        deliver(endpoint)
    assert receiver.connections == 3
    assert delivery_states(endpoint) == [("Success", 1)] * 3


def test_an_event_is_queued_only_for_active_endpoints_that_subscribe_to_it(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    other = add_endpoint(tenant, receiver.url, "mpc_vaults.updated")
    inactive = add_endpoint(tenant, receiver.url)
    services.update_endpoint(actor=ACTOR, endpoint=inactive, status="STATUS_INACTIVE")
    tenant.vault()
    assert [delivery.endpoint for delivery in Delivery.objects.all()] == [endpoint]
    assert delivery_states(other) == delivery_states(inactive) == []


def test_a_resent_event_keeps_its_webhook_id(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    event = emit(tenant)
    deliver(endpoint)
    path = f"/webhooks/endpoints/{endpoint.pk}/events/{event.event_id}"
    assert tenant.client.post(f"{path}/retry").error == (400, 2029, "")
    reply = tenant.client.post(f"{path}/resend")
    assert (reply.status, reply.json["status"]) == (201, "Retrying")
    deliver(endpoint)
    first, second = receiver.received
    assert first.webhook_id == second.webhook_id
    assert first.headers["BIZ-TIMESTAMP"] < second.headers["BIZ-TIMESTAMP"]
    row = current_rows().get(act="webhook_endpoint.resent")
    assert str(event.event_id) in row.detail


def test_a_replay_resends_only_failed_and_missed_events_by_default(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    """Failed ones, and those that came while the endpoint was inactive; not what had arrived."""
    arrived = emit(tenant, 0)
    deliver(endpoint)
    receiver.answer = lambda request: ReceiverReply(500)
    failed = emit(tenant, 1)
    deliver(endpoint)
    services.update_endpoint(actor=ACTOR, endpoint=endpoint, status="STATUS_INACTIVE")
    missed = emit(tenant, 2)
    since = int((arrived.created_at - timedelta(seconds=1)).timestamp() * 1000)
    path = f"/webhooks/endpoints/{endpoint.pk}/resend"
    assert tenant.client.post(path, {"since": since}).error == (400, 2029, "")
    tenant.client.put(f"/webhooks/endpoints/{endpoint.pk}", {"status": "STATUS_ACTIVE"})
    receiver.answer = lambda request: ReceiverReply()
    assert tenant.client.post(path, {"since": since}).json == {"resent": 2}
    deliver(endpoint)
    assert [r.webhook_id for r in receiver.received[2:]] == [str(e.event_id) for e in (failed, missed)]
    assert tenant.client.post(path, {"since": since}).json == {"resent": 0}
    assert tenant.client.post(path, {"since": since, "delivered": True}).json == {"resent": 3}
    deliver(endpoint)
    assert len(receiver.received) == 7
    assert current_rows().filter(act="webhook_endpoint.resent").count() == 3


def test_a_lease_excludes_a_second_worker_and_a_worker_that_lost_it_writes_nothing(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint
) -> None:
    """One worker at a time; who slept past its lease writes nothing down."""
    emit(tenant)

    def taken_over(request: ReceivedWebhook) -> ReceiverReply:
        assert delivery_worker.JOB.run_next(endpoint.pk) is False
        WebhookEndpoint.objects.update(fence=100)
        return ReceiverReply()

    receiver.answer = taken_over
    delivery_worker.JOB.run_next(endpoint.pk)
    assert len(receiver.received) == 1
    assert delivery_states(endpoint) == [("Retrying", 0)]
    assert not Attempt.objects.exists()


@pytest.mark.core
def test_the_sweeper_enqueues_a_delivery_whose_task_was_lost(
    tenant: Tenant, receiver: Receiver, endpoint: WebhookEndpoint, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(task_queue, "enqueue", lambda *_: None)
    monkeypatch.setattr(delivery_worker.JOB, "dispatch", (rung := []).append)
    tasks.poll_due_deliveries()
    assert rung == []
    emit(tenant)
    tasks.poll_due_deliveries()
    assert rung == [endpoint.pk]


@pytest.mark.core
def test_a_resend_is_refused_if_it_has_too_many_events(tenant, endpoint, monkeypatch):
    monkeypatch.setattr(services, "MAX_RESENT", 2)
    first, _ = emit(tenant, 0), emit(tenant, 1)
    path = f"/webhooks/endpoints/{endpoint.pk}/resend"
    body = {"since": int((first.created_at - timedelta(seconds=1)).timestamp() * 1000)}
    assert tenant.client.post(path, body).json == {"resent": 2}
    emit(tenant, 2)
    assert tenant.client.post(path, body).error == (400, 2006, "since")


def test_an_event_goes_only_to_the_endpoints_of_its_organisation(
    tenant: Tenant, endpoint: WebhookEndpoint, receiver: Receiver
) -> None:
    other = make_tenant("globex")
    other_endpoint = add_endpoint(other, receiver.url)
    alone = emit(tenant)
    with transaction.atomic(), batched_writes():
        theirs, ours = emit(other), emit(tenant)
    assert list(Delivery.objects.order_by("event_id").values_list("event_id", "endpoint_id")) == [
        (alone.pk, endpoint.pk),
        (theirs.pk, other_endpoint.pk),
        (ours.pk, endpoint.pk),
    ]
