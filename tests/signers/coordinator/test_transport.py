"""Tests of the node's HTTP client against real sockets: what it refuses to send and to read."""

import json
import socket
import threading
import time
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler
from typing import Any

import pytest
import trustme

from signers.coordinator.backoff import BackOff
from signers.coordinator.connection_pool import HttpConnectionPool
from signers.coordinator.responses import NodeSyncResponse
from signers.coordinator.transport import (
    MAX_RESPONSE_BYTES,
    HttpTransport,
    JsonClient,
    TransportError,
    _encode_body,
    check_url,
)
from signers.errors import NodeError
from signers.store.identity import NodeIdentity
from signers.threads import start_thread
from tests.signers.http_server import EMPTY, Handler, reply, server
from wire.codec.canonical_json import parse_json
from wire.node_api.node_request_signature import NODE_HEADER, SIGNATURE_HEADER, TIME_HEADER, verify_request


@pytest.fixture
def identity() -> NodeIdentity:
    return NodeIdentity.generate()


@pytest.mark.parametrize("others", [{}, {"decisions": [{"reason": 'a "quoted" ä'}], "early": [[]]}])
@pytest.mark.parametrize("messages", [[], ["+/8="], ["YQ==", "", "YWJj"]])
def test_messages_and_the_other_fields_arrive_as_one_json_object(messages, others) -> None:
    body = {"messages": messages, **others}
    assert parse_json(_encode_body(body)) == body


def test_requests_are_signed_over_their_exact_body(identity: NodeIdentity) -> None:
    with server(reply(EMPTY)) as (url, seen):
        HttpTransport(url, identity.node_id, identity.sign).sync({"known": []}, 0)
    path, headers, body = seen[0]
    assert json.loads(body) == {"known": [], "wait_ms": 0}
    assert headers[NODE_HEADER] == identity.node_id
    assert verify_request(
        identity.signing_key,
        node_id=identity.node_id,
        method="POST",
        path=path,
        time=int(headers[TIME_HEADER]),
        body=body,
        signature=bytes.fromhex(headers[SIGNATURE_HEADER]),
        now=int(headers[TIME_HEADER]),
    )


def test_an_untrusted_tls_certificate_is_refused_with_the_reason(identity: NodeIdentity) -> None:
    with server(reply(EMPTY), trustme.CA().issue_cert("127.0.0.1")) as (url, seen):
        with pytest.raises(TransportError, match="certificate verify failed: "):
            HttpTransport(url, identity.node_id, identity.sign).sync({}, 0)
        assert seen == []


def test_one_connection_is_reused_for_many_requests(identity: NodeIdentity) -> None:
    ports: set[int] = set()

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        ports.add(request.client_address[1])
        reply(EMPTY)(request, body)

    with server(handle) as (url, _):
        transport = HttpTransport(url, identity.node_id, identity.sign)
        for _ in range(5):
            transport.sync({}, 0)
    assert len(ports) == 1


@pytest.mark.parametrize(
    ("answer", "status", "code"),
    [
        (b"not json", 200, "bad_answer"),
        (b"{}", 200, "bad_answer"),
        ({**EMPTY, "requests": [{}]}, 200, "bad_answer"),
        ({**EMPTY, "closed": 7}, 200, "bad_answer"),
        ({**EMPTY, "starts": [{"session_id": "zz"}]}, 200, "bad_answer"),
        ({**EMPTY, "messages": [{"session_id": "ab" * 32, "round": -1, "envelopes": []}]}, 200, "bad_answer"),
        (b'{"requests":[],"requests":[]}', 200, "bad_answer"),
        (b"[" * 100_000, 200, "bad_answer"),
        (
            {"error_code": 2023, "error_message": "bad signature", "error_id": "x"},
            401,
            "refused_by_coordinator",
        ),
        (b"<html>", 502, "bad_answer"),
    ],
)
def test_an_invalid_response_raises_a_transport_error_with_its_code(
    identity: NodeIdentity, answer: Any, status: int, code: str
) -> None:
    with server(reply(answer, status)) as (url, _), pytest.raises(TransportError) as caught:
        HttpTransport(url, identity.node_id, identity.sign).sync({}, 0)
    assert caught.value.code == code


