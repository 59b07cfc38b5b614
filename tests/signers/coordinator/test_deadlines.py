"""A server that keeps sending bytes cannot keep a call open."""

import time
from contextlib import suppress
from socket import socket

import pytest

from signers.coordinator import deadlines, transport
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
