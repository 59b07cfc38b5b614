"""POST /node/v1/stream and /node/v1/items over ASGI."""

import asyncio
import json
import os
import signal
import time
from collections.abc import AsyncIterator
from typing import Any

import pytest
from django.test import AsyncClient

from foundation.runtime import pubsub, shutdown
from tests.tss.node_api_client import SYNC, post_as_node, sync_body
from tests.tss.simulation import SimulatedCoordinator, SimulatedSigner, closing_connection
from tss.models import Approval, TssRequest
from tss.nodes import stream
from tss.sync import push_events
from wire.codec.canonical_json import canonical_bytes
from wire.node_api.node_request_signature import sign_request

pytestmark = [pytest.mark.embedded, pytest.mark.django_db(transaction=True)]

STREAM, ITEMS = "/node/v1/stream", "/node/v1/items"
PATIENCE = 10
LOOK = {"look": True}


async def listen(signer: SimulatedSigner) -> AsyncIterator[Any]:
    """Open the signer's stream and read its pushed events."""
    now = time.time_ns() // 1_000_000
    headers = sign_request(
        signer.sign, node_id=signer.node_id, method="POST", path=STREAM, time=now, body=b"{}"
    )
    response = await AsyncClient().post(STREAM, data=b"{}", content_type="application/json", headers=headers)
    assert response.status_code == 200
    assert response.headers["X-Accel-Buffering"] == "no"
    async for part in response.streaming_content:
        for line in part.decode().splitlines():
            yield json.loads(line)


def test_a_stream_starts_with_a_sync_prompt_and_then_delivers_pushed_events(
    coordinator: SimulatedCoordinator,
) -> None:
    alice = coordinator.signers[0]

    async def run() -> list[Any]:
        async with asyncio.timeout(PATIENCE):
            lines = listen(alice)
            first = await anext(lines)
            # This wake-up has no payload, like a change that does not fit into a pushed event.
            await asyncio.to_thread(closing_connection(coordinator.request))
            second = await anext(lines)
            await asyncio.to_thread(
                closing_connection(lambda: pubsub.publish({alice.node_id: '{"closed":[]}'}))
            )
            # The coordinator's first subscription to Redis also wakes up every node.
            async for third in lines:
                if third != LOOK:
                    break
            return [first, second, third]

    assert asyncio.run(run()) == [LOOK, LOOK, {"closed": []}]


def test_an_idle_stream_sends_heartbeats_and_ends_after_its_maximum_duration(
    coordinator: SimulatedCoordinator, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.QUORATE = settings.QUORATE | {"STREAM_S": 0.2}
    monkeypatch.setattr(stream, "_HEARTBEAT_S", 0.01)

    async def run() -> list[Any]:
        async with asyncio.timeout(PATIENCE):
            return [line async for line in listen(coordinator.signers[0])]

    first, *others = asyncio.run(run())
    assert first == LOOK
    assert {} in others
    assert all(each in ({}, LOOK) for each in others)


@pytest.mark.core
def test_sigterm_ends_the_open_node_streams(coordinator: SimulatedCoordinator) -> None:
    """The server waits for them, and would for minutes."""
    heard: list[int] = []
    before = signal.signal(signal.SIGTERM, lambda number, _frame: heard.append(number))

    async def run() -> None:
        shutdown.install_signal_handlers()
        async with asyncio.timeout(PATIENCE):
            lines = listen(coordinator.signers[0])
            assert await anext(lines) == LOOK
            os.kill(os.getpid(), signal.SIGTERM)
            assert [line async for line in lines if line not in ({}, LOOK)] == []
            # Whoever waits in a call is answered.
            assert (await post_as_node(coordinator.signers[1], SYNC, sync_body(wait_ms=20_000)))[0] == 200

    interrupt = signal.getsignal(signal.SIGINT)
    try:
        asyncio.run(run())
    finally:
        signal.signal(signal.SIGTERM, before)
        signal.signal(signal.SIGINT, interrupt)
        shutdown._requested.clear()
    assert heard == [signal.SIGTERM]


@pytest.mark.core
def test_a_stream_request_with_an_unknown_node_wrong_signature_or_extra_field_is_refused(
    coordinator: SimulatedCoordinator,
) -> None:
    assert asyncio.run(post_as_node(SimulatedSigner("Nobody"), STREAM, b"{}"))[0] == 401
    assert asyncio.run(post_as_node(coordinator.signers[0], STREAM, b"{}", path=ITEMS))[0] == 401
    assert (
        asyncio.run(post_as_node(coordinator.signers[0], STREAM, canonical_bytes({"since": 1})))[1]["field"]
        == "since"
    )


@pytest.mark.core
def test_a_bad_item_in_concurrent_submissions_fails_only_for_its_sender(
    coordinator: SimulatedCoordinator,
) -> None:
    """One bad item is told to whom it is from, and stops nobody."""
    request = coordinator.request()
    alice, _, carol = coordinator.signers
    said = [each.decision(request) for each in coordinator.signers]
    said[1] |= {"signature": said[0]["signature"]}

    async def run() -> list[Any]:
        bodies = [canonical_bytes({"decisions": [each], "messages": []}) for each in said]
        return await asyncio.gather(*map(post_as_node, coordinator.signers, [ITEMS] * 3, bodies, strict=True))

    answers = asyncio.run(run())
    assert [status for status, _ in answers] == [204, 200, 204]
    assert [(each["item"], each["code"]) for each in answers[1][1]["errors"]] == [
        ("decisions[0]", "bad_signature")
    ]
    assert set(Approval.objects.values_list("node", flat=True)) == {alice.node_id, carol.node_id}


def test_a_success_event_is_sent_with_the_next_event_or_alone_after_a_short_delay(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    end = push_events.build_success_events("00", TssRequest(digest="ab", state="Succeeded"), ["node"])["node"]

    async def taken(first: str, *later: str) -> list[str]:
        subscription = pubsub.PayloadSubscription()
        subscription.wake(first)
        taking = asyncio.create_task(stream._wait_for_events(subscription, PATIENCE))
        for each in later:
            await asyncio.sleep(0.01)
            subscription.wake(each)
        return await asyncio.wait_for(taking, PATIENCE)

    assert asyncio.run(taken(end)) == [end]
    monkeypatch.setattr(stream, "_MAX_DELAY_S", 2 * PATIENCE)
    assert asyncio.run(taken(end, end, '{"requests":[]}')) == [end, end, '{"requests":[]}']
    assert asyncio.run(taken("")) == [""]
