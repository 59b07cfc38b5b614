"""A change of an endpoint's URL: the failures of the old URL do not count against the new one."""

from datetime import timedelta

import pytest
from django.utils import timezone

from foundation.events.models import Attempt, WebhookEndpoint
from quorate.webhooks import delivery_worker, services
from tests.quorate.webhooks.conftest import add_endpoint, deliver, delivery_states, emit
from tests.quorate.webhooks.receiver import ReceiverReply, running_receivers
from tests.vaults.conftest import ACTOR

pytestmark = pytest.mark.embedded


def test_a_new_url_is_not_disabled_at_its_first_failure(tenant, receiver):
    endpoint = add_endpoint(tenant, "https://old.example.com/")
    WebhookEndpoint.objects.update(failing_since=timezone.now() - timedelta(days=3))
    services.update_endpoint(actor=ACTOR, endpoint=endpoint, url=receiver.url)
    receiver.answer = lambda request: ReceiverReply(503)
    emit(tenant)
    deliver(endpoint)
    assert delivery_states(endpoint) == [("Retrying", 1)]


def test_a_late_410_of_the_old_url_does_not_disable_the_new_url(tenant, monkeypatch):
    with running_receivers(2) as (old, new):
        endpoint, record = add_endpoint(tenant, old.url), delivery_worker.record_attempts
        old.answer = lambda request: ReceiverReply(410)

        def edit_and_record(*arguments):
            services.update_endpoint(actor=ACTOR, endpoint=endpoint, url=new.url)
            record(*arguments)

        monkeypatch.setattr(delivery_worker, "record_attempts", edit_and_record)
        emit(tenant)
        deliver(endpoint)
    assert delivery_states(endpoint) == [("Success", 1)]
    assert list(Attempt.objects.order_by("id").values_list("url", flat=True)) == [old.url, new.url]


def test_an_empty_url_changes_nothing_as_in_older_releases(tenant, receiver):
    path = f"/webhooks/endpoints/{add_endpoint(tenant, receiver.url).pk}"
    changed = tenant.client.put(path, {"url": "", "status": "STATUS_INACTIVE"}).json
    assert (changed["url"], changed["status"]) == (receiver.url, "STATUS_INACTIVE")
