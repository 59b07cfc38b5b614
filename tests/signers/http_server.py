"""An HTTP server on loopback, and handlers with which it answers a node as a coordinator does."""

import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import trustme

from signers.coordinator.transport import STREAM_PATH
from signers.store.identity import NodeIdentity
from tests.signers.fake_coordinator import MailboxTransport
from tests.signers.world import World

EMPTY: dict[str, Any] = {
    "requests": [],
    "certificates": [],
    "passkeys": [],
    "closed": [],
    "starts": [],
    "messages": [],
    "aborts": [],
    "ended": [],
    "errors": [],
    "audit": None,
    "server_time": 1,
}
Handler = Callable[[BaseHTTPRequestHandler, bytes], None]
Call = tuple[str, dict[str, str], bytes]
ENROLLED = {"organisation_id": "org-1", "name": "alice"}
ENDED = threading.Event()
ENDED.set()


@contextmanager
def server(
    handle: Handler, tls: trustme.LeafCert | None = None, host: str = "127.0.0.1"
) -> Iterator[tuple[str, list[Call]]]:
    seen: list[Call] = []

    class Quiet(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            seen.append((self.path, dict(self.headers), body))
            handle(self, body)

        def log_message(self, format: str, *arguments: object) -> None:
            return

    class Listener(ThreadingHTTPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

    listener = Listener((host, 0), Quiet)
    listener.daemon_threads = True
    if tls is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.configure_cert(context)
        listener.socket = context.wrap_socket(listener.socket, server_side=True)
    thread = threading.Thread(target=listener.serve_forever, args=[0.01], daemon=True)
    thread.start()
    try:
        name = f"[{host}]" if ":" in host else host
        yield f"http{'s' if tls else ''}://{name}:{listener.server_port}", seen
    finally:
        listener.shutdown()
        listener.server_close()
        thread.join()


def reply(value: Any, status: int = 200) -> Handler:
    data = value if isinstance(value, bytes) else json.dumps(value).encode()

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        request.send_response(status)
        request.send_header("Content-Length", str(len(data)))
        request.end_headers()
        request.wfile.write(data)

    return handle


def serve_mailbox(world: World, name: str) -> Any:
    """Run an HTTP server that serves node `name` from the world's mailbox."""
    transport = MailboxTransport(world.mailbox, world.node_id(name))

    def handle(request: Any, body: bytes) -> None:
        call = json.loads(body)
        answer = transport.raw(call)
        reply(answer)(request, body)

    return server(handle)


def enrolment_handler(codes: dict[str, str]) -> Callable[[BaseHTTPRequestHandler, bytes], None]:
    """Return a handler that enrols like the coordinator: one node may use a code, repeatedly."""

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        sent = json.loads(body)
        node_id = sent["holder_card"]["card"]["node_id"]
        if codes.setdefault(sent["code"], node_id) == node_id:
            reply(ENROLLED)(request, body)
        else:
            refusal = {"error_code": 2025, "error_message": "code: was used by another node", "error_id": "1"}
            reply(refusal, 403)(request, body)

    return handle


def peers(*shown: tuple[str, NodeIdentity]) -> Callable[[BaseHTTPRequestHandler, bytes], None]:
    listed = [{"name": name, "holder_card": identity.card("api").to_json()} for name, identity in shown]

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        reply({"peers": listed} if request.path.endswith("/peers") else ENROLLED)(request, body)

    return handle


def stream_handler(lines: Iterable[str], until: threading.Event) -> Any:
    """Return a handler that streams these lines and then ends the response."""

    def handle(request: BaseHTTPRequestHandler, body: bytes) -> None:
        assert request.path == STREAM_PATH
        request.send_response(200)
        request.send_header("Transfer-Encoding", "chunked")
        request.end_headers()
        for line in lines:
            data = line.encode()
            request.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))
        until.wait(20)
        request.wfile.write(b"0\r\n\r\n")

    return handle
