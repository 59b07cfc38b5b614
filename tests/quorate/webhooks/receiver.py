"""Webhook receivers for tests: HTTP servers on loopback that record requests and send chosen responses."""

import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from django.db import connections

_PATIENCE_S = 60.0


@dataclass(frozen=True)
class ReceivedWebhook:
    """A received request, with its headers as they were sent. `port` is the sender's port."""

    path: str
    headers: dict[str, str]
    body: bytes
    port: int

    @property
    def webhook_id(self) -> str:
        return self.headers["webhook-id"]


@dataclass(frozen=True)
class ReceiverReply:
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b"ok"


class Receiver:
    """An HTTP server that records requests. Set `answer` to choose the response to each."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        self.received: list[ReceivedWebhook] = []
        self.connections = 0
        self.answer: Callable[[ReceivedWebhook], ReceiverReply] = lambda request: ReceiverReply()
        self._changed = threading.Condition()
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def setup(self) -> None:
                receiver.connections += 1
                super().setup()

            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                request = ReceivedWebhook(self.path, dict(self.headers.items()), body, self.client_address[1])
                try:
                    reply = receiver._take(request)
                finally:
                    connections.close_all()  # `answer` may have opened a database connection in this thread.
                # Write once, because separate small packets would wait for a delayed ACK.
                head = [f"HTTP/1.1 {reply.status} X", f"Content-Length: {len(reply.body)}"]
                head += [f"{name}: {value}" for name, value in reply.headers.items()]
                self.wfile.write("\r\n".join([*head, "", ""]).encode() + reply.body)

            def log_message(self, format: str, *args: Any) -> None:
                pass

        class Server(ThreadingHTTPServer):
            daemon_threads = True
            request_queue_size = 64

            def handle_error(self, request: Any, client_address: Any) -> None:
                pass  # A killed client disconnects without warning.

        self._server = Server(("127.0.0.1", 0), Handler)
        self._scheme = "http"
        if tls is not None:
            self._scheme = "https"
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True)
        self._thread.start()

    @property
    def port(self) -> int:
        return int(self._server.server_address[1])

    @property
    def url(self) -> str:
        return f"{self._scheme}://127.0.0.1:{self.port}/hook"

    def wait(self, count: int) -> list[ReceivedWebhook]:
        """Wait until `count` requests have arrived, and return them."""
        return self.wait_for(lambda: len(self.received) >= count, f"{count} requests")

    def wait_for(self, done: Callable[[], bool], what: str) -> list[ReceivedWebhook]:
        with self._changed:
            came = self._changed.wait_for(done, _PATIENCE_S)
            assert came, f"waited for {what}, got {len(self.received)} requests"
            return list(self.received)

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    def _take(self, request: ReceivedWebhook) -> ReceiverReply:
        with self._changed:
            self.received.append(request)
            self._changed.notify_all()
        return self.answer(request)


class RawSocketServer:
    """A server that calls `talk` with the raw socket of each connection."""

    def __init__(self, talk: Callable[[socket.socket], None]) -> None:
        self._talk = talk
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    @property
    def ending(self) -> threading.Event:
        """The event that is set when the server closes. An endless `talk` function must check it."""
        return self._ending

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._listener.getsockname()[1]}/hook"

    def close(self) -> None:
        self._ending.set()
        # Wakes accept().
        with socket.create_connection(self._listener.getsockname()):
            self._thread.join()
        self._listener.close()

    def _serve(self) -> None:
        while not self._ending.is_set():
            connection, _ = self._listener.accept()
            threading.Thread(target=self._one, args=(connection,), daemon=True).start()

    def _one(self, connection: socket.socket) -> None:
        with connection:
            try:
                connection.recv(65536)
                self._talk(connection)
            except OSError:  # The client has disconnected, as it should.
                return


@contextmanager
def running_receivers(count: int = 1) -> Iterator[list[Receiver]]:
    """Yield `count` receivers, and close them when the block ends."""
    receivers = [Receiver() for _ in range(count)]
    try:
        yield receivers
    finally:
        for receiver in receivers:
            receiver.close()
