"""Nodes that serve their API in separate processes, and a client that sends requests as Sodot's
clients do.
"""

import json
import shutil
import sqlite3
import time
import tomllib
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from copy import copy
from pathlib import Path
from typing import Any

import urllib3

from quickstart.nodes import DemoNode
from quickstart.processes import ProcessSupervisor
from signers.rooms.relay_client import HttpRelay
from signers.store.engine.encryption import UnlockSecret, write_private_text
from signers.store.engine.opening import DATABASE_FILE, open_database
from signers.store.store import NodeStore
from signers.vertex_api.service import VertexService
from signers.vertex_api.settings import VertexSettings
from signers.workflow.node import create_node
from tests.services.server import free_port
from tests.signers.rooms.relays import TOKEN, running_relay


class ApiRefusal(Exception):
    """A response with a status other than 200."""

    def __init__(self, status: int, body: dict[str, str]) -> None:
        super().__init__(f"{status} {body}")
        assert set(body) == {"err_msg", "err_type"}
        self.status, self.err_type, self.err_msg = status, body["err_type"], body["err_msg"]


class Client:
    """An HTTP client for one node, with one API key."""

    def __init__(self, url: str, api_key: str = "", user_id: str = "") -> None:
        self.url, self.api_key, self.user_id = url, api_key, user_id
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
    permissions. `second` is the folder of its second store. Each fault restarts the API.
    """

    node_class = DemoNode

    def __init__(
        self,
        folder: Path,
        relay: HttpRelay,
        processes: ProcessSupervisor,
        database: str = "",
        **settings: Any,
    ) -> None:
        self.node = self.node_class(folder.name, folder, database)
        self._processes, self._port = processes, free_port()
        folder.parent.mkdir(parents=True, exist_ok=True)
        self.node.run_command("init")
        token = folder / "relay_token"
        token.write_text(TOKEN)
        printed = self.node.run_command("api", "enable", relay.url, "--relay-token-file", str(token))
        self.second, self._images = folder.with_suffix(".second"), folder.with_suffix(".images")
        write_private_text(folder.with_suffix(".password"), "correct horse battery staple")
        self.password = ("--backup-password-file", str(folder.with_suffix(".password")))
        self.node.run_command("wallet-store", "init", str(self.second), *self.password)
        self.users: list[Client] = []
        self._options: dict[Client, dict[str, Any]] = {}
        settings = {"second_store": str(self.second), "second_store_is_replicated": True, **settings}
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
        made = self.admin.post("/admin/create-user", **options)
        self.users.append(client := type(self.admin)(self.admin.url, made["api_key"], made["user_id"]))
        self._options[client] = options
        return client

    def renew_api_keys(self) -> None:
        """Give each user a new API key, as the admin does after a restore."""
        for client in self.users:
            options = {"user_id": client.user_id, "rights": self._options.get(client, {}).get("rights")}
            client.api_key = self.admin.post("/admin/generate-api-key", **options)["api_key"]

    def take_images(self) -> None:
        """Copy the disk and the second store, so that they can be put back."""
        shutil.rmtree(self._images, ignore_errors=True)
        shutil.copytree(self.second, self._images / "second", ignore=shutil.ignore_patterns(".*"))
        disk = self._images / "disk"
        shutil.copytree(self.node.folder, disk, ignore=shutil.ignore_patterns(f"{DATABASE_FILE}*"))
        (disk / DATABASE_FILE).touch(0o600)
        with (
            closing(sqlite3.connect(self.node.folder / DATABASE_FILE)) as source,
            closing(sqlite3.connect(disk / DATABASE_FILE)) as target,
        ):
            source.backup(target)

    def put_back_disk(self) -> None:
        with self._without(self.node.folder):
            shutil.copytree(self._images / "disk", self.node.folder)

    def put_back_store(self) -> None:
        with self._without(self.second):
            shutil.copytree(self._images / "second", self.second)

    def lose_disk(self) -> None:
        with self._without(self.node.folder):
            self.node.key_file.unlink()
            self.node.run_command("wallet-store", "restore", str(self.second), *self.password)
            self.admin.api_key = self.node.run_command("api", "admin-key").split()[-1]
        self.renew_api_keys()

    def lose_store(self) -> None:
        with self._without(self.second):
            self.node.run_command("wallet-store", "init", str(self.second), *self.password)

    @contextmanager
    def _without(self, folder: Path) -> Iterator[None]:
        self.kill()
        shutil.rmtree(folder, ignore_errors=True)
        yield
        self.start()
        self.wait()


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


def run_concurrently[T](parties: Sequence[Party], act: Callable[[Party], T]) -> list[T]:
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

    def with_key(self, key_id: str) -> Party:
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


def sign(parties: Sequence[Party], message: bytes = b"message", **more: Any) -> Any:
    """Return the one signature that all these parties are given."""
    place = room(parties[0], len(parties))
    if parties[0].scheme == "ecdsa":
        more.setdefault("hash_algo", "keccak256")
    signatures = run_concurrently(
        parties, lambda party: party.post("sign", room_uuid=place, msg=message.hex(), **more)
    )
    assert all(each == signatures[0] for each in signatures)
    return signatures[0]


def refresh(parties: Sequence[Party]) -> list[Party]:
    """Return the parties with their new keys."""
    place = room(parties[0], len(parties))
    return run_concurrently(
        parties, lambda party: party.with_key(party.post("refresh", room_uuid=place)["key_id"])
    )


def reshare(
    parties: Sequence[Party], joining: Sequence[Party], old_threshold: int, threshold: int
) -> list[Party]:
    """Return the current parties with their new keys, followed by the joining parties."""
    everybody = [*parties, *joining]
    place, ids = room(parties[0], len(everybody)), [party.keygen_id for party in everybody]

    def take_part(party: Party) -> Party:
        body = {"keygen_ids": ids, "new_threshold": threshold, "room_uuid": place}
        if party in joining:
            assert party.post("reshare/new-party", old_threshold=old_threshold, **body) == {}
            return party
        return party.with_key(party.post("reshare/existing-party", **body)["key_id"])

    return run_concurrently(everybody, take_part)


def make_service(folder: Path) -> VertexService:
    secret = UnlockSecret("key-file", bytes(32))
    store = NodeStore(open_database(folder / "node"))
    create_node(store, secret, "api")
    store.close()
    return VertexService(
        lambda: open_database(folder / "node"), secret, VertexSettings(relay="http://127.0.0.1:1")
    )
