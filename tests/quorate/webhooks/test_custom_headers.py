"""An endpoint's own headers: they reach only their origin, replace nothing, and stay secret."""

import html
import json
from base64 import b64encode
from urllib.parse import quote

import pytest

from foundation.events.models import Attempt, WebhookEndpoint
from quorate.webhooks.custom_headers import MAX_HEADERS, MAX_NAME, MAX_VALUE, EchoMask, unseal
from tests.quorate.console.browsing import database_snapshot
from tests.quorate.webhooks.conftest import deliver, emit
from tests.quorate.webhooks.receiver import ReceiverReply, running_receivers
from tests.vaults.conftest import VAULT_CREATED
from vaults.models import SignedRequest

URL, TOKEN = "https://hooks.example.com/a", "tq7Zk2mXw9Lp4RvB8nYc"
HEADERS, MASKED = {"Authorization": f"Bearer {TOKEN}"}, {"Authorization": "[secret]"}


def create(tenant, url=URL, headers=HEADERS):
    body = {"url": url, "subscribed_events": [VAULT_CREATED], "headers": headers}
    return tenant.client.post("/webhooks/endpoints", body)


def change(tenant, **body):
    return tenant.client.put(f"/webhooks/endpoints/{WebhookEndpoint.objects.get().pk}", body)


def attempt(tenant):
    """Deliver a new event, and return its attempt as the API shows it."""
    event, endpoint = emit(tenant), WebhookEndpoint.objects.get()
    deliver(endpoint)
    return tenant.client.get(f"/webhooks/endpoints/{endpoint.pk}/events/{event.event_id}/logs").json["data"][
        0
    ]


@pytest.mark.core
def test_a_header_is_sent_and_its_value_is_neither_stored_nor_shown(tenant, receiver, caplog):
    receiver.answer = lambda request: ReceiverReply(
        403, body=f"not {request.headers['Authorization']}!".encode()
    )
    assert create(tenant, receiver.url).json["headers"] == MASKED
    shown = attempt(tenant)
    assert receiver.received[0].headers.items() >= HEADERS.items()
    assert (shown["request_headers"]["Authorization"], shown["response_body"]) == (
        "[secret]",
        "not [secret]!",
    )
    assert change(tenant, headers={"X-Key": TOKEN}).json["headers"] == {"X-Key": "[secret]"}
    responses = b"".join(bytes(row.body) for row in SignedRequest.objects.all()).decode()
    assert TOKEN not in database_snapshot() + responses + caplog.text


@pytest.mark.core
@pytest.mark.security
def test_a_header_cannot_replace_ours_or_add_a_line(tenant):
    names = (
        "webhook-id Webhook_Signature BIZ_TIMESTAMP biz-resp-signature svix-id content_type USER-AGENT Host"
    )
    names += " Content-Length Transfer-Encoding Connection TE Upgrade Expect Proxy-Authorization webhook.id"
    bad = [
        {name: TOKEN}
        for name in (*names.split(), "", "Host ", "A\n", f"A: {TOKEN}", "é", "a" * (MAX_NAME + 1))
    ]
    values = (
        f"{TOKEN}\r\nHost: a",
        f"{TOKEN}\n",
        " a",
        "a\0",
        "é",
        "",
        None,
        1,
        "[secret]",
        "a" * (MAX_VALUE + 1),
    )
    bad += [{"A": value} for value in values]
    bad += [{"X-A": "1", "x_a": "2"}, {f"A{n}": "1" for n in range(MAX_HEADERS + 1)}, [HEADERS], TOKEN]
    for headers in bad:
        reply = create(tenant, headers=headers)
        assert (reply.error[:2], reply.error[2].partition(".")[0]) == ((400, 2006), "headers"), headers
        assert TOKEN.encode() not in reply.body
    assert not WebhookEndpoint.objects.exists()


def test_no_header_that_quorate_sends_can_be_chosen(tenant, receiver):
    create(tenant, receiver.url, {})
    attempt(tenant)
    for name in receiver.received[0].headers:
        assert change(tenant, headers={name: "1"}).error == (400, 2006, "headers"), name


def test_the_largest_headers_are_delivered(tenant, receiver):
    headers = {str(number) * MAX_NAME: '"' * MAX_VALUE for number in range(MAX_HEADERS)}
    assert create(tenant, receiver.url, headers).status == 201
    assert attempt(tenant)["success"]
    assert receiver.received[0].headers.items() >= headers.items()


@pytest.mark.security
def test_values_must_be_entered_again_for_another_scheme_host_or_port(tenant, receiver):
    create(tenant, receiver.url)
    first = attempt(tenant)
    with running_receivers() as (other,):
        urls = (
            other.url,
            receiver.url.replace("http", "https"),
            receiver.url.replace("127.0.0.1", "localhost"),
        )
        for url in urls:
            for kept in ({}, {"headers": MASKED}, {"headers": {"authorization": "[secret]", "A": "1"}}):
                assert change(tenant, url=url, **kept).error[:2] == (400, 2006), url
        assert change(tenant, url=other.url, headers={"Authorization": "new"}).json["url"] == other.url
        attempt(tenant)
        assert other.received[0].headers["Authorization"] == "new"
    path = (
        f"/webhooks/endpoints/{WebhookEndpoint.objects.get().pk}/events/{first['request_body']['event_id']}"
    )
    assert tenant.client.get(f"{path}/logs").json["data"] == [first]


def test_values_stay_when_the_path_changes_or_a_response_is_sent_back(tenant):
    shown = create(tenant).json
    assert change(tenant, **shown).status == 200
    assert change(tenant, url="https://HOOKS.example.com:443/b").status == 200
    assert change(tenant, headers=MASKED | {"A": "1"}).status == 200
    assert unseal(WebhookEndpoint.objects.get()) == HEADERS | {"A": "1"}
    assert change(tenant, url="ftp://hooks.example.com/", headers={}).error == (400, 2006, "url")
    assert change(tenant, url="https://other.example.com/", headers={}).json["headers"] == {}


def test_nothing_is_sent_if_the_values_are_not_encrypted_for_this_origin_and_key(tenant, receiver, settings):
    create(tenant, receiver.url.replace("127.0.0.1", "localhost"))
    WebhookEndpoint.objects.update(url=receiver.url)
    assert attempt(tenant)["failure_reason"].startswith("not sent")
    change(tenant, headers=HEADERS)
    settings.SECRET_KEY += "changed"
    assert "headers again" in attempt(tenant)["failure_reason"]
    assert receiver.received == []
    change(tenant, headers=HEADERS)
    assert attempt(tenant)["success"]


def test_a_value_is_masked_where_the_stored_response_is_cut(tenant, receiver):
    create(tenant, receiver.url)
    receiver.answer = lambda request: ReceiverReply(body=f"{'.' * 2042}{TOKEN}".encode())
    attempt(tenant)
    assert Attempt.objects.get().response_body == f"{'.' * 2042}[secre"


def test_an_escaped_or_partial_echo_is_masked():
    value, login = 'Token a/b"c<d+e&f=g', f"Basic {b64encode(b'ann:hunter2').decode()}"
    mask = EchoMask([value, login, "abc"])
    in_json = json.dumps(value)[1:-1]
    echoes = (value[6:], value[:12], value.upper(), in_json, in_json.replace("/", "\\/"), html.escape(value))
    for echo in (*echoes, quote(value), quote(value, safe=""), "ann:hunter2", "hunter2", "abc"):
        assert mask.apply(f"got ({echo})", 100) == "got ([secret])", echo
