"""A proxy on loopback that puts a distance between one node and the coordinator, and counts the requests.

It delays every byte by half a round trip, without limiting how many bytes are under way. A new connection
costs one more round trip, as TCP's handshake does. TLS handshakes and TCP's slow start are not simulated.
"""

import queue
import re
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import suppress

from signers.coordinator.transport import STREAM_PATH

_NOT_FOUND = b"HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\n{}"


class DelayingProxy:
    """A proxy from `url` to the coordinator at `target_port` of 127.0.0.1.

    `round_trip_s` can be changed at any time. With `refuses_stream`, the proxy answers the request for the
    event stream as a coordinator of 0.1.0 does, so that the node polls. `paths` lists all requests so far.
    """

    def __init__(self, target_port: int, *, refuses_stream: bool = False) -> None:
        self.round_trip_s = 0.0
        self.paths: list[str] = []
        self._target_port = target_port
        self._refuses_stream = refuses_stream
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        """Stop accepting connections. Each open connection ends when one of its sides closes it."""
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=self._listener.accept()[:1], daemon=True).start()

    def _serve(self, node: socket.socket) -> None:
        time.sleep(self.round_trip_s)
        with suppress(OSError), node, socket.create_connection(("127.0.0.1", self._target_port)) as target:
            upstream, downstream = _DelayLine(target), _DelayLine(node)
            threading.Thread(target=self._pass_responses, args=(target, downstream), daemon=True).start()
            for path, request in _read_requests(node):
                self.paths.append(path)
                if self._refuses_stream and path == STREAM_PATH:
                    downstream.send(_NOT_FOUND, self.round_trip_s)
                else:
                    upstream.send(request, self.round_trip_s / 2)
            upstream.close(self.round_trip_s / 2)

    def _pass_responses(self, target: socket.socket, downstream: "_DelayLine") -> None:
        with suppress(OSError):
            while data := target.recv(1 << 16):
                downstream.send(data, self.round_trip_s / 2)
        downstream.close(self.round_trip_s / 2)


class _DelayLine:
    """A writer to a socket that sends each piece of data when its own delay has passed."""

    def __init__(self, sink: socket.socket) -> None:
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._pieces = queue.SimpleQueue[tuple[float, bytes]]()
        self._writer = threading.Thread(target=self._write, args=(sink,), daemon=True)
        self._writer.start()

    def send(self, data: bytes, delay_s: float) -> None:
        self._pieces.put((time.monotonic() + delay_s, data))

    def close(self, delay_s: float) -> None:
        """End the connection after the delay, and wait until that has happened."""
        self.send(b"", delay_s)
        self._writer.join()

    def _write(self, sink: socket.socket) -> None:
        with suppress(OSError):
            while True:
                due, data = self._pieces.get()
                time.sleep(max(0.0, due - time.monotonic()))
                if not data:
                    sink.shutdown(socket.SHUT_RDWR)
                    return
                sink.sendall(data)


def _read_requests(source: socket.socket) -> Iterator[tuple[str, bytes]]:
    """Yield the path and the bytes of each HTTP request, until the connection ends."""
    with suppress(OSError), source.makefile("rb") as reader:
        while head := reader.readline():
            while (line := reader.readline()).strip():
                head += line
            length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
            yield head.split()[1].decode(), head + line + reader.read(int(length[1]) if length else 0)
