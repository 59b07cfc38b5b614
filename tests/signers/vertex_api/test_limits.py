"""Tests of the node API's resource limits: one caller cannot starve the others."""

import asyncio
from pathlib import Path
from threading import Event
from typing import Any

import pytest

from signers.threads import start_thread
from signers.vertex_api import app, async_operations, rule_server_client
from signers.vertex_api.app import VertexApp
from signers.vertex_api.async_operations import AsyncOperations
from signers.vertex_api.endpoint import VertexEndpoint
from signers.vertex_api.errors import VertexError
from signers.vertex_api.params import NoParams
from signers.vertex_api.rules import KeyUse
from signers.vertex_api.settings import RIGHTS
from signers.vertex_api.users import VertexCaller
from tests.signers.rooms.relays import slow_response_server
from tests.signers.vertex_api.nodes import make_service

_CHUNK = b" " * (1 << 15)


def upload(api: VertexApp, path: str, key: str = "") -> tuple[int, int]:
    """Send a body that never ends: the answer's status, and how many bytes the node took before it."""
    taken, statuses = 0, []

    async def receive() -> dict[str, Any]:
        nonlocal taken
        taken += len(_CHUNK)
        return {"type": "http.request", "body": _CHUNK, "more_body": True}

    async def send(message: Any) -> None:
        if message["type"] == "http.response.start":
            statuses.append(message["status"])

    scope = {"type": "http", "method": "GET", "path": path, "query_string": b"", "root_path": ""}
    headers = [(b"authorization", key.encode())]
    asyncio.run(api.asgi_app()({**scope, "headers": headers}, receive, send))
    return statuses[0], taken


@pytest.mark.core
def test_unauthenticated_uploads_are_cut_off_before_the_normal_body_limit(tmp_path: Path) -> None:
    service = make_service(tmp_path)
    api, user = VertexApp(service), service.users.create_api_key(service.users.create("eve", 0), RIGHTS)
    assert upload(api, "/health") == (400, 3 * len(_CHUNK))
    assert upload(api, "/ecdsa/create", "no key") == (401, 3 * len(_CHUNK))
    status, taken = upload(api, "/ecdsa/create", user)
    assert (status, taken) == (400, app.MAX_BODY_BYTES + len(_CHUNK))


def test_concurrent_requests_are_limited_per_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(app, "_MAX_RUNNING_PER_USER", 2)
    service, gate, inside = make_service(tmp_path), Event(), [Event(), Event()]
    api = VertexApp(service)
    eve, bob = (service.users.create_api_key(service.users.create(name, 0), ()) for name in ("eve", "bob"))

    def wait(request: Any, params: Any) -> str:
        next(each for each in inside if not each.is_set()).set()
        gate.wait()
        return "waited"

    waits = VertexEndpoint(("GET",), "/wait", wait, NoParams)
    quick = VertexEndpoint(("GET",), "/quick", lambda request, params: "quick", NoParams)
    waiting = []
    for event in inside:
        waiting.append(start_thread(lambda: api._dispatch(waits, {}, eve, wait=True)))
        assert event.wait(30)
    with pytest.raises(VertexError, match="You already have 2 requests running"):
        api._dispatch(quick, {}, eve, wait=True)
    assert api._dispatch(quick, {}, bob, wait=True) == "quick"
    gate.set()
    assert [each.result() for each in waiting] == ["waited", "waited"]
    assert api._dispatch(quick, {}, eve, wait=True) == "quick"


@pytest.mark.core
def test_a_new_operation_evicts_only_the_same_users_oldest_result(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(async_operations, "_MAX_PER_USER", 2)
    found, gate = AsyncOperations(), Event()
    bob, eve = VertexCaller("bob"), VertexCaller("eve")
    others = found.start(bob, lambda: "bob's")
    first, *rest = (found.start(eve, lambda: "eve's") for _ in range(2))
    assert found.poll(eve, first, 30) == {"state": "done", "result": "eve's"}
    running = found.start(eve, gate.wait)
    with pytest.raises(VertexError, match="operation_id"):
        found.poll(eve, first, 0)
    assert found.poll(eve, rest[0], 30)["state"] == "done"
    assert found.poll(bob, others, 30)["state"] == "done"
    found.start(eve, gate.wait)
    with pytest.raises(VertexError, match="too many operations running"):
        found.start(eve, gate.wait)
    gate.set()
    assert found.poll(eve, running, 30)["state"] == "done"


def test_a_rule_server_that_never_finishes_its_response_times_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rule_server_client, "_TOTAL_TIMEOUT_S", 1)
    service = make_service(tmp_path)
    with slow_response_server() as url:
        rule = {"name": "slow", "url": url, "pubkey": "", "jwt_alg": "ES256"}
        with pytest.raises(VertexError, match="timed out"):
            service.rule_client.require_approval(rule, KeyUse("sign", "ecdsa", "party", 0))
    service.database.close()
