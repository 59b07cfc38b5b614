"""Receivers that redirect, respond slowly, present a false identity, or echo secrets."""

import contextlib
import gzip
import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import trustme
from django.conf import settings as django_settings

from foundation.events.models import Attempt, Delivery
from quorate.webhooks import delivery_worker, http_client, signing, ssrf
from tests.quorate.webhooks.conftest import add_endpoint, deliver, delivery_states, emit
from tests.quorate.webhooks.receiver import RawSocketServer, Receiver, ReceiverReply
from tests.vaults.conftest import Tenant


def test_redirects_are_failures_and_not_followed(tenant: Tenant, receiver: Receiver) -> None:
    inner = Receiver()
    statuses = [301, 302, 303, 307, 308]
    left = list(statuses)
    try:
        receiver.answer = lambda request: ReceiverReply(left.pop(0), {"Location": inner.url})
        endpoint = add_endpoint(tenant, receiver.url)
        for number, _ in enumerate(statuses):
            emit(tenant, number)
        deliver(endpoint)
        assert delivery_states(endpoint) == [("Retrying", 1)] * len(statuses)
        reasons = Attempt.objects.order_by("pk").values_list("failure_reason", flat=True)
        assert list(reasons) == [
            f"the endpoint responded with status {each}; redirects are not followed" for each in statuses
        ]
        assert inner.connections == 0
    finally:
        inner.close()


def test_proxies_of_the_environment_are_ignored(
    tenant: Tenant, receiver: Receiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    proxy = Receiver()
    try:
        for name in ("http_proxy", "HTTP_PROXY", "https_proxy", "ALL_PROXY", "all_proxy"):
            monkeypatch.setenv(name, proxy.url)
        endpoint = add_endpoint(tenant, receiver.url)
        emit(tenant)
        deliver(endpoint)
        assert delivery_states(endpoint) == [("Success", 1)]
        assert proxy.connections == 0
    finally:
        proxy.close()


def _dribble(data: bytes, ending: Callable[[], threading.Event]) -> Callable[[socket.socket], None]:
    def talk(connection: socket.socket) -> None:
        for byte in data:
            connection.sendall(bytes([byte]))
            # Often enough that no time-out of a single read ever comes.
            if ending().wait(0.05):
                return

    return talk


def _endless(connection: socket.socket) -> None:
    connection.sendall(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
    while True:
        connection.sendall(b"1000\r\n" + b"x" * 4096 + b"\r\n")


@pytest.mark.parametrize("kind", ["silence", "header", "headers", "body", "endless", "length", "garbage"])
def test_a_slow_oversized_or_invalid_response_ends_within_the_deadline(kind: str) -> None:
    """Dribbled headers and bodies, silence, a body without end: the whole exchange has one deadline."""
    rude: RawSocketServer
    long = b"y" * 100_000
    talks: dict[str, Callable[[socket.socket], None]] = {
        "silence": lambda connection: (rude.ending.wait(), None)[1],
        "header": _dribble(b"HTTP/1.1 200 OK\r\nX-Slow: " + long, lambda: rude.ending),
        "headers": _dribble(b"HTTP/1.1 200 OK\r\n" + b"A: b\r\n" * 10_000, lambda: rude.ending),
        "body": lambda c: (
            c.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\nok"),
            _dribble(b" " * 99_998, lambda: rude.ending)(c),
        )[1],
        "endless": _endless,
        "length": lambda c: c.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 9999999999\r\n\r\n" + long),
        "garbage": lambda c: c.sendall(b"SSH-2.0-OpenSSH_9.2\r\n" * 3),
    }
    rude = RawSocketServer(talks[kind])
    try:
        client = http_client.WebhookClient(ssrf.parse_target(rude.url), timeout=0.7)
        answer = client.post(b"{}", {})
    finally:
        rude.close()
    # The status counts, but an incomplete body must not pass for the "ok" of a callback.
    expected = dict.fromkeys(("body", "endless", "length"), (200, ""))
    expected["garbage"] = None, "the response is missing, or is not valid HTTP"
    timed_out = None, "the request timed out before a complete response arrived"
    assert (answer.status, answer.failure, answer.body) == (*expected.get(kind, timed_out), "")
    # A single read never timed out: it is the sum that did.
    assert answer.milliseconds < 20_000


@pytest.mark.core
def test_an_interim_response_is_not_taken_for_the_answer() -> None:
    def talk(connection: socket.socket) -> None:
        connection.sendall(b"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n")
        server.ending.wait()

    with contextlib.closing(server := RawSocketServer(talk)):
        client = http_client.WebhookClient(ssrf.parse_target(server.url), timeout=60)
        with contextlib.closing(client):
            assert client.post(b"{}", {}).status == 500


def test_an_address_that_drops_packets_leaves_time_for_the_next(receiver, monkeypatch) -> None:
    records = [
        (socket.AF_INET, socket.SOCK_STREAM, 6, "", (x, receiver.port)) for x in ("127.0.0.2", "127.0.0.1")
    ]
    # A listener whose backlog is full drops further packets.
    with socket.create_server(records[0][4], backlog=0), socket.create_connection(records[0][4]):
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: records)
        monkeypatch.setattr(http_client, "_CONNECT_S", 0.2)
        target = ssrf.parse_target(f"http://hooks.localhost:{receiver.port}/")
        with contextlib.closing(http_client.WebhookClient(target, timeout=30)) as client:
            assert client.post(b"{}", {}).status == 200


def test_a_missing_file_of_authorities_is_named(monkeypatch, tmp_path) -> None:
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "missing.pem"))
    client = http_client.WebhookClient(ssrf.parse_target("https://hooks.localhost/"), timeout=5)
    assert "cannot read its REQUESTS_CA_BUNDLE" in client.post(b"{}", {}).failure


