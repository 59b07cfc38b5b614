"""Cobo's signature is valid at receivers that read dashes, underscores, or both as one name."""

from threading import Thread
from wsgiref.simple_server import make_server

from django.db.models import F

from foundation.events.models import Delivery, WebhookEndpoint
from tests.quorate.webhooks.conftest import add_endpoint, deliver, delivery_states, emit
from tests.quorate.webhooks.receiver import ReceiverReply
from tests.vaults.client import ApiReply, verify


def check_signature(headers, body, prefix=""):
    names = ("biz-timestamp", "biz-resp-signature")
    verify(ApiReply(200, {name: headers[prefix + name.upper().replace("-", "_")] for name in names}, body))


def make_released():
    """Give the endpoints the value that those of an older release have."""
    WebhookEndpoint.objects.update(gets_both_spellings=WebhookEndpoint.gets_both_spellings.field.db_default)


def test_a_new_endpoint_gets_both_spellings_until_it_refuses_an_event(tenant, receiver):
    receiver.answer = lambda sent: ReceiverReply(400 if "BIZ_TIMESTAMP" in sent.headers else 200)
    endpoint = add_endpoint(tenant, receiver.url)
    emit(tenant)
    deliver(endpoint)
    check_signature(receiver.received[0].headers, receiver.received[0].body)
    Delivery.objects.update(next_attempt_at=F("created_at"))
    deliver(endpoint)
    assert delivery_states(endpoint) == [("Success", 2)]


def test_a_receiver_that_refuses_dashes_gets_underscores_in_the_same_attempt(tenant, receiver):
    receiver.answer = lambda sent: ReceiverReply(200 if "BIZ_TIMESTAMP" in sent.headers else 401)
    endpoint = add_endpoint(tenant, receiver.url)
    make_released()
    emit(tenant)
    deliver(endpoint)
    _, accepted = receiver.received
    check_signature(accepted.headers, accepted.body)
    assert delivery_states(endpoint) == [("Success", 1)]


def test_a_wsgi_server_that_joins_both_spellings_verifies_the_first_request(tenant):
    def application(environ, respond):
        check_signature(environ, environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"])), "HTTP_")
        respond("200 OK", [])
        return [b"ok"]

    with make_server("127.0.0.1", 0, application) as server:
        Thread(target=server.handle_request, daemon=True).start()
        endpoint = add_endpoint(tenant, f"http://127.0.0.1:{server.server_port}/")
        make_released()
        emit(tenant)
        deliver(endpoint)
    assert delivery_states(endpoint) == [("Success", 1)]
