"""The API for webhook endpoints and events, beyond what the tests with Cobo's SDK in tests/live cover."""

from typing import Any

import pytest

from foundation.events.catalogue import COBO_EVENT_TYPES, EVENT_TYPES
from foundation.events.models import Delivery, WebhookEndpoint
from quorate.webhooks import selectors, services
from tests.quorate.webhooks.conftest import add_endpoint, deliver, emit
from tests.quorate.webhooks.receiver import Receiver, ReceiverReply
from tests.vaults.client import Client
from tests.vaults.conftest import ACTOR, VAULT_CREATED, Tenant
from vaults import services as vaults
from vaults.models import SignedRequest

URL = "https://hooks.example.com/quorate"
BODY = {"url": URL, "subscribed_events": [VAULT_CREATED]}


@pytest.mark.core
def test_a_new_endpoint_is_active_and_reads_back_with_its_default_fields(tenant: Tenant) -> None:
    made = tenant.client.post("/webhooks/endpoints", BODY)
    assert made.status == 201
    assert (made.json["status"], made.json["description"]) == ("STATUS_ACTIVE", "")
    assert (made.json["disabled_reason"], made.json["failing_since_timestamp"]) == ("", None)
    read = tenant.client.get(f"/webhooks/endpoints/{made.json['endpoint_id']}")
    assert (read.status, read.json) == (200, made.json)


@pytest.mark.core
def test_no_stored_response_or_endpoint_row_contains_the_secret(tenant: Tenant) -> None:
    """POST responses are stored for retries, so only GET returns secrets. No table contains them."""
    endpoint_id = tenant.endpoint()
    tenant.client.post(f"/webhooks/endpoints/{endpoint_id}/rotate_secret")
    secret = tenant.client.get(f"/webhooks/endpoints/{endpoint_id}/secret").json["secret"]
    assert secret.startswith("whsec_")
    kept = b"".join(bytes(row.body) for row in SignedRequest.objects.all())
    assert b"whsec_" not in kept
    assert not [row for row in WebhookEndpoint.objects.values() if secret[6:] in str(row)]


def test_a_read_only_api_key_cannot_read_the_endpoint_secret(tenant: Tenant) -> None:
    key = vaults.generate_api_key(
        actor=ACTOR, organisation=tenant.organisation, name="reader", scopes=("webhook.read",)
    )
    reader = Client(key.secret)
    path = f"/webhooks/endpoints/{tenant.endpoint()}"
    assert reader.get(path).status == 200
    assert reader.get(f"{path}/secret").error == (403, 2025, "")


BAD_ENDPOINTS: list[tuple[dict[str, Any], int, str]] = [
    ({"url": None}, 2003, "url"),
    ({"url": 5}, 2006, "url"),
    ({"url": "http://example.com/"}, 2006, "url"),
    ({"subscribed_events": None}, 2003, "subscribed_events"),
    ({"subscribed_events": []}, 2003, "subscribed_events"),
    ({"subscribed_events": "x"}, 2006, "subscribed_events"),
    ({"subscribed_events": [VAULT_CREATED, "x"]}, 2006, "subscribed_events[1]"),
    ({"subscribed_events": [VAULT_CREATED, VAULT_CREATED]}, 2006, "subscribed_events"),
    ({"description": "x" * 501}, 2006, "description"),
    ({"description": "\x07"}, 2006, "description"),
]
BAD_CHANGES: list[tuple[str, dict[str, Any], str]] = [
    ("/rotate_secret", {"overlap_hours": 169}, "overlap_hours"),
    ("/rotate_secret", {"overlap_hours": -1}, "overlap_hours"),
    ("/resend", {"since": -1}, "since"),
    ("/resend", {"since": 1_720_690_000}, "since"),
    ("/resend", {"since": 99999999999999999}, "since"),
    ("/resend", {"since": 253402300799998}, "since"),
    ("/resend", {"since": 5, "until": 5}, "since"),
]


@pytest.mark.core
def test_an_invalid_endpoint_is_refused_with_its_field_name(tenant: Tenant) -> None:
    for change, code, field in BAD_ENDPOINTS:
        reply = tenant.client.post("/webhooks/endpoints", BODY | change)
        assert reply.error == (400, code, field), change
    assert not WebhookEndpoint.objects.exists()


def test_an_invalid_endpoint_update_is_refused_with_its_field_name(tenant: Tenant) -> None:
    endpoint_id = tenant.endpoint()
    for path, body, field in BAD_CHANGES:
        send = tenant.client.put if not path else tenant.client.post
        assert send(f"/webhooks/endpoints/{endpoint_id}{path}", body).error == (400, 2006, field), body


def test_an_unknown_status_is_refused_with_cobo_error_code_2029(tenant: Tenant) -> None:
    path = f"/webhooks/endpoints/{tenant.endpoint()}"
    assert tenant.client.put(path, {"status": "STATUS_PENDING_ACTIVE"}).error == (400, 2029, "status")
    for listed in ("/webhooks/endpoints", f"{path}/events"):
        assert tenant.client.get(listed, "status=x").error == (400, 2029, "status")


