"""Tests of what the node needs from urllib3's pool beyond the transport's own tests."""

import socket
from contextlib import contextmanager

from signers.coordinator.connection_pool import HttpConnectionPool
from signers.threads import start_thread


@contextmanager
def pool_of_one_connection(*responses: bytes):
    """Yield a pool whose server accepts one connection, and sends these responses on it."""

    def serve() -> None:
        with server.accept()[0] as connection:
            for response in responses:
                request = b""
                while not request.endswith(b"body"):
                    request += connection.recv(4096) or b"body"
                connection.sendall(response)

    with socket.create_server(("127.0.0.1", 0)) as server:
        served = start_thread(serve)
        yield HttpConnectionPool(f"http://127.0.0.1:{server.getsockname()[1]}")
        served.result(10)


def post(pool: HttpConnectionPool, path: str = "/") -> tuple[int, bytes]:
    status, chunks = pool.post(path, b"body", {}, 10, 10, repeatable=True)
    return status, b"".join(chunks)


def test_a_connection_is_kept_after_each_kind_of_body_and_nothing_is_followed_or_decompressed() -> None:
    with pool_of_one_connection(
        b"HTTP/1.1 204 No Content\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
        b"HTTP/1.1 307 Moved\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 3\r\n\r\nraw",
    ) as pool:
        assert [post(pool) for _ in range(4)] == [(204, b""), (200, b"ok"), (307, b""), (200, b"raw")]


def test_a_malformed_header_does_not_put_the_url_into_the_log(caplog) -> None:
    with pool_of_one_connection(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nno colon\r\n\r\n") as pool:
        assert post(pool, "/secret-topic") == (200, b"")
    assert "secret-topic" not in caplog.text
