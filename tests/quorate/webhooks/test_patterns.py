"""Subscriptions to patterns, at each entrance and around an upgrade."""

import json
from datetime import timedelta
from io import StringIO

import pytest
from django.core.management import call_command
from django.utils import timezone

from foundation.events import subscriptions
from foundation.events.catalogue import EVENT_TYPES
from foundation.events.models import Delivery
from quorate.webhooks import services
from tests.quorate.webhooks.conftest import add_endpoint, emit
from tests.vaults.conftest import ACTOR, VAULT_CREATED

pytestmark = pytest.mark.embedded

URL, KEY_REQUESTS = "https://hooks.example.com/", "wallets.mpc.tss_request.*"
KEY_REQUEST_TYPES = [
    f"wallets.mpc.tss_request.{each}" for each in ("created", "updated", "succeeded", "failed")
]


def queued(endpoint):
    return list(Delivery.objects.filter(endpoint=endpoint).order_by("event").values_list("type", flat=True))


def create(tenant, *names):
    return tenant.client.post("/webhooks/endpoints", {"url": URL, "subscribed_events": names})


@pytest.mark.core
def test_a_pattern_gets_each_matching_event_once(tenant):
    expected = {
        (KEY_REQUESTS, KEY_REQUEST_TYPES[0]): KEY_REQUEST_TYPES,
        ("quorate.wallet.*",): ["quorate.wallet.share_set_activated", "quorate.wallet.exported"],
        ("quorate.*",): [each for each in EVENT_TYPES if each.startswith("quorate.")],
        ("*",): list(EVENT_TYPES),
        subscriptions.SUBSCRIPTIONS: list(EVENT_TYPES),
    }
    made = [create(tenant, *names).json for names in expected]
    for type in EVENT_TYPES:
        emit(tenant, type=type)
    assert {tuple(each["subscribed_events"]): queued(each["endpoint_id"]) for each in made} == expected


def test_a_pattern_that_matches_no_type_is_refused(tenant):
    bad = (
        "quorate.depsit.*",
        "quorate.dep*",
        "*.created",
        "quorate.*.created",
        f"{VAULT_CREATED}.*",
        ".*",
        "**",
    )
    for name in bad:
        assert create(tenant, name).error == (400, 2006, "subscribed_events[0]"), name


def test_the_filter_test_events_and_resending_follow_patterns(tenant):
    emit(tenant, type=KEY_REQUEST_TYPES[2])
    emit(tenant)
    endpoint, everything = add_endpoint(tenant, URL, KEY_REQUESTS), add_endpoint(tenant, URL, "*")
    for type, count in ((KEY_REQUEST_TYPES[0], 2), (VAULT_CREATED, 1), ("quorate.bitcoin_deposit.mined", 1)):
        assert len(tenant.client.get("/webhooks/endpoints", f"event_type={type}").json["data"]) == count
    trigger = {"event_type": KEY_REQUEST_TYPES[0], "endpoint_id": str(everything.pk)}
    assert tenant.client.post("/webhooks/events/trigger", trigger).json == {"triggered": True}
    since = timezone.now() - timedelta(hours=1)
    services.resend_since(actor=ACTOR, endpoint=endpoint, since=since, delivered=True)
    assert (queued(endpoint), queued(everything)) == (KEY_REQUEST_TYPES[2:3], KEY_REQUEST_TYPES[:1])
    trigger = {"event_type": VAULT_CREATED, "endpoint_id": str(endpoint.pk)}
    assert tenant.client.post("/webhooks/events/trigger", trigger).error == (400, 2029, "")
    assert (
        tenant.client.post("/webhooks/events/trigger", trigger | {"endpoint_id": "x"}).error[2]
        == "endpoint_id"
    )


def test_the_command_creates_updates_and_tests_an_endpoint(tenant, tmp_path):
    def run(*arguments):
        call_command(
            "webhooks", *arguments, f"--organisation={tenant.organisation.pk}", stdout=(out := StringIO())
        )
        return json.loads(out.getvalue())

    (file := tmp_path / "headers.json").write_text('{"Authorization": "Bearer 0123456789"}')
    made = run("create", f"--url={URL}", f"--events={KEY_REQUESTS},{VAULT_CREATED}", f"--headers-file={file}")
    assert made["subscribed_events"] == [KEY_REQUESTS, VAULT_CREATED]
    assert made["headers"] == {"Authorization": "[secret]"}
    chosen, other = f"--endpoint={made['endpoint_id']}", add_endpoint(tenant, URL, KEY_REQUESTS)
    run("test", chosen, f"--type={KEY_REQUEST_TYPES[1]}")
    assert (queued(made["endpoint_id"]), queued(other)) == (KEY_REQUEST_TYPES[1:2], [])
    file.write_text("{}")
    changed = run("update", chosen, f"--headers-file={file}", "--status=STATUS_INACTIVE")
    assert (changed["headers"], changed["status"], changed["url"]) == ({}, "STATUS_INACTIVE", URL)
