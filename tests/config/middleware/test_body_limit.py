"""On a real socket, a request body above the size limit is rejected without being read."""

import json
import resource
import socket
import time

import pytest

from tests.config.web_server import port
from tests.vaults.client import ApiReply, verify

__all__ = ["port"]


def exchange(port: int, head: str, *chunks: bytes) -> ApiReply:
    with socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
        connection.sendall(head.replace("\n", "\r\n").encode() + b"\r\n")
        for chunk in chunks:
            connection.sendall(chunk)
        data = b""
        while part := connection.recv(65536):  # to the end: the server hangs up
            data += part
    top, _, body = data.partition(b"\r\n\r\n")
    lines = top.decode().split("\r\n")
    headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines[1:])}
    return ApiReply(int(lines[0].split()[1]), headers, body)


HEAD = "POST /v2/wallets/mpc/vaults HTTP/1.1\nHost: 127.0.0.1\n"
FIFTY_MEGABYTES = 50 * 1024 * 1024


@pytest.mark.parametrize("more", ["", "Expect: 100-continue\n"])
def test_an_oversized_content_length_is_refused_before_the_body_is_sent(port: int, more: str) -> None:
    """Not one byte of the body is sent, the answer comes all the same."""
    started = time.monotonic()
    reply = exchange(port, f"{HEAD}Content-Length: {FIFTY_MEGABYTES}\n{more}")
    assert reply.error == (400, 2006, "")
    assert time.monotonic() - started < 2
    verify(reply)


def test_a_50_mb_body_is_refused_without_being_held_in_memory(port: int) -> None:
    """A client that sends them all gets its answer, and the process does not grow by them."""
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    piece = b"a" * 65536
    reply = exchange(
        port, f"{HEAD}Content-Length: {FIFTY_MEGABYTES}\n", *[piece] * (FIFTY_MEGABYTES // 65536)
    )
    assert reply.error == (400, 2006, "")
    verify(reply)
    grown = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before
    assert grown < 16 * 1024  # KiB


@pytest.mark.core
def test_a_chunked_body_above_the_limit_is_refused(port: int) -> None:
    """Without a length, what was sent is counted."""
    chunk = b"10000\r\n" + b"a" * 0x10000 + b"\r\n"
    reply = exchange(port, f"{HEAD}Transfer-Encoding: chunked\n", *[chunk] * 6, b"0\r\n\r\n")
    assert reply.error == (400, 2006, "")
    verify(reply)


@pytest.mark.parametrize("length", ["-1", "+5", "0x10", "9" * 30])
def test_a_malformed_content_length_returns_400(port: int, length: str) -> None:
    reply = exchange(port, f"{HEAD}Content-Length: {length}\nConnection: close\n")
    assert reply.status == 400


def test_the_node_api_refuses_an_oversized_body(port: int) -> None:
    reply = exchange(port, "POST /node/v1/sync HTTP/1.1\nHost: 127.0.0.1\nContent-Length: 52428800\n")
    assert reply.error == (400, 2006, "")
    assert "biz-resp-signature" not in reply.headers


def test_a_browser_gets_a_page_that_names_the_limit(port: int) -> None:
    head = "POST /admin/desk/vault/1/payout/ HTTP/1.1\nHost: 127.0.0.1\nContent-Length: 9000000\n"
    reply = exchange(port, head, bytes(9_000_000))
    assert (reply.status, reply.headers["content-type"]) == (400, "text/html; charset=utf-8")
    assert b"The upload is larger than 8 MB." in reply.body
    assert "content-security-policy" in reply.headers


def test_a_head_request_gets_a_signed_response_without_a_body(port: int) -> None:
    reply = exchange(port, "HEAD /v2/nothing HTTP/1.1\nHost: 127.0.0.1\nConnection: close\n")
    assert (reply.status, reply.body) == (404, b"")
    verify(reply)


def test_the_server_serves_the_static_files_of_the_admin(port: int) -> None:
    css = exchange(port, "GET /static/admin/css/base.css HTTP/1.1\nHost: 127.0.0.1\nConnection: close\n")
    assert (css.status, css.headers["content-type"]) == (200, 'text/css; charset="utf-8"')
    assert int(css.headers["content-length"]) == len(css.body) > 1000


def test_the_response_key_is_served_at_its_well_known_url(port: int) -> None:
    head = "GET /.well-known/quorate-response-key HTTP/1.1\nHost: 127.0.0.1\nConnection: close\n"
    assert len(json.loads(exchange(port, head).body)["public_key"]) == 64


@pytest.mark.parametrize(("route", "is_read"), [("requests", True), ("policy", True), ("transfers", False)])
def test_only_the_routes_for_an_address_book_take_a_megabyte(port: int, route: str, is_read: bool) -> None:
    head = (
        f"POST /v2/vaults/1/{route} HTTP/1.1\nHost: 127.0.0.1\nConnection: close\nContent-Length: {1 << 20}\n"
    )
    reply = exchange(port, head, b" " * (1 << 20))
    assert (b"larger than" not in reply.body) is is_read
