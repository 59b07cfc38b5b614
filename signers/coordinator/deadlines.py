"""Total deadlines for HTTP exchanges. A socket's timeout starts again with each byte that a server sends."""

import time
from contextlib import suppress
from functools import cache
from socket import socket

from signers import threads
from signers.platforms import processes

# Each byte that is really transferred extends the deadline, so that large rounds pass a slow line.
_MIN_BYTES_PER_S = 20_000
_running: set[Deadline] = set()


def break_socket(sock: socket) -> None:
    """Make all reads and writes of a socket fail at once. Any thread may call this."""
    # `SSLSocket.shutdown` would switch TLS off while another thread may be writing. Inside an HTTPS proxy's
    # tunnel, urllib3 wraps the real socket.
    with suppress(OSError):
        processes.break_connection(getattr(sock, "socket", sock))


class Deadline:
    """The time at which a background thread breaks a socket, unless its exchange has ended."""

    def __init__(self, sock: socket, seconds: float) -> None:
        self.socket, self.due = sock, time.monotonic() + seconds
        _running.add(self)
        _start_watching()

    def count(self, data: bytes) -> None:
        self.due += len(data) / _MIN_BYTES_PER_S

    def check(self) -> None:
        """Raise TimeoutError if the deadline has broken the socket."""
        if self not in _running:
            raise TimeoutError

    def end(self) -> None:
        _running.discard(self)


def break_overdue(now: float) -> None:
    for deadline in _running.copy():
        if deadline.due <= now:
            deadline.end()
            break_socket(deadline.socket)


@cache
def _start_watching() -> None:
    def watch() -> None:
        while True:
            time.sleep(1)
            break_overdue(time.monotonic())

    threads.start_thread(watch)
