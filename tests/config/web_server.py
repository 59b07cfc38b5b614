"""The ASGI application on a real socket, and a reader for its event streams in the test's process."""

import asyncio
import json
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
import uvicorn
from asgiref.sync import sync_to_async
from django.db import connection
from nacl.signing import VerifyKey

from config.asgi import application
from config.middleware.response_signing import public_key
from product import KEEP_ALIVE_S
from tests.vaults.client import SignedApiRequest, double_sha256

PATIENCE = 20.0


@pytest.fixture(scope="module")
def port() -> Iterator[int]:
    options = {"log_level": "warning", "lifespan": "on", "timeout_keep_alive": KEEP_ALIVE_S}
    server = uvicorn.Server(uvicorn.Config(application, host="127.0.0.1", port=0, **options))
    thread = threading.Thread(target=server.run)
    thread.start()
    while not server.started:
        assert thread.is_alive()
        time.sleep(0.01)
    yield server.servers[0].sockets[0].getsockname()[1]
    server.should_exit = True
    thread.join(10)


class Stream:
    """An open stream, read in-process."""

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.ended = False
        self._parts: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        self._text = ""

    async def put(self, message: Any) -> None:
        await self._parts.put(message)

    async def begin(self) -> None:
        async with asyncio.timeout(PATIENCE):
            start = await self._parts.get()
        self.status = start["status"]
        self.headers = {name.decode().lower(): value.decode() for name, value in start["headers"]}

    async def block(self) -> str:
        """The next block of lines, "" at the end."""
        async with asyncio.timeout(PATIENCE):
            while "\n\n" not in self._text and not self.ended:
                part = await self._parts.get()
                self._text += part.get("body", b"").decode()
                self.ended = not part.get("more_body", False)
        block, _, self._text = self._text.partition("\n\n")
        return block

    async def event(self) -> dict[str, Any]:
        """The next event, its signature checked."""
        while True:
            block = await self.block()
            assert block, "the stream has ended"
            if block.startswith("id: "):
                break
        fields = dict(line.split(": ", 1) for line in block.split("\n"))
        sealed = json.loads(fields["data"])
        digest = double_sha256(f"{sealed['body']}|{sealed['timestamp']}".encode())
        VerifyKey(bytes.fromhex(public_key())).verify(digest, bytes.fromhex(sealed["signature"]))
        content: dict[str, Any] = json.loads(sealed["body"])
        assert (fields["id"], fields["event"]) == (str(content["sequence"]), content["type"])
        return content


@asynccontextmanager
async def open_stream(call: SignedApiRequest, headers: dict[str, str]) -> AsyncIterator[Stream]:
    """Send a request whose response is read as it arrives."""
    stream, gone = Stream(), asyncio.Event()
    task = asyncio.create_task(application(asgi_scope(call, headers), asgi_receive(gone), stream.put))
    try:
        await stream.begin()
        yield stream
    finally:
        gone.set()
        async with asyncio.timeout(PATIENCE):
            await task


def asgi_scope(call: SignedApiRequest, headers: dict[str, str]) -> dict[str, Any]:
    sent = {"Host": "127.0.0.1", **call.headers, **headers}
    return {
        "type": "http",
        "asgi": {"version": "3.0"},
        "http_version": "1.1",
        "method": call.method,
        "scheme": "http",
        "path": call.path,
        "raw_path": call.path.encode(),
        "query_string": call.query.encode(),
        "root_path": "",
        "headers": [(name.lower().encode(), value.encode()) for name, value in sent.items()],
        "client": ("127.0.0.1", 40000),
        "server": ("127.0.0.1", 80),
    }


def asgi_receive(gone: asyncio.Event) -> Callable[[], Awaitable[dict[str, Any]]]:
    first = iter([{"type": "http.request", "body": b"", "more_body": False}])

    async def receive() -> dict[str, Any]:
        for message in first:
            return message
        await gone.wait()
        return {"type": "http.disconnect"}

    return receive


async def in_thread(act: Callable[[], Any]) -> Any:
    def run() -> Any:
        try:
            return act()
        finally:
            connection.close()

    return await sync_to_async(run, thread_sensitive=False)()
