"""Nodes that serve their API in separate processes, and a client that sends requests as Sodot's
clients do.
"""

import json
import time
import tomllib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from copy import copy
from pathlib import Path
from typing import Any, TypeVar

import urllib3

from quickstart.nodes import DemoNode
from quickstart.processes import ProcessSupervisor
from signers.rooms.relay_client import HttpRelay
from signers.store.engine.encryption import UnlockSecret
from signers.store.engine.opening import open_database
from signers.store.store import NodeStore
from signers.vertex_api.service import VertexService
from signers.vertex_api.settings import VertexSettings
from signers.workflow.node import create_node
from tests.services.server import free_port
from tests.signers.rooms.relays import TOKEN, running_relay

T = TypeVar("T")


class ApiRefusal(Exception):
    """A response with a status other than 200."""

    def __init__(self, status: int, body: dict[str, str]) -> None:
        super().__init__(f"{status} {body}")
        assert set(body) == {"err_msg", "err_type"}
        self.status, self.err_type, self.err_msg = status, body["err_type"], body["err_msg"]


class Client:
    """An HTTP client for one node, with one API key."""

    def __init__(self, url: str, api_key: str = "") -> None:
        self.url, self.api_key = url, api_key
        self._http = urllib3.PoolManager(retries=False, maxsize=16)

    def call(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        """Send a request, and return the response's JSON or text. Raise `ApiRefusal` unless the status is
        200.
        """
        sent = {"AUTHORIZATION": self.api_key, **headers} if self.api_key else headers
        response = self._http.request(method, self.url + path, json=body, headers=sent)
        assert response.headers["Cache-Control"] == "no-store"
        if response.status != 200:
            raise ApiRefusal(response.status, response.json())
        if response.headers["Content-Type"] == "application/json":
            return response.json()
        return response.data.decode()

    def get(self, path: str) -> Any:
        return self.call("GET", path)

    def post(self, path: str, **body: Any) -> Any:
        return self.call("POST", path, body)

    def delete(self, path: str, **body: Any) -> Any:
        return self.call("DELETE", path, body)


class ApiNode:
    """A node with its API. `admin` is the admin's client, and `user` is the client of a user with default
    permissions.
    """

    def __init__(self, folder: Path, relay: HttpRelay, processes: ProcessSupervisor, **settings: Any) -> None:
        self.node = DemoNode(folder.name, folder)
        self._processes, self._port = processes, free_port()
        folder.parent.mkdir(parents=True, exist_ok=True)
        self.node.run_command("init")
        token = folder / "relay_token"
        token.write_text(TOKEN)
        printed = self.node.run_command("api", "enable", relay.url, "--relay-token-file", str(token))
        with (folder / "api.toml").open("a") as file:
            file.writelines(f"{name} = {json.dumps(value)}\n" for name, value in settings.items())
        self.admin = self.user = Client(f"http://127.0.0.1:{self._port}", printed.split()[-1])

    def start(self) -> None:
        """Start or restart the API. Call this from a long-lived thread, because its children die with it."""
        command = self.node.command("api", "serve", "--port", str(self._port))
        self._processes.start(self.node.name, command)

    def wait(self) -> None:
        """Wait until the API responds."""
        deadline = time.monotonic() + 60
        while True:
            self._processes.check()
            try:
                assert Client(self.admin.url).get("/health") == {"status": "ok"}
                return
            except urllib3.exceptions.HTTPError:
                assert time.monotonic() < deadline, "the API does not answer"
                time.sleep(0.05)

    def kill(self) -> None:
        """Kill the API process with SIGKILL."""
        self._processes.kill(self.node.name)

    def setting(self, name: str) -> Any:
        """Return a value from api.toml."""
        return tomllib.loads((self.node.folder / "api.toml").read_text())[name]

    def new_user(self, **options: Any) -> Client:
        return Client(self.admin.url, self.admin.post("/admin/create-user", **options)["api_key"])


@contextmanager
def running_nodes(folder: Path, count: int, **settings: Any) -> Iterator[list[ApiNode]]:
    """Run nodes and their relay. `settings` are written to api.toml."""
    with running_relay(folder) as relay:
        processes = ProcessSupervisor(folder / "logs")
        try:
            with ThreadPoolExecutor(count) as pool:
                folders = [folder / f"node{number}" for number in range(count)]
                nodes = list(pool.map(lambda each: ApiNode(each, relay, processes, **settings), folders))
            for node in nodes:
                node.start()
            for node in nodes:
                node.wait()
                node.user = node.new_user()
            yield nodes
        finally:
            processes.stop()


def run_concurrently(parties: "Sequence[Party]", act: "Callable[[Party], T]") -> list[T]:
    """Run `act` for all parties concurrently, as a ceremony requires, and return the results."""
    with ThreadPoolExecutor(len(parties)) as pool:
        return [future.result() for future in [pool.submit(act, party) for party in parties]]


class Party:
    """One user's key on one node."""

    def __init__(self, client: Client, scheme: str) -> None:
        self.client, self.scheme = client, scheme
        made = client.get(f"/{scheme}/create")
        self.key_id, self.keygen_id = made["key_id"], made["keygen_id"]

    def post(self, path: str, **body: Any) -> Any:
        """Send a request about this party's key."""
        return self.client.post(f"/{self.scheme}/{path}", key_id=self.key_id, **body)

    def with_key(self, key_id: str) -> "Party":
        """Return a copy of this party with another key id."""
        other = copy(self)
        other.key_id = key_id
        return other


def room(party: Party, size: int) -> str:
    return str(party.client.post("/create-room", room_size=size)["room_uuid"])


def key_gen(clients: Sequence[Client], scheme: str, threshold: int = 2) -> list[Party]:
    """Generate a key, and return the parties that hold its shares."""
    parties = [Party(client, scheme) for client in clients]
    place, ids = room(parties[0], len(parties)), [party.keygen_id for party in parties]

    def make(party: Party) -> None:
        others = [each for each in ids if each != party.keygen_id]
        body = {
            "num_parties": len(ids),
            "others_keygen_ids": others,
            "room_uuid": place,
            "threshold": threshold,
        }
        assert party.post("keygen", **body) == {}

    run_concurrently(parties, make)
    return parties


def make_service(folder: Path) -> VertexService:
    secret = UnlockSecret("key-file", bytes(32))
    store = NodeStore(open_database(folder / "node"))
    create_node(store, secret, "api")
    store.close()
    return VertexService(
        lambda: open_database(folder / "node"), secret, VertexSettings(relay="http://127.0.0.1:1")
    )