def test_an_oversized_response_is_refused_before_it_is_fully_read(identity: NodeIdentity) -> None:
    sent: list[int] = []

    def flood(request: BaseHTTPRequestHandler, body: bytes) -> None:
        request.send_response(200)
        request.send_header("Content-Length", str(200 << 20))
        request.end_headers()
        chunk = b" " * (1 << 20)
        try:
            for _ in range(200):
                request.wfile.write(chunk)
                sent.append(len(chunk))
        except OSError:
            request.close_connection = True

    with server(flood) as (url, _):
        transport = HttpTransport(url, identity.node_id, identity.sign)
        with pytest.raises(TransportError) as caught:
            transport.sync({}, 0)
    assert caught.value.code == "answer_too_large"
    # what the node read, and what the sockets of both sides held
    assert sum(sent) < MAX_RESPONSE_BYTES + (20 << 20)


def test_a_coordinator_that_is_down_is_reported_as_unreachable(identity: NodeIdentity) -> None:
    with server(reply(EMPTY)) as (url, _):
        pass
    with pytest.raises(TransportError) as caught:
        HttpTransport(url, identity.node_id, identity.sign).sync({}, 0)
    assert caught.value.code == "unreachable"


def raw_response(*parts: bytes) -> Handler:
    """Return a handler that writes these raw bytes and then closes the connection."""

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        for part in parts:
            request.wfile.write(part)
            request.wfile.flush()
        request.close_connection = True

    return handle


WHOLE = json.dumps(EMPTY).encode()


@pytest.mark.parametrize(
    "parts",
    [
        (
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5;x=y\r\n",
            WHOLE[:5],
            b"\r\n%X\r\n%b\r\n0\r\nChecked: yes\r\n\r\n" % (len(WHOLE) - 5, WHOLE[5:]),
        ),
        (b"HTTP/1.0 200 OK\r\n\r\n", WHOLE[:9], WHOLE[9:]),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200\r\n\r\n", WHOLE),
        (b"HTTP/1.1 200 OK\nCONTENT-LENGTH:%d\n\n" % len(WHOLE), WHOLE),
    ],
    ids=["in parts", "until its end", "after a hint", "with short lines"],
)
def test_chunked_and_other_proxy_response_framings_are_parsed(
    identity: NodeIdentity, parts: tuple[bytes, ...]
) -> None:
    with server(raw_response(*parts)) as (url, _):
        assert HttpTransport(url, identity.node_id, identity.sign).sync({}, 0) == NodeSyncResponse.from_json(
            EMPTY
        )


@pytest.mark.parametrize(
    "answer",
    [
        b"",
        b"SSH-2.0-OpenSSH_9.2\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 9000\r\n\r\n" + WHOLE,
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n-5\r\n" + WHOLE,
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%b" % (len(WHOLE), WHOLE),
        b"HTTP/1.1 200 OK\r\n" + b"X: y\r\n" * 1000 + b"\r\n" + WHOLE,
        b"HTTP/1.1 200 OK\r\nX: " + b"y" * (1 << 20) + b"\r\n\r\n" + WHOLE,
    ],
    ids=["none", "other", "short", "size", "cut", "headers", "header"],
)
def test_a_truncated_or_non_http_response_is_reported_as_unreachable(
    identity: NodeIdentity, answer: bytes
) -> None:
    with server(raw_response(answer)) as (url, _), pytest.raises(TransportError) as caught:
        HttpTransport(url, identity.node_id, identity.sign).sync({}, 0)
    assert caught.value.code == "unreachable"
    assert caught.value.sent


def test_a_connection_that_the_other_side_closed_is_not_used_again(identity: NodeIdentity) -> None:
    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        reply(EMPTY)(request, body)
        request.close_connection = True

    with server(handle) as (url, seen):
        transport = HttpTransport(url, identity.node_id, identity.sign)
        for _ in range(3):
            transport.sync({}, 0)
            time.sleep(0.05)
    assert len(seen) == 3


