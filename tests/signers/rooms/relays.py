"""A real relay in its own process, and faulty relays that lie, stall or disconnect."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from socket import create_server, socket
from threading import Event

import urllib3

from quickstart.processes import ROOT, ProcessSupervisor
from signers.coordinator.transport import TransportError
from signers.rooms.relay_client import HttpRelay
from signers.threads import start_thread
from tests.services.server import free_port
from wire.wallets.room import RoomRequest, RoomResponse

TOKEN = "a relay's token for tests, long enough"


@contextmanager
def running_relay(folder: Path, *options: str, **environment: str) -> Iterator[HttpRelay]:
    """Run a stand-alone relay, on SQLite unless `environment` says otherwise. `options` go to uvicorn."""
    port = free_port()
    settings = {
        "RELAY_STATE": str(folder / "relay"),
        "RELAY_TOKEN": TOKEN,
        "DATABASE_URL": "",
        "REDIS_URL": "",
        **environment,
    }
    processes = ProcessSupervisor(folder / "logs")
    try:
        processes.start("relay", (str(ROOT / "bin" / "relay"), "--port", str(port), *options), settings)
        _wait_until_healthy(f"http://127.0.0.1:{port}/relay/v1/health", processes)
        yield HttpRelay(f"http://127.0.0.1:{port}", TOKEN)
    finally:
        processes.stop()


def _wait_until_healthy(url: str, processes: ProcessSupervisor) -> None:
    deadline = time.monotonic() + 60
    while True:
        processes.check()
        try:
            if urllib3.request("GET", url, retries=False).status == 200:
                return
        except urllib3.exceptions.HTTPError:
            assert time.monotonic() < deadline, "the relay does not answer"
        time.sleep(0.05)


@contextmanager
def slow_response_server() -> Iterator[str]:
    """Yield the URL of a server that sends its first response byte by byte and never finishes it."""
    over, dripped = Event(), Event()

    def drip(server: socket) -> None:
        connection, _ = server.accept()
        with connection:
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
            while not over.wait(0.1):
                connection.sendall(b" ")
                dripped.set()

    with create_server(("127.0.0.1", 0)) as server:
        answering = start_thread(lambda: drip(server))
        yield f"http://127.0.0.1:{server.getsockname()[1]}"
        over.set()
        answering.result(30)
    assert dripped.is_set()


class LyingRelay:
    """A relay that changes a party's requests with `take` and the responses with `twist`."""

    def __init__(
        self,
        honest: HttpRelay,
        twist: Callable[[RoomRequest, RoomResponse], RoomResponse] = lambda call, news: news,
        take: Callable[[RoomRequest], RoomRequest] = lambda call: call,
    ) -> None:
        self._honest, self._twist, self._take = honest, twist, take

    @property
    def url(self) -> str:
        return self._honest.url

    def poll_room(self, room_id: str, call: RoomRequest) -> RoomResponse:
        return self._twist(call, self._honest.poll_room(room_id, self._take(call)))


class DisconnectingRelay:
    """A relay that becomes unreachable for good at the first request for which `lost` is true.

    `last_words` decides whether that request still reaches the real relay.
    """

    def __init__(self, honest: HttpRelay, lost: Callable[[RoomRequest], bool], *, last_words: bool) -> None:
        self._honest, self._lost, self._last_words = honest, lost, last_words
        self.gone = False

    @property
    def url(self) -> str:
        return self._honest.url

    def poll_room(self, room_id: str, call: RoomRequest) -> RoomResponse:
        if not self.gone and not self._lost(call):
            return self._honest.poll_room(room_id, call)
        if not self.gone and self._last_words:
            self._honest.poll_room(room_id, replace(call, wait_ms=0))
        self.gone = True
        raise TransportError("unreachable", "cut off")
