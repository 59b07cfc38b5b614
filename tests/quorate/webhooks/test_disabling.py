"""An endpoint that is gone or keeps failing is disabled, and its owners are notified by other means."""

import json
from datetime import timedelta
from typing import Any

import pytest
from django.conf import settings as django_settings
from django.utils import timezone

from foundation.audit.sequencer import current_rows
from foundation.events.models import Attempt, Delivery, OutboxEvent, WebhookEndpoint
from quorate.webhooks import delivery_worker
from tests.quorate.webhooks.conftest import add_endpoint, deliver, delivery_states, emit
from tests.quorate.webhooks.receiver import Receiver, ReceiverReply
from tests.vaults.conftest import ACTOR, Tenant
from vaults import services as vaults

DISABLED = "quorate.webhook_endpoint.disabled"


@pytest.fixture
def admins(tenant: Tenant) -> None:
    for name, role in (("ann", "admin"), ("bob", "admin"), ("carl", "operator")):
        user = vaults.create_user(actor=ACTOR, username=name, password="x")
        user.email = f"{name}@example.com"
        user.save()
        vaults.add_member(actor=ACTOR, organisation=tenant.organisation, user=user, role=role, name=name)


def assert_owners_notified(mails: list[Any], endpoint: WebhookEndpoint, reason: str) -> None:
    """Assert that an e-mail, an event for the other endpoints and an audit event were created."""
    assert sorted(mail.to for mail in mails) == [["ann@example.com"], ["bob@example.com"]]
    assert str(endpoint.pk) in mails[0].body
    assert reason in mails[0].body
    assert endpoint.url not in mails[0].body
    row = current_rows().get(act="webhook_endpoint.disabled")
    assert (row.actor, row.subject) == ("system:webhooks", f"webhook_endpoint:{endpoint.pk}")
    assert reason in row.detail
    assert OutboxEvent.objects.get(type=DISABLED).data["endpoint_id"] == str(endpoint.pk)


@pytest.mark.core
def test_410_response_disables_the_endpoint_immediately(
    tenant: Tenant, receiver: Receiver, admins: None, mailoutbox: list[Any]
) -> None:
    endpoint, other = add_endpoint(tenant, receiver.url), add_endpoint(tenant, receiver.url, DISABLED)
    receiver.answer = lambda request: ReceiverReply(410)
    for number in range(3):
        emit(tenant, number)
    deliver(endpoint)
    assert len(receiver.received) == 1
    endpoint.refresh_from_db()
    assert endpoint.status == "STATUS_INACTIVE"
    assert endpoint.disabled_reason == "the endpoint responded with 410 Gone"
    assert delivery_states(endpoint) == [("Failed", 1), ("Failed", 0), ("Failed", 0)]
    assert_owners_notified(mailoutbox, endpoint, "410 Gone")
    receiver.answer = lambda request: ReceiverReply()
    deliver(other)
    assert json.loads(receiver.received[1].body)["type"] == DISABLED
    # Later events are not even addressed to it, until somebody puts it right.
    emit(tenant, 4)
    assert len(delivery_states(endpoint)) == 3
    reply = tenant.client.put(f"/webhooks/endpoints/{endpoint.pk}", {"status": "STATUS_ACTIVE"})
    assert (reply.json["status"], reply.json["disabled_reason"]) == ("STATUS_ACTIVE", "")


def test_an_endpoint_is_disabled_after_failing_for_the_configured_period(
    tenant: Tenant, receiver: Receiver, admins: None, mailoutbox: list[Any]
) -> None:
    endpoint = add_endpoint(tenant, receiver.url)
    receiver.answer = lambda request: ReceiverReply(500)
    emit(tenant)
    deliver(endpoint)
    endpoint.refresh_from_db()
    assert endpoint.status == "STATUS_ACTIVE"
    assert endpoint.failing_since is not None
    patience = timedelta(seconds=django_settings.QUORATE["WEBHOOK_DISABLE_AFTER_S"])
    for age, status in ((patience - timedelta(minutes=1), "ACTIVE"), (patience, "INACTIVE")):
        WebhookEndpoint.objects.update(failing_since=timezone.now() - age)
        Delivery.objects.update(next_attempt_at=timezone.now())
        delivery_worker.JOB.run_next(endpoint.pk)
        endpoint.refresh_from_db()
        assert endpoint.status == f"STATUS_{status}"
    assert_owners_notified(mailoutbox, endpoint, "all deliveries have failed since")


def test_a_delivery_that_fails_during_deactivation_ends_without_notifying_the_owners(
    tenant: Tenant, receiver: Receiver, mailoutbox: list[Any]
) -> None:
    endpoint = add_endpoint(tenant, receiver.url)

    def too_late(request: Any) -> ReceiverReply:
        path = f"/webhooks/endpoints/{endpoint.pk}"
        assert tenant.client.put(path, {"status": "STATUS_INACTIVE"}).status == 200
        return ReceiverReply(410)

    receiver.answer = too_late
    emit(tenant)
    deliver(endpoint)
    assert delivery_states(endpoint) == [("Failed", 1)]
    endpoint.refresh_from_db()
    # It was its owner who switched it off: there is nothing to tell.
    assert (endpoint.disabled_reason, mailoutbox) == ("", [])


def test_a_successful_delivery_clears_the_failing_state_of_the_endpoint(
    tenant: Tenant, receiver: Receiver
) -> None:
    endpoint = add_endpoint(tenant, receiver.url)
    WebhookEndpoint.objects.update(failing_since=timezone.now() - timedelta(days=30))
    emit(tenant)
    deliver(endpoint)
    endpoint.refresh_from_db()
    assert (endpoint.status, endpoint.failing_since) == ("STATUS_ACTIVE", None)


@pytest.mark.core
def test_a_refused_connection_is_logged_and_scheduled_for_retry(tenant: Tenant) -> None:
    gone = Receiver()
    gone.close()
    endpoint = add_endpoint(tenant, gone.url)
    emit(tenant)
    deliver(endpoint)
    assert delivery_states(endpoint) == [("Retrying", 1)]
    assert Attempt.objects.get().failure_reason == "the connection was refused"
