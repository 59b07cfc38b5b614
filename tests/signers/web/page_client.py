"""An HTTP client for a node's own page."""

import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from html import unescape
from http.client import HTTPConnection, HTTPResponse
from urllib.parse import urlencode

import pytest

from signers.web.app import PageApp
from signers.web.server import PageServer
from signers.web.sessions import BrowserSession
from tests.signers.world import VAULT, World

# These are valid fields for the form that sets a spending limit.
LIMIT = {"vault": VAULT, "action": "auto", "any_recipient": "on", "any_requester": "on"}
LIMIT |= {"asset_0": "eth", "most_0": "2,5", "per_day_0": "4"}


def hidden_fields(text: str, action: str = "") -> dict[str, str]:
    form = re.search(rf'<form method="post" action="[^"]*{action}">(.*?)</form>', text, re.DOTALL)
    fields = re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', form[1])
    return {name: unescape(value) for name, value in fields}


def words(html: str) -> str:
    return " ".join(unescape(re.sub(r"<[^>]*>", " ", html)).split())


def buttons(html: str) -> list[str]:
    return re.findall(r"<button[^>]*>([^<]*)", html)


class Browser:
    """Talks to the page of node a from another thread; the node works in ours."""

    def __init__(self, world: World, *, persistent: bool = False) -> None:
        self.server = PageServer(0)
        self.server.patience_s = 60
        self.app = PageApp(world.nodes["a"], self.server.origins, persistent=persistent)
        self.origin = self.server.origins[0]
        self.cookie = self.prefix = ""
        self._pool = ThreadPoolExecutor(1)
        threading.Thread(target=self.server.serve_forever, args=[0.01], daemon=True).start()

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()
        self._pool.shutdown()

    def get(self, path: str, **headers: str) -> tuple[HTTPResponse, str]:
        return self._call("GET", path, b"", headers)

    def post(self, path: str, headers: dict[str, str] | None = None, **form: str) -> tuple[HTTPResponse, str]:
        return self._call("POST", path, urlencode(form).encode(), {"Origin": self.origin, **(headers or {})})

    def open(self) -> str:
        """Enter the code; the session's form token."""
        response, _ = self.post("/open", code=self.app.access_code)
        assert response.status == 303
        self.cookie = response.headers["Set-Cookie"].partition(";")[0]
        self.prefix = response.headers["Location"].rstrip("/")
        return BrowserSession(self.prefix.rpartition("/")[2], self.cookie.partition("=")[2]).csrf_token

    def work(self) -> None:
        """Do what the page does once a second."""
        with self.server._calls.collecting():
            self.app.do_periodic_work()

    def hidden(self, path: str, action: str = "") -> dict[str, str]:
        """Load a page, and return the hidden fields of its first form whose action ends like this."""
        return hidden_fields(self.get(path)[1], action)

    def _call(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> tuple[HTTPResponse, str]:
        answer = self._pool.submit(self._exchange, method, path, body, headers)
        # A view runs again when the coordinator has answered.
        while not wait([answer], 0.002).done:
            if not self.server._queue.empty():
                self.server.process_next(self.app.respond)
        return answer.result()

    def _exchange(
        self, method: str, path: str, body: bytes, headers: dict[str, str]
    ) -> tuple[HTTPResponse, str]:
        connection = HTTPConnection("127.0.0.1", self.server.server_port, timeout=20)
        host = self.origin.removeprefix("http://")
        connection.request(method, self.prefix + path, body, {"Host": host, "Cookie": self.cookie, **headers})
        response = connection.getresponse()
        text = response.read().decode(errors="surrogateescape")
        connection.close()
        return response, text


@pytest.fixture
def browser(world: World) -> Iterator[Browser]:
    made = Browser(world)
    yield made
    made.close()


@pytest.fixture
def holder(keyed: World) -> Iterator[Browser]:
    """Yield a browser that is logged in to a node with a key."""
    with closing(Browser(keyed)) as made:
        made.token = made.open()
        yield made