def test_a_gzip_bomb_is_not_unpacked(tenant: Tenant, receiver: Receiver) -> None:
    bomb = gzip.compress(b"\0" * 50_000_000)
    assert len(bomb) < http_client.MAX_RESPONSE
    receiver.answer = lambda request: ReceiverReply(200, {"Content-Encoding": "gzip"}, bomb)
    endpoint = add_endpoint(tenant, receiver.url)
    emit(tenant)
    deliver(endpoint)
    assert receiver.received[0].headers["Accept-Encoding"] == "identity"
    assert Attempt.objects.get().response_body == ""


# More than one delivery hands its endpoint on.
_EVENTS = 15


class JoinableThreads(ThreadPoolExecutor):
    """Threads whose work can be waited for."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self.work: list[Future[Any]] = []

    def submit(self, *arguments: Any, **named: Any) -> Future[Any]:
        self.work.append(super().submit(*arguments, **named))
        return self.work[-1]


def test_slow_endpoints_do_not_delay_the_others(
    tenant: Tenant, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Twenty endpoints answer nothing until the fast one has got all of its events."""
    settings.QUORATE = django_settings.QUORATE | {"WEBHOOK_TIMEOUT_S": 60}
    threads = JoinableThreads(settings.QUORATE["WEBHOOK_COURIERS"])
    monkeypatch.setattr(delivery_worker.JOB._pool, "_threads", threads)
    released = threading.Event()
    with contextlib.ExitStack() as stack:
        slow = [Receiver() for _ in range(20)]
        fast = Receiver()
        for receiver in (*slow, fast):
            stack.callback(receiver.close)
        stack.callback(released.set)

        def hold(request: Any) -> ReceiverReply:
            released.wait()
            return ReceiverReply()

        for receiver in slow:
            receiver.answer = hold
        endpoints = [add_endpoint(tenant, receiver.url) for receiver in (*slow, fast)]
        for number in range(_EVENTS):
            emit(tenant, number)
        for endpoint in endpoints:
            delivery_worker.JOB.dispatch(endpoint.pk)
        fast.wait(_EVENTS)
        held = [len(receiver.wait(1)) for receiver in slow]
        assert held == [1] * 20
        assert not released.is_set()
        released.set()
        for receiver in slow:
            receiver.wait(_EVENTS)
        # One that hands its endpoint on does so before it ends, so the list grows under this loop.
        for work in threads.work:
            work.result()
    assert set(Delivery.objects.values_list("status", "tries")) == {("Success", 1)}


