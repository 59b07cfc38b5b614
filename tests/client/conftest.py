"""Fixtures that connect the Python client to the real coordinator in the same process."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import httpx2
import pytest

from client import Quorate, steps
from config.middleware.response_signing import public_key
from foundation.audit import throttle
from tests.fixture_cache import cached_setup
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tests.vaults.client import SignedApiRequest, send
from tss.models import TssRequest
from vaults import services
from vaults.scopes import ALL_SCOPES

PASSED_ON = ("biz-", "content-type", "idempotency-key")


@dataclass
class ClientWorld:
    """A vault whose Main group has a key.

    `faults` are applied to the next requests, one each, and decide whether the coordinator sees the request.
    `seen` records all requests.
    """

    coordinator: SimulatedCoordinator
    secret: str
    faults: list[Callable[[Callable[[], httpx2.Response]], httpx2.Response]] = field(default_factory=list)
    seen: list[httpx2.Request] = field(default_factory=list)

    def client(self, **changes: str) -> Quorate:
        keys = {"key": self.secret, "response_key": public_key()} | changes
        http = httpx2.Client(transport=httpx2.MockTransport(self._answer))
        return Quorate("http://127.0.0.1", **keys, http=http)

    def _answer(self, request: httpx2.Request) -> httpx2.Response:
        def forward() -> httpx2.Response:
            path, _, query = request.url.raw_path.decode().partition("?")
            headers = {name: value for name, value in request.headers.items() if name.startswith(PASSED_ON)}
            reply = send(SignedApiRequest(request.method, path, query, request.content, headers))
            return httpx2.Response(reply.status, headers=reply.headers, content=reply.body)

        self.seen.append(request)
        return self.faults.pop(0)(forward) if self.faults else forward()

    def row(self, request: Any) -> TssRequest:
        return reload_request(TssRequest(pk=request.id))

    def decide(self, request: Any) -> None:
        """Let all holders approve the request, and let the nodes sign it."""
        self.coordinator.sign(self.coordinator.start(self.coordinator.approve(self.row(request))))


@pytest.fixture(autouse=True)
def _no_extra_lookups(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep a slow test from reading the vault again, which would use up one of its `faults`."""
    monkeypatch.setattr(steps, "_GROUP_MAX_AGE_S", 3600.0)


@pytest.fixture
def world(transactional_db: None, monkeypatch: pytest.MonkeyPatch) -> ClientWorld:
    throttle.reset()
    monkeypatch.setattr(steps, "_FIRST_PAUSE_S", 0.0)
    coordinator = cached_setup(SimulatedCoordinator.with_key)
    key = services.generate_api_key(
        actor=SYSTEM, organisation=coordinator.organisation, name="client", scopes=ALL_SCOPES
    )
    return ClientWorld(coordinator, key.secret)
