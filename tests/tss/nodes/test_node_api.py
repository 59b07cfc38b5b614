"""The node API over ASGI: authentication, submitted items, sync responses, and long-poll wake-ups."""

import asyncio
import json
import threading
import time
from typing import Any

import pytest
from celery import Celery
from django.test import AsyncClient

from config.asgi import application
from config.celery import app
from foundation.audit.sequencer import current_rows
from foundation.runtime import long_poll, pubsub
from product import VERSION
from signers.store.identity import NodeIdentity
from tests.tss.node_api_client import (
    ENROL,
    PEERS,
    SYNC,
    base64,
    non_empty_fields,
    post_as_node,
    sync,
    sync_body,
)
from tests.tss.sign_requests import sign_params
from tests.tss.simulation import (
    SYSTEM,
    SimulatedCoordinator,
    SimulatedSigner,
    closing_connection,
    reload_request,
    run_job,
)
from tss import services
from tss.job_queue import JobKind
from tss.models import Ceremony, Message
from tss.nodes import sync_response
from vaults import services as vaults
from vaults.models import Node
from wire.codec.canonical_json import canonical_bytes
from wire.node_api.node_request_signature import sign_request

pytestmark = pytest.mark.django_db(transaction=True)


def test_request_is_offered_until_the_node_lists_it_as_known(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    alice = coordinator.signers[0]
    answer = sync(alice)
    assert non_empty_fields(answer) == {
        "requests": [
            {
                "documents": {
                    "intent": request.intent,
                    "manifest": request.manifest,
                    "source_manifest": "",
                    "policy": request.policy,
                    "new_policy": "",
                    "decisions": [],
                    "certificates": [],
                    "decrees": [],
                }
            }
        ]
    }
    assert abs(answer["server_time"] - time.time() * 1000) < 10_000
    assert non_empty_fields(sync(alice, known=[request.digest])) == {}
    services.cancel_request(actor=coordinator.actor, request=request)
    assert non_empty_fields(sync(alice, known=[request.digest])) == {
        "closed": [{"digest": request.digest, "state": "Cancelled"}]
    }
    assert non_empty_fields(sync(alice)) == {}


def test_a_node_is_not_told_how_others_requests_have_ended(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    [stranger] = coordinator.join("Mallory")
    services.cancel_request(actor=coordinator.actor, request=request)
    assert non_empty_fields(sync(stranger, known=[request.digest])) == {}


def test_key_gen_succeeds_through_the_node_api(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    for signer in coordinator.signers:
        decision = signer.decision(request)
        answers = [sync(signer, decisions=[decision], known=[request.digest]) for _ in range(2)]
        assert [non_empty_fields(answer) for answer in answers] == [{}, {}]
    assert reload_request(request).state == "Approved"
    run_job(JobKind.START_CEREMONY, request.id)
    ceremony = Ceremony.objects.select_related("request").get()
    start = sync(coordinator.signers[0], known=[request.digest])["starts"]
    assert [item["session_id"] for item in start] == [ceremony.session_id]
    assert (start[0]["attempt"], start[0]["dealers"]) == (1, [])
    assert len(start[0]["documents"]["decisions"]) == 3

    for signer in coordinator.signers:
        signer.begin(ceremony)
    for number in range(4):
        for signer in coordinator.signers:
            answer = sync(signer, known=[request.digest], sessions={ceremony.session_id: number})
            [item] = answer["messages"]
            assert (item["session_id"], item["round"]) == (ceremony.session_id, number)
            assert len(item["envelopes"]) == 2
        for signer in coordinator.signers:
            signer.receive(ceremony)
    alice, bob = coordinator.signers[:2]
    run_job(JobKind.DRIVE_CEREMONY, ceremony.session_id)
    assert reload_request(request).state == "Succeeded"
    # A node that is behind gets its messages first, then the certificate.
    behind = sync(bob, sessions={ceremony.session_id: 3})
    assert behind["messages"]
    assert behind["ended"] == []
    [ended] = sync(bob, sessions={ceremony.session_id: 4})["ended"]
    assert alice.certificate is not None
    assert ended == {
        "session_id": ceremony.session_id,
        "state": "succeeded",
        "reason": "",
        "certificate": base64(alice.certificate.encode()),
    }


def test_broker_failure_after_the_commit_does_not_fail_the_sync(
    coordinator: SimulatedCoordinator, caplog: pytest.LogCaptureFixture
) -> None:
    """As where the broker's library lacks a package: the call cannot even be tried."""
    request = coordinator.request()
    Celery(broker="nowhere://", set_as_current=False).set_default()
    try:
        for signer in coordinator.signers:
            sync(signer, decisions=[signer.decision(request)])
    finally:
        app.set_default()
    assert reload_request(request).state == "Approved"
    assert "No such transport: nowhere" in caplog.text


def test_round_is_served_only_after_every_participant_has_sent_its_message(
    coordinator: SimulatedCoordinator,
) -> None:
    """The node itself, too: nobody holds all `prepared` signatures of a round that is not complete here."""
    ceremony = coordinator.started()
    alice, bob, carol = coordinator.signers
    waiting = {"known": [ceremony.request.digest], "sessions": {ceremony.session_id: 0}}
    bob.begin(ceremony)
    carol.begin(ceremony)
    for signer in coordinator.signers:
        assert non_empty_fields(sync(signer, **waiting)) == {}
    alice.begin(ceremony)
    for signer in coordinator.signers:
        assert len(sync(signer, **waiting)["messages"][0]["envelopes"]) == 2


def test_failed_ceremony_ends_with_its_reason_and_the_abort(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    alice, bob = coordinator.signers[:2]
    alice.abort(ceremony, 0, code="restarted", message="the node was restarted")
    answer = sync(bob, known=[ceremony.request.digest], sessions={ceremony.session_id: 0})
    assert non_empty_fields(answer).keys() == {"closed", "aborts", "ended"}
    assert answer["aborts"][0]["session_id"] == ceremony.session_id
    assert "restarted" in answer["ended"][0]["reason"]
    assert answer["ended"][0]["certificate"] is None


@pytest.mark.core
def test_one_bad_item_does_not_stop_the_others(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    alice, mallory = coordinator.signers[0], SimulatedSigner("Mallory", index=1)
    messages = [
        "not base64!",
        base64(b"not an envelope"),
        base64(mallory.envelope(ceremony, 0, b"forged")),
        17,
        base64(alice.envelope(ceremony, 0, b"good")),
    ]
    answer = sync(
        alice,
        known=[ceremony.request.digest],
        sessions={ceremony.session_id: 0},
        messages=messages,
        decisions=[{"v": 1}],
        refusals=[None],
    )
    assert [(error["item"], error["code"]) for error in answer["errors"]] == [
        ("decisions[0]", "malformed"),
        ("refusals[0]", "malformed"),
        ("messages[0]", "malformed"),
        ("messages[1]", "unknown_version"),
        ("messages[2]", "bad_signature"),
        ("messages[3]", "too_large"),
    ]
    assert Message.objects.count() == 1


def test_another_tenants_node_sees_nothing(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    outsider = SimulatedSigner("Outsider", index=1)
    outsider.enrol(vaults.create_organisation(actor=SYSTEM, name="Other"))
    answer = sync(
        outsider,
        known=[ceremony.request.digest],
        sessions={ceremony.session_id: 0},
        messages=[base64(outsider.envelope(ceremony, 0, b"hello"))],
    )
    assert non_empty_fields(answer).keys() == {"errors"}
    assert answer["errors"][0]["code"] == "unknown_session"


@pytest.mark.parametrize(
    ("content", "field"),
    [
        (b"{", "body"),
        (b"[]", "body"),
        (sync_body(extra=1), "extra"),
        (sync_body(wait_ms=25_001), "wait_ms"),
        (sync_body(wait_ms=1.5), "wait_ms"),
        (sync_body(wait_ms=True), "wait_ms"),
        (sync_body(known=["00"]), "known[0]"),
        (sync_body(known=["AB" * 32]), "known[0]"),
        (sync_body(known=[f"{n:064x}" for n in range(1001)]), "known"),
        (sync_body(sessions=[]), "sessions"),
        (sync_body(sessions={"00" * 32: -1}), f"sessions.{'00' * 32}"),
        (sync_body(sessions={"xyz": 0}), "sessions.xyz"),
        (sync_body(epochs=[]), "epochs"),
        (sync_body(epochs={"group": -1}), "epochs.group"),
        (sync_body(epochs={"group": True}), "epochs.group"),
        (sync_body(epochs={str(n): 1 for n in range(257)}), "epochs"),
        (sync_body(messages=[""] * 1001), "messages"),
        (sync_body(statements=[{}] * 257), "statements"),
        (sync_body(evidence=[{}] * 17), "evidence"),
        (sync_body(messages={}), "messages"),
        (b'{"software":"a","software":"b"}', "software"),
        (b"[" * 40 + b"]" * 40, "body"),
    ],
)
def test_malformed_sync_request_is_refused_with_its_field_name(
    coordinator: SimulatedCoordinator, content: bytes, field: str
) -> None:
    status, answer = asyncio.run(post_as_node(coordinator.signers[0], SYNC, content))
    assert (status, answer["error_code"], answer["field"]) == (400, 2006, field)
    assert len(answer["error_id"]) == 32


@pytest.mark.parametrize(
    "signed",
    [
        {"body": b"{}"},
        {"path": ENROL},
        {"method": "GET"},
        {"time": 0},
        {"time": 10**15},
    ],
    ids=lambda signed: next(iter(signed)),
)
def test_signature_over_another_body_path_method_or_time_is_refused(
    coordinator: SimulatedCoordinator, signed: dict[str, Any]
) -> None:
    status, answer = asyncio.run(post_as_node(coordinator.signers[0], SYNC, sync_body(), **signed))
    assert (status, answer["error_code"]) == (401, 2023)


def test_unknown_node_and_node_using_the_id_of_another_get_401(coordinator: SimulatedCoordinator) -> None:
    stranger = SimulatedSigner("Stranger")
    status, answer = asyncio.run(post_as_node(stranger, SYNC, sync_body()))
    assert (status, answer["error_code"]) == (401, 2024)
    status, answer = asyncio.run(
        post_as_node(stranger, SYNC, sync_body(), node_id=coordinator.signers[0].node_id)
    )
    assert (status, answer["error_code"]) == (401, 2023)


@pytest.mark.core
def test_missing_headers_return_401_and_get_returns_405(coordinator: SimulatedCoordinator) -> None:
    async def run() -> list[tuple[int, Any]]:
        client = AsyncClient()
        bare = await client.post(SYNC, data=sync_body(), content_type="application/json")
        wrong = await client.get(SYNC)
        return [(answer.status_code, json.loads(answer.content)) for answer in (bare, wrong)]

    bare, wrong = asyncio.run(run())
    assert (bare[0], bare[1]["error_code"], bare[1]["field"]) == (401, 2022, "X-Quorate-Node")
    assert (wrong[0], wrong[1]["error_code"]) == (405, 2002)


@pytest.mark.core
def test_enrolment_is_idempotent_and_its_code_works_for_only_one_node(
    coordinator: SimulatedCoordinator,
) -> None:
    dora = SimulatedSigner("Dora")
    code = vaults.create_enrolment_code(actor=SYSTEM, organisation=coordinator.organisation, name="Dora")
    content = canonical_bytes({"code": code, "holder_card": dora.card.to_json(), "software": VERSION})
    expected = {"organisation_id": str(coordinator.organisation.id), "name": "Dora"}
    for _ in range(2):
        assert asyncio.run(post_as_node(dora, ENROL, content)) == (200, expected)
    assert Node.objects.filter(pk=dora.node_id).count() == 1
    # Neither another key's call nor another node's card gets through with the same code.
    eve = SimulatedSigner("Eve")
    assert asyncio.run(post_as_node(eve, ENROL, content))[0] == 401
    assert asyncio.run(post_as_node(eve, ENROL, content, node_id=dora.node_id))[0] == 401
    stolen = canonical_bytes({"code": code, "holder_card": eve.card.to_json(), "software": VERSION})
    for _ in range(3):
        assert asyncio.run(post_as_node(eve, ENROL, stolen))[0] == 403
    denied = current_rows().get(act="node.enrolment_denied")
    assert (denied.actor, "used by another node" in denied.detail) == (f"node:{eve.node_id}", True)


def test_r5_peer_list_has_only_nodes_of_the_same_organisation_and_service_signers(
    coordinator: SimulatedCoordinator,
) -> None:
    """Cards of its organisation and of the service, as their nodes signed them; no other organisation's."""

    def shown(signer: Any) -> dict[str, Any]:
        status, answer = asyncio.run(post_as_node(signer, PEERS, canonical_bytes({})))
        assert status == 200, answer
        return {each["name"]: each["holder_card"] for each in answer["peers"]}

    elsewhere = vaults.create_organisation(actor=SYSTEM, name="Elsewhere")
    stranger, service = SimulatedSigner("Stranger"), NodeIdentity.generate()
    stranger.enrol(elsewhere)
    code = vaults.create_enrolment_code(actor=SYSTEM, organisation=None, name="service", service=True)
    card = service.card("service").to_json()
    vaults.enrol_node(code=code, holder_card=card, software="0.1.0")
    alice, *others = coordinator.signers
    expected = {each.name: each.card.to_json() for each in others}
    assert shown(alice) == {**expected, "service": card}
    assert set(shown(stranger)) == {"service"}
    assert set(shown(service)) == {"Stranger", *(each.name for each in coordinator.signers)}
    assert asyncio.run(post_as_node(SimulatedSigner("Nobody"), PEERS, canonical_bytes({})))[0] == 401
    assert asyncio.run(post_as_node(alice, PEERS, canonical_bytes({"all": True})))[1]["field"] == "all"


def test_last_seen_time_is_recorded_but_not_rewritten_on_every_sync(
    coordinator: SimulatedCoordinator,
) -> None:
    alice = coordinator.signers[0]
    sync(alice)
    first = alice.row.last_seen_at
    assert first is not None
    sync(alice)
    assert alice.row.last_seen_at == first
    sync(alice, software="9.0.0")
    assert alice.row.software == "9.0.0"


async def _poll_while(signer: SimulatedSigner, act: Any, **changes: Any) -> tuple[dict[str, Any], float]:
    """Start a long poll, run `act` once it waits, and return the seconds from then to the response."""
    poll = asyncio.create_task(post_as_node(signer, SYNC, sync_body(wait_ms=20_000, **changes)))
    async with asyncio.timeout(5):
        while not pubsub._registry._subscriptions.get(signer.node_id):
            await asyncio.sleep(0.01)
    # The first read of the rows is over: from here only a ring answers early.
    await asyncio.sleep(0.3)
    assert not poll.done()
    began = time.monotonic()
    await asyncio.to_thread(closing_connection(act))
    status, answer = await poll
    assert status == 200
    return answer, time.monotonic() - began


@pytest.fixture
def no_recheck(monkeypatch: pytest.MonkeyPatch) -> None:
    """Switch off periodic rechecks, so that only notifications wake a poll."""
    monkeypatch.setattr(long_poll, "_RECHECK_S", 60)


@pytest.mark.usefixtures("no_recheck")
def test_poll_wakes_for_a_new_request(coordinator: SimulatedCoordinator) -> None:
    answer, seconds = asyncio.run(_poll_while(coordinator.signers[0], coordinator.request))
    assert answer["requests"]
    assert seconds < 2


@pytest.mark.usefixtures("no_recheck")
def test_poll_wakes_for_the_last_message_of_a_round(coordinator: SimulatedCoordinator) -> None:
    ceremony = coordinator.started()
    alice, bob, carol = coordinator.signers
    alice.begin(ceremony)
    bob.begin(ceremony)
    answer, seconds = asyncio.run(
        _poll_while(
            alice,
            lambda: carol.begin(ceremony),
            known=[ceremony.request.digest],
            sessions={ceremony.session_id: 0},
        )
    )
    assert answer["messages"]
    assert seconds < 2


def test_poll_finds_a_new_request_even_if_its_wakeup_is_lost(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(long_poll, "_RECHECK_S", 0.5)
    monkeypatch.setattr(pubsub, "_publish_now", lambda _: None)
    answer, seconds = asyncio.run(_poll_while(coordinator.signers[0], coordinator.request))
    assert answer["requests"]
    assert seconds < 3


@pytest.mark.story
def test_polls_that_wait_hold_no_threads(coordinator: SimulatedCoordinator) -> None:
    # Long enough for a busy machine to take in all of them.
    content = sync_body(wait_ms=10_000)

    async def poll(signer: SimulatedSigner) -> None:
        signed = sign_request(
            signer.sign,
            node_id=signer.node_id,
            method="POST",
            path=SYNC,
            time=time.time_ns() // 1_000_000,
            body=content,
        )
        headers = [(name.lower().encode(), value.encode()) for name, value in signed.items()]
        scope = {
            "type": "http",
            "method": "POST",
            "path": SYNC,
            "query_string": b"",
            "headers": [(b"host", b"localhost"), *headers],
        }
        requests: asyncio.Queue[Any] = asyncio.Queue()
        requests.put_nowait({"type": "http.request", "body": content})
        answers: list[Any] = []

        async def send(message: Any) -> None:
            answers.append(message)

        await application(scope, requests.get, send)
        assert answers[0]["status"] == 200

    async def waiting() -> list[str]:
        polls = [asyncio.create_task(poll(signer)) for signer in coordinator.signers for _ in range(3)]
        async with asyncio.timeout(9):
            while sum(map(len, long_poll._polls.values())) < len(polls):
                await asyncio.sleep(0.01)
        held = [each.name for each in threading.enumerate() if each.name.startswith("ThreadPoolExecutor")]
        await asyncio.gather(*polls)
        return held

    before = sum(each.name.startswith("ThreadPoolExecutor") for each in threading.enumerate())
    # One at most, which all calls share.
    assert len(asyncio.run(waiting())) <= before + 1


def test_oldest_polls_of_a_node_return_early_when_it_exceeds_its_poll_limit(
    coordinator: SimulatedCoordinator,
) -> None:
    """A node cannot hold more than a few polls, whatever it does; other nodes do not notice."""
    alice, bob, _ = coordinator.signers

    async def run() -> list[float]:
        began = time.monotonic()

        async def poll(signer: SimulatedSigner) -> float:
            status, answer = await post_as_node(signer, SYNC, sync_body(wait_ms=3000))
            assert (status, non_empty_fields(answer)) == (200, {})
            return time.monotonic() - began

        polls = [asyncio.create_task(poll(bob))]
        for _ in range(long_poll._MAX_POLLS + 2):
            polls.append(asyncio.create_task(poll(alice)))
            await asyncio.sleep(0.2)
        return await asyncio.gather(*polls)

    seconds = asyncio.run(run())
    assert sum(each < 2.9 for each in seconds[1:]) == 2
    assert seconds[0] >= 3
    assert alice.node_id not in long_poll._polls


def test_text_with_a_nul_character_is_refused(coordinator: SimulatedCoordinator) -> None:
    request = coordinator.request()
    alice = coordinator.signers[0]
    status, answer = asyncio.run(post_as_node(alice, SYNC, sync_body(software="0.1\x00")))
    assert (status, answer["field"]) == (400, "software")
    refusal = {"digest": request.digest, "code": "no", "message": "a\x00b"}
    answer = sync(alice, refusals=[refusal], decisions=[alice.decision(request, "reject", reason="a\x00b")])
    assert [error["code"] for error in answer["errors"]] == ["malformed", "malformed"]
    assert reload_request(request).state == "AwaitingApproval"


def test_a_sync_with_66_messages_is_processed_item_by_item(coordinator: SimulatedCoordinator) -> None:
    """33 ECDSA requests with three signers; nodes of 0.1.0 send all that they have."""
    errors = sync(coordinator.signers[0], messages=["AA=="] * 66)["errors"]
    assert [error["item"] for error in errors] == [f"messages[{position}]" for position in range(66)]


def test_node_gets_no_start_order_above_its_ceremony_limit(
    coordinator: SimulatedCoordinator, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sync_response, "MAX_CEREMONIES", 1)
    first = coordinator.started()
    vault = vaults.create_vault(
        actor=coordinator.actor, organisation=coordinator.organisation, name="Other", type="Org-Controlled"
    )
    second = coordinator.started(coordinator.new_group(vault=vault))
    alice = coordinator.signers[0]
    assert [start["session_id"] for start in sync(alice)["starts"]] == [first.session_id]
    first.request.refresh_from_db()
    assert non_empty_fields(sync(alice, sessions={first.session_id: 0})) == {}
    alice.abort(first, 0, code="operator", message="stopped")
    assert [start["session_id"] for start in sync(alice)["starts"]] == [second.session_id]


def test_a_change_of_shares_does_not_wait_behind_signatures(keyed: SimulatedCoordinator, monkeypatch) -> None:
    monkeypatch.setattr(sync_response, "MAX_CEREMONIES", 1)
    signs = keyed.approve(keyed.request(**sign_params())).ceremonies.get()
    refresh = keyed.started(type="Refresh")
    [start] = sync(keyed.participants(signs)[0])["starts"]
    assert start["session_id"] == refresh.session_id


def test_poll_without_updates_returns_empty_after_its_wait_time(coordinator: SimulatedCoordinator) -> None:
    began = time.monotonic()
    assert non_empty_fields(sync(coordinator.signers[0], wait_ms=300)) == {}
    assert 0.3 <= time.monotonic() - began < 5
