"""Tests of every HTTP client in the product against a server that closes an idle connection just as it is
reused.

The server is uvicorn. The arrival of the next request fires its keep-alive timer, instead of the clock. That
is the order of events in the real race: the client has found the connection open and has sent its request,
and the server closes without responding. Webhooks are tested in tests/quorate/webhooks/test_delivery.py.
"""

import asyncio
import socket
import threading
from collections import Counter
from contextlib import suppress
from http.client import RemoteDisconnected
from pathlib import Path

import httpx2
import pytest
import urllib3
import uvicorn
from django.conf import settings
from nacl.signing import SigningKey
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

import product
from client import AsyncQuorate, Quorate, steps
from client.signing import _double_sha256
from quickstart.processes import coordinator_command
from quickstart.wallets import DemoWalletUser
from quorate import cli
from quorate.evm.provider import RpcProvider
from quorate.setup import smoke_test
from signers.coordinator.transport import HttpTransport, JsonClient, TransportError
from signers.rooms.relay_client import HttpRelay
from signers.store.engine.encryption import UnlockSecret
from signers.vertex_api.rule_server_client import RuleServerClient
from signers.workflow.node import create_node, open_store
from signers.workflow.notifications import notification_transport

BODY = b'{"room_id":"room","purpose":"test","result":"0x1","public_key":"key"}'
RESPONSE_KEY = SigningKey(bytes(32))
HEADERS = [(b"biz-resp-signature", RESPONSE_KEY.sign(_double_sha256(BODY + b"|")).signature.hex().encode())]


class Server:
    """counts: of requests that were `answered`, and that were `lost` with an idle connection."""

    def __init__(self):
        self.counts = counts = Counter()

        class ClosesWhenReused(HttpToolsProtocol):
            def data_received(self, data):
                if self.timeout_keep_alive_task is None:
                    super().data_received(data)
                else:
                    counts["lost"] += 1
                    self.timeout_keep_alive_handler()

        async def application(scope, receive, send):
            while (await receive()).get("more_body"):
                pass
            counts["answered"] += 1
            await send({"type": "http.response.start", "status": 200, "headers": HEADERS})
            await send({"type": "http.response.body", "body": BODY})

        self.socket = socket.create_server(("127.0.0.1", 0))
        self.port = self.socket.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        options = {"timeout_keep_alive": 3600, "lifespan": "off", "log_config": None, "access_log": False}
        self.uvicorn = uvicorn.Server(uvicorn.Config(application, http=ClosesWhenReused, **options))


@pytest.fixture(scope="module")
def running_server():
    server = Server()
    thread = threading.Thread(target=server.uvicorn.run, args=([server.socket],))
    thread.start()
    yield server
    server.uvicorn.should_exit = True
    thread.join()


@pytest.fixture
def server(running_server):
    running_server.counts.clear()
    return running_server


def test_a_plain_connection_pool_fails_with_remote_disconnected(server):
    with urllib3.PoolManager(retries=False) as pool:
        pool.request("POST", server.url)
        with pytest.raises(urllib3.exceptions.ProtocolError) as caught:
            pool.request("POST", server.url)
    assert isinstance(caught.value.args[1], RemoteDisconnected)


def wallet_user(server, folder):
    user = DemoWalletUser(server.url, "environment", "token", folder)
    return lambda: user.request("create", {})


def notification(server, folder):
    send = notification_transport.make_sender(server.url)
    return lambda: send("text")


def rule_server_request(server, folder):
    secret, store = UnlockSecret("key-file", bytes(32)), open_store(folder / "node")
    create_node(store, secret, "api")
    servers = RuleServerClient(store, store.keyring().unlock(secret), store.card().node_id)
    store.close()
    return lambda: servers._post(server.url, b"question")


def new_room(server, folder):
    relay = HttpRelay(server.url)
    return lambda: relay.create_room(2)


def enrolment(server, folder):
    store = open_store(folder / "node")
    create_node(store, UnlockSecret("key-file", bytes(32)), "api")
    card = store.card()
    store.close()
    transport = HttpTransport(server.url, card.node_id, lambda message: bytes(64))

    def enrol():
        # This server's response is no enrolment; the counts show whether the request arrived.
        with suppress(TransportError):
            transport.enrol("code", card)

    return enrol


def setup_check(server, folder):
    return lambda: smoke_test.fetch_response_key(server.port, "localhost")