AUTHORITY = trustme.CA()


def _server_tls(certificate: trustme.LeafCert) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    certificate.configure_cert(context)
    return context


@contextlib.contextmanager
def _tls_receiver(certificate: trustme.LeafCert) -> Iterator[tuple[Receiver, http_client.WebhookClient]]:
    receiver = Receiver(_server_tls(certificate))
    trusted = ssl.create_default_context()
    AUTHORITY.configure_trust(trusted)
    try:
        yield receiver, http_client.WebhookClient(ssrf.parse_target(receiver.url), timeout=5, tls=trusted)
    finally:
        receiver.close()


def test_deliveries_succeed_over_one_tls_connection_with_a_valid_certificate() -> None:
    with _tls_receiver(AUTHORITY.issue_cert("127.0.0.1")) as (receiver, client):
        for _ in range(3):
            assert client.post(b"{}", {}).status == 200
        assert receiver.connections == 1


@pytest.mark.parametrize(
    ("certificate", "why"),
    [
        (AUTHORITY.issue_cert("127.0.0.1", not_after=datetime.now(UTC) - timedelta(days=1)), "expired"),
        (AUTHORITY.issue_cert("other.example.com"), "IP address mismatch"),
        (trustme.CA().issue_cert("127.0.0.1"), "self-signed certificate in certificate chain|unable to get"),
    ],
    ids=["expired", "wrong host", "unknown authority"],
)
def test_nothing_is_sent_to_a_receiver_with_an_invalid_certificate(
    certificate: trustme.LeafCert, why: str
) -> None:
    with _tls_receiver(certificate) as (receiver, client):
        answer = client.post(b"{}", {})
        assert answer.status is None
        assert answer.failure.startswith("the TLS certificate could not be verified")
        assert any(each in answer.failure for each in why.split("|")), answer.failure
        assert receiver.received == []


@pytest.mark.core
def test_an_https_url_never_falls_back_to_plain_http() -> None:
    receiver = Receiver()
    try:
        target = ssrf.parse_target(receiver.url.replace("http://", "https://"))
        answer = http_client.WebhookClient(target, timeout=5).post(b"{}", {})
        assert (answer.status, answer.failure) == (None, "the TLS connection failed")
        assert receiver.received == []
    finally:
        receiver.close()


@pytest.mark.core
def test_secrets_and_url_tokens_are_kept_out_of_the_logs(
    tenant: Tenant, receiver: Receiver, caplog: pytest.LogCaptureFixture
) -> None:
    """An error page that echoes its secret, and a token in the address: neither is kept or logged."""
    endpoint = add_endpoint(tenant, receiver.url + "?token=very-secret-token")
    secrets = signing.derive_secrets(endpoint, 1)
    bare = secrets.secret.removeprefix("whsec_")
    page = f"wrong secret {secrets.secret}, I have {bare} and whsk_AAAA+/=".encode()
    receiver.answer = lambda request: ReceiverReply(500, {"X-Odd": secrets.secret}, page)
    emit(tenant)
    deliver(endpoint)
    attempt = Attempt.objects.get()
    assert attempt.response_body == "wrong secret [secret], I have [secret] and [secret]"
    logs = tenant.client.get(f"/webhooks/endpoints/{endpoint.pk}/events").body
    event_id = json.loads(logs)["data"][0]["event_id"]
    shown = tenant.client.get(f"/webhooks/endpoints/{endpoint.pk}/events/{event_id}/logs").body.decode()
    assert "[secret]" in shown
    receiver.answer = lambda request: ReceiverReply(200, {"Bad Header": "x"}, page)
    Delivery.objects.update(next_attempt_at=attempt.created_at)
    deliver(endpoint)
    for text in (shown, caplog.text):
        assert bare not in text
    assert "very-secret-token" not in caplog.text
    assert "very-secret-token" not in "".join(Attempt.objects.values_list("failure_reason", flat=True))
