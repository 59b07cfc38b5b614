"""A reverse proxy between a node and the coordinator that records all traffic and can delay chosen requests.

It stands for the network: a hostile network or coordinator could delay or drop the same requests.
"""

import base64
import json
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import urllib3

from signers.coordinator.transport import STREAM_PATH
from wire.ceremonies.envelope import ROUND_MESSAGE, Envelope

HOP_BY_HOP = {"connection", "keep-alive", "transfer-encoding", "host", "content-length", "server", "date"}
HOLD_LIMIT_S = 60.0


class Gate:
    """A gate that blocks each request for which `matches(path, body)` is true.

    When the gate opens, the request is forwarded, or dropped if `lose` is set. `hit` is set once the first
    request is blocked.
    """

    def __init__(self, matches: Callable[[str, bytes], bool], *, lose: bool) -> None:
        self.matches = matches
        self.lose = lose
        self.hit = threading.Event()
        self._open = threading.Event()

    def open(self) -> None:
        self._open.set()

    def wait(self) -> None:
        self.hit.set()
        self._open.wait(HOLD_LIMIT_S)


def carries_round(round_number: int, but: Collection[str] = ()) -> Callable[[str, bytes], bool]:
    """Return a matcher for sync requests that contain a protocol message of this round.

    Sessions in `but` (hex ids) are ignored, because a node may resend the messages of a failed session.
    """

    def matches(path: str, body: bytes) -> bool:
        return any(
            envelope.type == ROUND_MESSAGE
            and envelope.round == round_number
            and envelope.session_id.hex() not in but
            for envelope in sent_envelopes(path, body)
        )

    return matches


def carries_decision(path: str, body: bytes) -> bool:
    """Return whether this is a sync request that contains a holder's decision."""
    return path == "/node/v1/sync" and bool(json.loads(body).get("decisions"))


def sent_envelopes(path: str, body: bytes) -> list[Envelope]:
    """Return the envelopes in a node's sync request."""
    if path != "/node/v1/sync":
        return []
    return [Envelope.parse(base64.b64decode(item)) for item in json.loads(body).get("messages", [])]


class RecordingProxy:
    """A proxy that listens on a free loopback port and forwards to `upstream` (scheme://host:port)."""

    def __init__(self, upstream: str) -> None:
        self.upstream = upstream
        self.traffic: list[bytes] = []
        self.rewrite: Callable[[str, bytes], bytes] | None = None
        self._gates: list[Gate] = []
        self._pool = urllib3.PoolManager(
            maxsize=32, retries=False, timeout=urllib3.Timeout(connect=5, read=60)
        )
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), self._handler())
        self._server.daemon_threads = True
        self._thread = threading.Thread(target=self._server.serve_forever, args=[0.05], daemon=True)
        self._thread.start()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._server.server_address[1]}"

    @contextmanager
    def holding(self, matches: Callable[[str, bytes], bool], *, lose: bool = False) -> Iterator[Gate]:
        """Block matching requests until the gate is opened or the block ends. With `lose`, they are then
        dropped.
        """
        gate = Gate(matches, lose=lose)
        self._gates.append(gate)
        try:
            yield gate
        finally:
            self._gates.remove(gate)
            gate.open()

    def close(self) -> None:
        for gate in self._gates:
            gate.open()
        self._server.shutdown()
        self._server.server_close()

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            # Headers and body are two writes. With Nagle's algorithm the second would wait for a delayed ACK.
            disable_nagle_algorithm = True

            def do_POST(self) -> None:
                proxy._forward(self, "POST")

            def do_GET(self) -> None:
                proxy._forward(self, "GET")

            def log_message(self, *_arguments: Any) -> None:
                """Quiet."""

        return Handler

    def _forward(self, handler: BaseHTTPRequestHandler, method: str) -> None:
        body = handler.rfile.read(int(handler.headers.get("Content-Length", 0)))
        if handler.path == STREAM_PATH:
            # Without the stream, as behind a buffering proxy, the node falls back to long polls, which a gate
            # can block.
            handler.send_response(404)
            handler.send_header("Content-Length", "2")
            handler.end_headers()
            handler.wfile.write(b"{}")
            return
        self.traffic.append(str(handler.headers).encode() + body)
        for gate in list(self._gates):
            if gate.matches(handler.path, body):
                gate.wait()
                if gate.lose:
                    handler.close_connection = True
                    return
        headers = {name: value for name, value in handler.headers.items() if name.lower() not in HOP_BY_HOP}
        try:
            answer = self._pool.request(method, self.upstream + handler.path, body=body, headers=headers)
            status, data = answer.status, answer.data
            answer_headers = answer.headers
        except urllib3.exceptions.HTTPError:
            status, data, answer_headers = 502, b"{}", urllib3.HTTPHeaderDict()
        self.traffic.append(data)
        if self.rewrite is not None:
            data = self.rewrite(handler.path, data)
        try:
            handler.send_response(status)
            for name, value in answer_headers.items():
                if name.lower() not in HOP_BY_HOP:
                    handler.send_header(name, value)
            handler.send_header("Content-Length", str(len(data)))
            handler.end_headers()
            handler.wfile.write(data)
        except BrokenPipeError, ConnectionResetError:
            # Some tests kill the node while its request is blocked.
            handler.close_connection = True