def test_a_null_field_in_an_update_keeps_the_stored_value(tenant: Tenant) -> None:
    path = f"/webhooks/endpoints/{tenant.endpoint()}"
    nothing = {"description": None, "status": None, "subscribed_events": None}
    assert tenant.client.put(path, nothing).json["description"] == "for tests"
    assert tenant.client.put(path, {"description": ""}).json["description"] == ""


def test_creating_or_enabling_an_endpoint_above_the_active_limit_is_refused(
    tenant: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(services, "MAX_ENDPOINTS", 2)
    first, _ = tenant.endpoint(), tenant.endpoint()
    assert tenant.client.post("/webhooks/endpoints", BODY).error == (400, 2029, "")
    path = f"/webhooks/endpoints/{first}"
    assert tenant.client.put(path, {"status": "STATUS_INACTIVE"}).status == 200
    tenant.endpoint()
    assert tenant.client.put(path, {"status": "STATUS_ACTIVE"}).error == (400, 2029, "")


@pytest.mark.core
def test_endpoints_and_events_are_filtered_and_listed_newest_first(
    tenant: Tenant, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    endpoint = add_endpoint(tenant, receiver.url)
    other = add_endpoint(tenant, receiver.url, "mpc_vaults.updated")
    get = tenant.client.get

    def ids(query: str) -> list[str]:
        return [row["endpoint_id"] for row in get("/webhooks/endpoints", query).json["data"]]

    assert ids("") == [str(other.pk), str(endpoint.pk)]
    assert ids(f"event_type={VAULT_CREATED}") == [str(endpoint.pk)]
    assert ids("status=STATUS_INACTIVE") == []
    for number in range(3):
        emit(tenant, number)
    receiver.answer = lambda request: ReceiverReply(500) if len(receiver.received) == 2 else ReceiverReply()
    deliver(endpoint)
    path = f"/webhooks/endpoints/{endpoint.pk}/events"
    assert get(path, "status=Success").json["pagination"]["total_count"] == 2
    assert get(path, "status=Success&status=Retrying").json["pagination"]["total_count"] == 3
    (retrying,) = get(path, "status=Retrying").json["data"]
    assert retrying["retries_left"] == 10
    assert get(path, "type=mpc_vaults.updated").json["data"] == []
    assert get(path, "type=x").error == (400, 2006, "type")
    page = get(path, "limit=2").json
    rest = get(path, f"limit=2&after={page['pagination']['after']}").json
    sequences = [row["sequence"] for row in page["data"] + rest["data"]]
    assert sequences == sorted(sequences, reverse=True)
    assert len(sequences) == 3
    monkeypatch.setattr(selectors, "MAX_TOTAL", 2)
    assert get(path).json["pagination"]["total_count"] == 2


def test_event_definitions_include_native_types_only_on_request(tenant: Tenant) -> None:
    def types(query: str) -> list[str]:
        return [row["event_type"] for row in tenant.client.get("/webhooks/events/definitions", query).json]

    assert types("") == list(COBO_EVENT_TYPES)
    assert types("native=true") == list(EVENT_TYPES)


def test_a_test_event_can_be_triggered_for_every_event_type(tenant: Tenant) -> None:
    body: dict[str, Any] = {"event_type": VAULT_CREATED}
    assert tenant.client.post("/webhooks/events/trigger", body).error == (400, 2029, "")
    endpoint = add_endpoint(tenant, URL, *EVENT_TYPES)
    for type in EVENT_TYPES:
        ignored = {} if type.startswith("wallets.transaction.") else {"data_type": "Other", "test": False}
        body["override_data"] = {"status": "mine"} | ignored
        reply = tenant.client.post("/webhooks/events/trigger", body | {"event_type": type})
        assert reply.json == {"triggered": True}
        data = Delivery.objects.get(endpoint=endpoint, type=type).event.data
        assert (data["status"], data["test"]) == ("mine", True)
        assert data["data_type"] != "Other"


def test_a_test_event_with_an_unknown_type_or_invalid_data_is_refused(tenant: Tenant) -> None:
    tenant.endpoint()
    post = tenant.client.post
    assert post("/webhooks/events/trigger", {"event_type": "x"}).error == (400, 2006, "event_type")
    for override in ({"a": "x" * 20_000}, {"a": "\x00"}):
        body = {"event_type": VAULT_CREATED, "override_data": override}
        assert post("/webhooks/events/trigger", body).error == (400, 2006, "override_data")


def test_the_callback_list_is_empty_and_a_callback_retry_returns_404(tenant: Tenant) -> None:
    empty = {"data": [], "pagination": {"before": "", "after": "", "total_count": 0}}
    assert tenant.client.get("/developers/callback_messages").json == empty
    assert tenant.client.post("/developers/callback_messages/x/retry").error == (404, 2021, "")
