"""A server that keeps sending bytes cannot keep a call open."""

import sys
import time
from contextlib import suppress
from socket import create_server, socket
from threading import Event
from unittest.mock import Mock

import pytest

from signers import outbound_http, self_test
from signers.coordinator import connection_pool, deadlines, transport
from signers.errors import NodeError
from signers.threads import start_thread
from signers.workflow.notifications import notification_transport
from tests.signers.http_server import reply, server


@pytest.mark.parametrize(
    "start",
    [b"X-Slow: ", b"Content-Length: 99999\r\n\r\n", b"Transfer-Encoding: chunked\r\n\r\nffff\r\n", b"\r\n{}"],
)
def test_a_trickling_response_ends_at_the_deadline(start, monkeypatch):
    def trickle(request, body):
        with suppress(OSError):
            request.wfile.write(b"HTTP/1.1 200 OK\r\n" + start)
            while True:
                request.wfile.write(b" ")
                time.sleep(0.01)

    monkeypatch.setattr(transport, "_CALL_DEADLINE_S", 0.1)
    with server(trickle) as (url, _), pytest.raises(transport.TransportError, match="timed out") as caught:
        transport.JsonClient(url).post("/", b"{}", {})
    assert not caught.value.certainly_not_done


@pytest.mark.core
def test_only_transferred_bytes_extend_a_deadline_and_a_finished_call_has_none(monkeypatch):
    monkeypatch.setattr(deadlines, "_running", set())
    with server(reply({})) as (url, _):
        transport.JsonClient(url).post("/", b"{}", {})
    assert not deadlines._running
    with socket() as sock:
        deadline = deadlines.Deadline(sock, 1000)
        first = deadline.due
        deadline.count(bytes(200_000))
        deadlines.break_overdue(first + 9)
        deadline.check()
        deadlines.break_overdue(first + 11)
        with pytest.raises(TimeoutError):
            deadline.check()


@pytest.fixture
def endless_header():
    """The URL of a server that never ends its header, and a future that is done when the client has left."""
    over = Event()

    def trickle():
        with suppress(OSError), listener.accept()[0] as client:
            client.sendall(b"HTTP/1.1 200 OK\r\nX-Slow: ")
            while not over.wait(0.01):
                client.sendall(b" ")

    with create_server(("127.0.0.1", 0)) as listener:
        yield f"http://127.0.0.1:{listener.getsockname()[1]}", start_thread(trickle)
        over.set()


def test_a_notification_ends_at_its_deadline_and_leaves_no_connection(endless_header, monkeypatch):
    url, left = endless_header
    monkeypatch.setattr(notification_transport, "_TIMEOUT_S", 0.2)
    with pytest.raises(NodeError, match="did not respond"):
        notification_transport.make_sender(url)("text")
    left.result()


@pytest.mark.core
def test_a_notification_through_apprise_ends_at_its_deadline(monkeypatch, request):
    request.addfinalizer((over := Event()).set)
    monkeypatch.setitem(sys.modules, "apprise", Mock(Apprise=lambda: Mock(notify=lambda **_: over.wait())))
    monkeypatch.setattr(notification_transport, "_APPRISE_TIMEOUT_S", 0, raising=False)
    with pytest.raises(NodeError, match="could not be delivered"):
        notification_transport.make_sender("mailto://127.0.0.1")("text")


@pytest.mark.core
def test_the_wait_for_a_proxys_tunnel_ends_at_its_deadline(endless_header, monkeypatch):
    url, _ = endless_header
    monkeypatch.setattr(connection_pool, "find_proxy", lambda _: outbound_http._parse_proxy(url))
    monkeypatch.setattr(connection_pool, "_TUNNEL_S", 0.2, raising=False)
    with pytest.raises(transport.TransportError, match=r"proxy.*timed out") as caught:
        transport.JsonClient(url.replace("http", "https")).post("/", b"{}", {})
    assert caught.value.certainly_not_done


@pytest.mark.core
def test_the_self_test_of_the_connection_ends_at_its_deadline(endless_header, monkeypatch, tmp_path):
    monkeypatch.setattr(self_test, "_CONNECTION_S", 0, raising=False)
    with pytest.raises(TimeoutError):
        self_test.check_connection(endless_header[0], tmp_path)


@pytest.mark.parametrize(("rest", "target"), [("", "/"), ("/ä b?auth=x%2F#y", "/%C3%A4%20b?auth=x%2F")])
def test_a_notification_keeps_the_path_and_the_query_of_its_address(rest, target):
    with server(reply(b"")) as (url, calls):
        notification_transport.make_sender(url + rest)("text")
    assert [(path, "User-Agent" in headers) for path, headers, _ in calls] == [(target, True)]