def test_a_new_connection_is_used_even_if_the_server_responds_before_the_request(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A connection whose end speaks first is no stale one, in whose place others would be opened for ever."""
    heard, spoken, connect = [], threading.Event(), HttpConnectionPool._connect

    def connected(connections: HttpConnectionPool) -> socket.socket:
        made = connect(connections)
        assert spoken.wait(10)
        return made

    monkeypatch.setattr(HttpConnectionPool, "_connect", connected)

    def answer(listening: socket.socket) -> None:
        with listening.accept()[0] as connection:
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(WHOLE), WHOLE))
            spoken.set()
            heard.append(connection.recv(1 << 16))

    with socket.create_server(("127.0.0.1", 0)) as listening:
        answering = start_thread(lambda: answer(listening))
        client = JsonClient(f"http://127.0.0.1:{listening.getsockname()[1]}")
        assert client.post("/relay", b"{}", {}) == EMPTY
        answering.result(10)
    assert heard[0].startswith(b"POST /relay ")


@pytest.mark.parametrize(
    ("base", "asked"),
    [("/", "/relay"), ("//a", "/a/relay"), ("/büro", "/b%C3%BCro/relay"), ("/a%20b", "/a%20b/relay")],
)
def test_the_path_of_the_base_url_is_encoded_and_prefixed_to_requests(base: str, asked: str) -> None:
    with server(reply({})) as (url, seen):
        assert JsonClient(url + base).post("/relay", b"{}", {}) == {}
    assert seen[0][0] == asked  # Python's server takes several slashes for one


def test_a_request_to_an_ipv6_address_succeeds_with_the_right_host_header() -> None:
    with server(reply({}), host="::1") as (url, seen):
        assert JsonClient(url).post("/relay", b"{}", {}) == {}
    assert seen[0][1]["Host"] == url.removeprefix("http://")


def test_a_header_with_a_line_break_is_refused_before_sending(identity: NodeIdentity) -> None:
    with server(reply(EMPTY)) as (url, seen), pytest.raises(ValueError, match="Invalid header"):
        JsonClient(url).post("/relay", b"", {"Authorization": "Bearer x\r\nX-Other: y"})
    assert seen == []


def test_a_redirect_is_not_followed(identity: NodeIdentity) -> None:
    with server(reply(EMPTY)) as (other, seen):

        def redirect(request: BaseHTTPRequestHandler, body: bytes) -> None:
            request.send_response(307)
            request.send_header("Location", f"{other}/node/v1/sync")
            request.send_header("Content-Length", "2")
            request.end_headers()
            request.wfile.write(b"{}")

        with server(redirect) as (url, _), pytest.raises(TransportError):
            HttpTransport(url, identity.node_id, identity.sign).sync({}, 0)
        assert seen == []


@pytest.mark.parametrize(
    ("url", "code"),
    [
        ("http://quorate.example.com", "tls_required"),
        ("http://192.168.1.5:8000", "tls_required"),
        ("http://127.0.0.1.example.com", "tls_required"),
        ("ftp://127.0.0.1", "bad_url"),
        ("quorate.example.com", "bad_url"),
        ("https://", "bad_url"),
        ("https://user@quorate.example.com", "bad_url"),
        ("https://:password@quorate.example.com", "bad_url"),
        ("https://quorate.example.com/?x=1", "bad_url"),
    ],
)
def test_http_without_tls_goes_to_loopback_only(url: str, code: str) -> None:
    with pytest.raises(NodeError) as caught:
        check_url(url)
    assert caught.value.code == code


@pytest.mark.parametrize(
    "url", ["http://127.0.0.1:8000", "http://localhost:1/", "http://[::1]:1", "https://q.example.com"]
)
def test_https_and_loopback_http_urls_are_accepted(url: str) -> None:
    assert check_url(url) == url.rstrip("/")


def test_https_to_a_plain_http_server_fails_and_sends_no_request(identity: NodeIdentity) -> None:
    """Plain HTTP where TLS is expected: the handshake fails, nothing is sent."""
    with server(reply(EMPTY)) as (url, seen):
        transport = HttpTransport(url.replace("http://", "https://"), identity.node_id, identity.sign)
        with pytest.raises(TransportError) as caught:
            transport.sync({}, 0)
    assert caught.value.code == "unreachable"
    assert seen == []


def test_retry_pauses_start_small_grow_and_are_bounded() -> None:
    back_off = BackOff()
    pauses = [back_off.next_pause() for _ in range(40)]
    assert pauses[0] < 0.1
    assert pauses[5] > pauses[0]
    assert max(pauses) <= 5
    assert len({round(pause, 3) for pause in pauses[-10:]}) > 1, "no jitter"
    back_off.succeeded()
    assert back_off.next_pause() < 0.1


@pytest.mark.parametrize(
    ("name", "not_after", "reason"),
    [
        ("other.example", None, "IP address mismatch"),
        ("127.0.0.1", datetime(2020, 1, 1, tzinfo=UTC), "certificate has expired"),
    ],
)
def test_a_trusted_cas_certificate_is_refused_for_another_host_or_after_its_expiry(
    identity, tmp_path, monkeypatch, name, not_after, reason
) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    with server(reply(EMPTY), authority.issue_cert(name, not_after=not_after)) as (url, seen):
        with pytest.raises(TransportError, match=f"certificate verify failed: {reason}"):
            HttpTransport(url, identity.node_id, identity.sign).sync({}, 0)
        assert seen == []
