"""`Prefer: wait`: the response to creating or reading a request is delayed until the request ends."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any

import pytest

from foundation.runtime import long_poll, prefer_wait, pubsub
from tests.fixture_cache import cached_setup
from tests.tss.simulation import SYSTEM, SimulatedCoordinator, reload_request
from tests.vaults.client import ApiReply, Client, SignedApiRequest
from tss.api import native
from tss.models import TssRequest
from vaults import services
from vaults.api.base import ApiRequest
from vaults.models import ApiKey
from vaults.scopes import ALL_SCOPES

pytestmark = pytest.mark.django_db(transaction=True)

SIGN = {"type": "Sign", "sign": {"scheme": "bip340", "hash": "sha256", "items": [{"message": "00"}]}}
PATIENCE = 20


@dataclass
class WaitingApi:
    coordinator: SimulatedCoordinator
    client: Client
    pool: ThreadPoolExecutor
    waits: threading.Semaphore

    def asking(self, prefer: str = "wait=600") -> SignedApiRequest:
        return with_prefer_header(
            self.client.sign("POST", f"/vaults/{self.coordinator.vault.id}/requests", body=SIGN), prefer
        )

    def reading(self, request: TssRequest, prefer: str = "wait=600") -> SignedApiRequest:
        return with_prefer_header(self.client.sign("GET", f"/requests/{request.id}"), prefer)

    def held(self, call: SignedApiRequest) -> Future[ApiReply]:
        """Its answer to come, once it waits."""
        answer = self.pool.submit(self.client.send, call)
        assert self.waits.acquire(timeout=PATIENCE)
        return answer

    def at_once(self, call: SignedApiRequest) -> ApiReply:
        reply = self.pool.submit(self.client.send, call).result(PATIENCE)
        assert not self.waits.acquire(blocking=False)
        return reply

    def sign(self) -> None:
        self.coordinator.sign(self.coordinator.start(self.coordinator.approve(newest())))


def with_prefer_header(call: SignedApiRequest, prefer: str) -> SignedApiRequest:
    return replace(call, headers=call.headers | {"Prefer": prefer})


def newest() -> TssRequest:
    return reload_request(TssRequest.objects.latest("created_at"))


def client_with(coordinator: SimulatedCoordinator, *scopes: str) -> Client:
    key = services.generate_api_key(
        actor=SYSTEM, organisation=coordinator.organisation, name=str(len(scopes)), scopes=scopes
    )
    return Client(key.secret)


@pytest.fixture
def waiting_api(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[WaitingApi]:
    """An API with long time-outs, so that only a notification can end a wait during the test."""
    settings.QUORATE = settings.QUORATE | {"LONG_POLL_S": 2 * PATIENCE}
    monkeypatch.setattr(long_poll, "_RECHECK_S", 2 * PATIENCE)
    waits, wait = threading.Semaphore(0), long_poll.run_long_poll

    async def counted(*args: Any, **how: Any) -> Any:
        # After it has its place among the caller's.
        asyncio.get_running_loop().call_soon(waits.release)
        return await wait(*args, **how)

    monkeypatch.setattr(long_poll, "run_long_poll", counted)
    coordinator = cached_setup(SimulatedCoordinator.with_key)
    with ThreadPoolExecutor(3) as pool:
        yield WaitingApi(coordinator, client_with(coordinator, *ALL_SCOPES), pool, waits)


def test_a_sign_request_with_prefer_wait_returns_the_signature_in_its_response(
    waiting_api: WaitingApi,
) -> None:
    call = waiting_api.asking()
    answer = waiting_api.held(call)
    waiting_api.sign()
    reply = answer.result(PATIENCE)
    assert (reply.status, reply.json["state"], len(reply.json["signatures"])) == (201, "Succeeded", 1)
    assert reply.json == waiting_api.at_once(waiting_api.reading(newest())).json
    # A repeat makes nothing, and is told what the first would have been without waiting.
    again = waiting_api.at_once(call).json
    assert (again["tss_request_id"], again["state"]) == (newest().id, "AwaitingApproval")
    assert TssRequest.objects.filter(type="Sign").count() == 1


def test_a_waiting_get_returns_only_when_the_request_has_ended(waiting_api: WaitingApi) -> None:
    waiting_api.at_once(waiting_api.asking(""))
    answer = waiting_api.held(waiting_api.reading(newest(), 'respond-async, Wait = "600"; x'))
    waiting_api.coordinator.signers[0].decide(newest())
    pubsub.wake_all()
    waiting_api.coordinator.signers[1].decide(newest(), "reject")
    reply = answer.result(PATIENCE)
    assert (reply.status, reply.json["state"]) == (200, "Rejected")
    assert reply.headers["etag"] == waiting_api.at_once(waiting_api.reading(newest())).headers["etag"]
    assert not pubsub._registry._subscriptions


def test_a_request_that_ends_just_before_the_wait_begins_is_not_missed(
    waiting_api: WaitingApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    waiting_api.at_once(waiting_api.asking(""))
    wait = ApiRequest.wait_until_final

    def late(*args: Any) -> None:
        waiting_api.coordinator.signers[1].decide(newest(), "reject")
        wait(*args)

    monkeypatch.setattr(ApiRequest, "wait_until_final", late)
    assert waiting_api.held(waiting_api.reading(newest())).result(PATIENCE).json["state"] == "Rejected"


@pytest.mark.core
def test_a_wait_that_times_out_returns_the_current_state(waiting_api: WaitingApi, settings: Any) -> None:
    settings.QUORATE = settings.QUORATE | {"LONG_POLL_S": 0.05}
    reply = waiting_api.held(waiting_api.asking()).result(PATIENCE)
    assert (reply.status, reply.json["state"]) == (201, "AwaitingApproval")


@pytest.mark.parametrize(
    "prefer", ["wait=0", "wait=-1", "wait=soon", "wait", "await=5", "wait=" + "9" * 5000]
)
def test_an_invalid_prefer_header_is_ignored(waiting_api: WaitingApi, prefer: str) -> None:
    assert waiting_api.at_once(waiting_api.asking(prefer)).status == 201


def test_a_key_without_the_read_scope_gets_no_signature(waiting_api: WaitingApi) -> None:
    waiting_api.client = client_with(waiting_api.coordinator, "mpc_key_group.create")
    assert "signatures" not in waiting_api.at_once(waiting_api.asking()).json


def _revoke(key: ApiKey) -> None:
    services.revoke_api_key(actor=SYSTEM, api_key=key)


def _narrow(key: ApiKey) -> None:
    ApiKey.objects.filter(pk=key.pk).update(scopes=["mpc_key_group.create"])


@pytest.mark.parametrize("change", [_revoke, _narrow])
def test_a_key_that_loses_read_access_during_the_wait_gets_no_signature(
    waiting_api: WaitingApi, change: Callable[[ApiKey], None]
) -> None:
    answer = waiting_api.held(waiting_api.asking())
    change(ApiKey.objects.get(public_key=waiting_api.client.public_key))
    waiting_api.sign()
    reply = answer.result(PATIENCE)
    assert (reply.status, reply.json["state"]) == (201, "AwaitingApproval")
    assert not reply.json.get("signatures")


def test_an_error_during_the_wait_still_returns_the_created_request(
    waiting_api: WaitingApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    answer = waiting_api.held(waiting_api.asking())
    monkeypatch.setattr(native, "_read_response", None)
    waiting_api.sign()
    reply = answer.result(PATIENCE)
    assert (reply.status, reply.json["tss_request_id"]) == (201, newest().id)


@pytest.mark.core
def test_an_error_response_is_returned_without_waiting(
    waiting_api: WaitingApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert waiting_api.at_once(waiting_api.reading(TssRequest(id="1"))).status == 404
    monkeypatch.setattr(native, "_serialize_with_notes", None)
    assert waiting_api.at_once(waiting_api.asking()).status == 500
    assert not TssRequest.objects.filter(type="Sign").exists()


def test_the_oldest_waiter_returns_early_when_the_limit_is_exceeded(
    waiting_api: WaitingApi, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(prefer_wait, "MAX_WAITING", 1)
    first, second = waiting_api.held(waiting_api.asking()), waiting_api.held(waiting_api.reading(newest()))
    assert first.result(PATIENCE).json["state"] == "AwaitingApproval"
    waiting_api.sign()
    assert second.result(PATIENCE).json["state"] == "Succeeded"