@pytest.mark.core
@pytest.mark.parametrize(
    "client", [wallet_user, notification, rule_server_request, new_room, enrolment, setup_check]
)
def test_a_request_that_is_not_resent_never_takes_an_idle_connection(server, tmp_path, client):
    call = client(server, tmp_path)
    call()
    call()
    assert server.counts == {"answered": 2}


def node_request(server):
    transport = HttpTransport(server.url, "node", lambda message: bytes(64))
    return lambda: transport.call("/node/v1/sync", {}, 0)["result"]


def node_stream(server):
    transport = HttpTransport(server.url, "node", lambda message: bytes(64))
    return lambda: list(transport.listen()) == []


def relay_request(server):
    relay = HttpRelay(server.url)
    return lambda: relay.fetch_purpose("room")


def rpc_provider(server):
    provider = RpcProvider(1)
    # This server counts requests, and the check of the chain id would be one more.
    provider._endpoints[0].verified_until = float("inf")
    return lambda: provider.quantity("eth_blockNumber")


def python_client(server):
    # Without httpx's own expiry, so that a slow machine reuses the connection too.
    http = httpx2.Client(limits=httpx2.Limits(keepalive_expiry=None), trust_env=False)
    api = Quorate(server.url, "11" * 32, RESPONSE_KEY.verify_key.encode().hex(), http=http)
    return lambda: api.post("/anything")


@pytest.mark.core
@pytest.mark.parametrize("client", [node_request, node_stream, relay_request, rpc_provider, python_client])
def test_a_request_that_is_safe_to_repeat_is_resent(server, monkeypatch, client):
    monkeypatch.setitem(settings.QUORATE, "ETHEREUM_NODES", {1: server.url})
    monkeypatch.setattr(steps, "_FIRST_PAUSE_S", 0)
    call = client(server)
    assert call()
    assert call()
    assert (server.counts["answered"], server.counts["lost"] > 0) == (2, True)


@pytest.mark.core
def test_the_asynchronous_client_resends_too(server, monkeypatch):
    monkeypatch.setattr(steps, "_FIRST_PAUSE_S", 0)

    async def twice():
        http = httpx2.AsyncClient(limits=httpx2.Limits(keepalive_expiry=None), trust_env=False)
        async with AsyncQuorate(
            server.url, "11" * 32, RESPONSE_KEY.verify_key.encode().hex(), http=http
        ) as api:
            await api.post("/anything")
            await api.post("/anything")

    asyncio.run(twice())
    assert (server.counts["answered"], server.counts["lost"] > 0) == (2, True)


@pytest.mark.core
def test_a_request_that_may_have_arrived_is_not_reported_as_unsent(server, monkeypatch):
    client = JsonClient(server.url)
    client.post("/", b"", {})

    def refuse():
        raise urllib3.exceptions.NewConnectionError(None, "refused")

    monkeypatch.setattr(client._connections, "_connect", refuse)
    with pytest.raises(TransportError) as caught:
        client.post("/", b"", {})
    assert caught.value.sent


def test_no_product_code_uses_the_shared_pool_of_urllib3():
    """`urllib3.request` looks like a single request, but keeps the connection for the next one."""
    packages = [each.parent for each in product.ROOT.glob("*/__init__.py") if each.parent.name != "tests"]
    assert product.ROOT / "quickstart" in packages
    files = (path for package in packages for path in Path(package).rglob("*.py"))
    assert [path for path in files if "urllib3.request(" in path.read_text()] == []


@pytest.mark.core
@pytest.mark.parametrize(("arguments", "seconds"), [((), 130), (("--timeout-keep-alive", "7"), 7)])
def test_the_web_process_keeps_idle_connections_longer_than_caddy(monkeypatch, arguments, seconds):
    """Other people's pools, such as those of Caddy and of Cobo's SDK, do not resend a POST."""
    started = {}
    monkeypatch.setattr(uvicorn.main, "callback", lambda **options: started.update(options))
    with pytest.raises(SystemExit):
        cli._run_uvicorn(*arguments)
    assert started["timeout_keep_alive"] == seconds


@pytest.mark.core
def test_the_coordinator_of_the_demo_and_of_live_tests_keeps_idle_connections_equally_long():
    """A Node.js client that computes for some seconds does not notice that its connection was closed."""
    _python, _flag, program, *arguments = coordinator_command(8000)
    assert uvicorn.main.make_context(program, arguments).params["timeout_keep_alive"] == 130
