"""GET /v2/events/stream: tenant isolation, event signatures, resuming without loss, size and time limits."""

import asyncio
from contextlib import AbstractAsyncContextManager, nullcontext
from functools import partial
from queue import SimpleQueue
from typing import Any

import pytest
from django.conf import LazySettings
from django.db import connection

from config.views import event_stream
from foundation.events.models import OutboxEvent
from foundation.events.outbox import emit
from quorate.webhooks.representation import payload
from tests.config.web_server import PATIENCE, Stream, in_thread, open_stream
from tests.foundation.db.other_sessions import open_transaction
from tests.vaults.client import Client, SignedApiRequest
from tests.vaults.conftest import ACTOR, Tenant
from vaults import services
from vaults.api.stream_limit import StreamSlot

pytestmark = pytest.mark.embedded

PATH = "/events/stream"
TYPE = "quorate.node.online"


def open_event_stream(
    client: Client, query: str = "", *, headers: dict[str, str] | None = None
) -> AbstractAsyncContextManager[Stream]:
    return open_stream(client.sign("GET", PATH, query=query), headers or {})


@pytest.mark.core
def test_a_stream_delivers_only_the_signed_events_of_its_own_organisation(
    tenant: Tenant, other_tenant: Tenant
) -> None:
    async def run() -> list[dict[str, Any]]:
        async with open_event_stream(tenant.client) as stream:
            assert stream.status == 200
            assert stream.headers["content-type"] == "text/event-stream"
            assert "biz-resp-signature" not in stream.headers
            assert await stream.block() == "retry: 5000"
            await in_thread(other_tenant.vault)
            await in_thread(tenant.vault)
            await in_thread(tenant.project)
            await in_thread(tenant.vault)
            return [await stream.event(), await stream.event()]

    first, second = asyncio.run(run())
    assert first["type"] == second["type"] == "mpc_vaults.created"
    stored = OutboxEvent.objects.get(pk=first["sequence"])
    # What a webhook would say of it, and the number before it.
    assert {**first, "url": ""} == {**payload(stored, ""), "previous": first["previous"]}
    assert str(stored.organisation_id) == str(tenant.organisation.id)
    assert second["previous"] == first["sequence"]


@pytest.mark.parametrize("how", ["header", "query"])
def test_a_stream_resumes_after_the_last_event_id_without_gaps_or_repeats(
    tenant: Tenant, other_tenant: Tenant, how: str
) -> None:
    """Everything after it in order, also what came while nobody listened; nothing twice."""
    organisation = str(tenant.organisation.id)
    rows = [emit(organisation_id=organisation, type=TYPE, data={"n": n}) for n in range(250)]
    emit(organisation_id=str(other_tenant.organisation.id), type=TYPE, data={"n": "theirs"})
    last = str(rows[9].sequence)

    async def run() -> list[dict[str, Any]]:
        query, headers = (f"last_event_id={last}", {}) if how == "query" else ("", {"Last-Event-ID": last})
        async with open_event_stream(tenant.client, query, headers=headers) as stream:
            missed = [await stream.event() for _ in range(240)]
            await in_thread(lambda: emit(organisation_id=organisation, type=TYPE, data={"n": 250}))
            return [*missed, await stream.event()]

    events = asyncio.run(run())
    assert [event["data"]["n"] for event in events] == list(range(10, 251))
    # A chain: who drops an event on the way is found out.
    assert [event["previous"] for event in events[1:]] == [event["sequence"] for event in events[:-1]]
    assert events[0]["previous"] == int(last)


@pytest.mark.parametrize("held", [False, True], ids=["at once", "behind another's transaction"])
def test_a_wakeup_delivers_an_event_without_waiting_for_the_next_poll(
    tenant: Tenant, settings: LazySettings, monkeypatch: pytest.MonkeyPatch, held: bool
) -> None:
    if held and connection.vendor != "postgresql":
        pytest.skip("SQLite has one writer at a time")
    settings.QUORATE = settings.QUORATE | {"STREAM_HEARTBEAT_S": 600, "WAKEUPS": "memory"}
    monkeypatch.setattr(event_stream, "_RECHECK_S", 600)
    monkeypatch.setattr(event_stream, "_RECHECK_SOON_S", 600)
    organisation, read, looks = (
        str(tenant.organisation.id),
        event_stream.EventStreamReader.read,
        SimpleQueue(),
    )

    def looking(reader: event_stream.EventStreamReader, *, check: bool) -> list[str] | None:
        found = read(reader, check=check)
        looks.put(reader.held)
        return found

    def happen() -> None:
        assert looks.get(timeout=PATIENCE) is False
        with open_transaction(organisation=organisation) if held else nullcontext():
            emit(organisation_id=organisation, type="mpc_vaults.created", data={})
            # The ring of its own event counts once more.
            assert [looks.get(timeout=PATIENCE) for _ in range(1 + held)] == [held] * (1 + held)

    async def run() -> dict[str, Any]:
        async with open_event_stream(tenant.client, "types=mpc_vaults.*") as stream:
            await in_thread(happen)
            return await stream.event()

    monkeypatch.setattr(event_stream.EventStreamReader, "read", looking)
    assert asyncio.run(run())["type"] == "mpc_vaults.created"


def test_the_types_parameter_filters_events_by_name_or_wildcard(tenant: Tenant) -> None:
    organisation = str(tenant.organisation.id)

    async def run() -> list[str]:
        async with open_event_stream(
            tenant.client, "types=quorate.group.*&types=%20quorate.node.online"
        ) as stream:
            for type in ("quorate.node.offline", "quorate.group.created", TYPE):
                await in_thread(partial(emit, organisation_id=organisation, type=type, data={}))
            return [(await stream.event())["type"] for _ in range(2)]

    assert asyncio.run(run()) == ["quorate.group.created", TYPE]


BAD: list[tuple[str, dict[str, str], str]] = [
    ("types=a,,b", {}, "types"),
    ("types=*", {}, "types"),
    (f"types={','.join(['a'] * 21)}", {}, "types"),
    ("last_event_id=-1", {}, "Last-Event-ID"),
    ("last_event_id=9223372036854775808", {}, "Last-Event-ID"),
    ("", {"Last-Event-ID": "x"}, "Last-Event-ID"),
    # Nobody waits for events that a restored database has forgotten.
    ("", {"Last-Event-ID": "9223372036854775807"}, "Last-Event-ID"),
]


@pytest.mark.core
def test_an_invalid_stream_parameter_is_refused_by_name(tenant: Tenant) -> None:
    for query, headers, field in BAD:
        call = tenant.client.sign("GET", PATH, query=query)
        call.headers.update(headers)
        assert tenant.client.send(call).error == (400, 2006, field), (query, headers)


@pytest.mark.core
def test_a_stream_needs_a_signed_get_request_with_the_right_scope(tenant: Tenant) -> None:
    key = services.generate_api_key(
        actor=ACTOR, organisation=tenant.organisation, name="x", scopes=["mpc_vault.read"]
    )
    assert Client(key.secret).get(PATH).error == (403, 2025, "")
    call = tenant.client.sign("GET", PATH)
    forged = {**call.headers, "Biz-Api-Signature": "00" * 64}
    assert tenant.client.send(SignedApiRequest("GET", call.path, "", b"", forged)).error == (401, 2023, "")
    assert tenant.client.post(PATH).error == (405, 2002, "")


def test_streams_above_the_limit_per_key_get_429_until_one_closes(
    tenant: Tenant, settings: LazySettings
) -> None:
    settings.QUORATE = settings.QUORATE | {"STREAMS_PER_KEY": 2}

    async def run() -> None:
        async with (
            open_event_stream(tenant.client),
            open_event_stream(tenant.client),
            open_event_stream(tenant.client) as third,
        ):
            assert third.status == 429
            assert third.headers["retry-after"] == "5"
            assert "biz-resp-signature" in third.headers
        async with open_event_stream(tenant.client) as again:
            assert again.status == 200

    asyncio.run(run())
    assert StreamSlot._open_streams.total() == 0


def test_streams_above_the_limit_per_process_get_429(
    tenant: Tenant, other_tenant: Tenant, settings: LazySettings
) -> None:
    settings.QUORATE = settings.QUORATE | {"STREAMS": 1}

    async def run() -> tuple[int, int]:
        async with (
            open_event_stream(tenant.client) as first,
            open_event_stream(other_tenant.client) as second,
        ):
            return first.status, second.status

    assert asyncio.run(run()) == (200, 429)


@pytest.mark.core
def test_a_stream_ends_when_its_api_key_is_revoked(tenant: Tenant, settings: LazySettings) -> None:
    settings.QUORATE = settings.QUORATE | {"STREAM_HEARTBEAT_S": 0}

    async def run() -> list[str]:
        async with open_event_stream(tenant.client) as stream:
            beats = [await stream.block() for _ in range(2)]
            await in_thread(lambda: services.revoke_api_key(actor=ACTOR, api_key=tenant.api_key))
            while await stream.block():
                pass
            return beats

    assert asyncio.run(run()) == ["retry: 5000", ": heartbeat"]


def test_events_after_the_revocation_of_the_api_key_are_not_streamed(tenant: Tenant) -> None:
    """However long the next heartbeat takes."""

    async def run() -> list[str]:
        async with open_event_stream(tenant.client) as stream:
            await in_thread(tenant.vault)
            told = [await stream.block(), await stream.block()]
            await in_thread(lambda: services.revoke_api_key(actor=ACTOR, api_key=tenant.api_key))
            await in_thread(lambda: emit(organisation_id=str(tenant.organisation.id), type=TYPE, data={}))
            return [*told, await stream.block()]

    retry, event, nothing = asyncio.run(run())
    assert (retry, nothing) == ("retry: 5000", "")
    assert "mpc_vaults.created" in event


def test_a_stream_ends_after_its_maximum_duration(tenant: Tenant, settings: LazySettings) -> None:
    settings.QUORATE = settings.QUORATE | {"STREAM_S": 0}

    async def run() -> list[str]:
        async with open_event_stream(tenant.client) as stream:
            return [await stream.block(), await stream.block()]

    assert asyncio.run(run()) == ["retry: 5000", ""]
