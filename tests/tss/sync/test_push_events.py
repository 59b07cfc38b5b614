"""Pushed events are enough for nodes to sign, and nothing depends on their delivery."""

import pytest
from django.utils import timezone

from signers.store.tables.undelivered import REFUSAL
from signers.workflow.ceremonies import admission, signing_sessions
from tests.tss.push_network import PushNetwork, parse_pushed_event, text_batch
from tss.ceremonies import startup, supervisor
from tss.models import Ceremony, TssRequest
from tss.nodes import sync_response
from tss.nodes.sync_rows import SyncCursor
from vaults.actors import Actor
from vaults.models import Node


def states(*requests: TssRequest) -> list[str]:
    return list(
        TssRequest.objects.filter(pk__in=[each.pk for each in requests]).values_list("state", flat=True)
    )


def test_several_signatures_are_made_by_pushed_events_alone(push_network: PushNetwork) -> None:
    requests = [
        push_network.coordinator.ask("Sign", batch=text_batch(f"payment {number}")) for number in range(3)
    ]
    push_network.deliver()
    assert states(*requests) == ["Succeeded"] * 3
    assert "" not in [event for _, event in push_network.old]
    for node in push_network.coordinator.nodes.values():
        assert node.store.requests.open_digests() == []
        assert node.signing.rounds() == {}


@pytest.mark.core
def test_pushed_events_that_arrive_late_change_nothing(push_network: PushNetwork) -> None:
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    push_network.deliver()
    before = push_network.coordinator.logs()
    for node, event in (*push_network.old, *reversed(push_network.old)):
        node.handle_events([parse_pushed_event(event)])
    assert not push_network.waiting
    assert push_network.coordinator.logs() == before
    assert [node.store.unsent.of_kind(REFUSAL) for node in push_network.coordinator.nodes.values()] == [
        [],
        [],
        [],
    ]
    assert states(request) == ["Succeeded"]


def run_on_pushed_events(post):
    """Act as running nodes do, but without their periodic sync requests."""
    post.deliver()
    for _ in range(100):
        asking = [node for node in post.coordinator.nodes.values() if node.has_more]
        if not asking:
            return
        for node in asking:
            node.sync_once(0)
            node.handle_events([])
        post.deliver()
    pytest.fail("they never stop asking")


def test_more_signatures_than_a_node_has_room_for_wait_for_their_turn(push_network, monkeypatch):
    for module in (signing_sessions, sync_response):
        monkeypatch.setattr(module, "MAX_CEREMONIES", 4)
    monkeypatch.setattr(admission, "_MAX_STARTS_BY_EVENT", 2)
    requests = [
        push_network.coordinator.ask("Sign", batch=text_batch(f"payment {number}")) for number in range(13)
    ]
    run_on_pushed_events(push_network)
    assert states(*requests) == ["Succeeded"] * 13
    assert Ceremony.objects.filter(request__in=requests).count() == 13


def test_ceremonies_that_began_in_one_moment_have_one_order_for_all_nodes(push_network, monkeypatch):
    monkeypatch.setattr(sync_response, "MAX_CEREMONIES", 4)
    ids = [node.identity.node_id for node in push_network.coordinator.nodes.values()]
    alice, bob, _ = push_network.coordinator.nodes.values()
    requests = [
        push_network.coordinator.ask("Sign", batch=text_batch(f"payment {n}"), source_node_ids=ids[:2])
        for n in range(8)
    ]
    # The last first, so that the order of the rows is another.
    for node in (alice, bob):
        for event in reversed(push_network.waiting.pop(node.identity.node_id)):
            node.handle_events([parse_pushed_event(event)])
    Ceremony.objects.filter(request__in=requests).update(started_at=timezone.now())
    first = [each.ceremonies.get().session_id for each in sorted(requests, key=lambda each: each.pk)[:4]]
    for row in Node.objects.filter(pk__in=ids[:2]):
        told = sync_response.build_sync_response(row, SyncCursor(frozenset(), {}, {}))
        assert [each["session_id"] for each in told.starts] == first


def test_a_late_order_to_start_does_not_end_the_next_attempt(push_network):
    ids = [node.identity.node_id for node in push_network.coordinator.nodes.values()]
    alice, bob, _ = push_network.coordinator.nodes.values()
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"), source_node_ids=ids[:2])
    for node in (alice, bob):
        node.handle_events(
            [parse_pushed_event(each) for each in push_network.waiting.pop(node.identity.node_id)]
        )
    supervisor.fail_ceremony(
        request.ceremonies.get(), actor=Actor.system("driver"), reason="timed out", blamed=[]
    )
    startup.start_request(request.pk)
    alice.sync_once(0)
    assert alice.store.requests.get(request.digest).attempt == 2
    alice.handle_events(
        [parse_pushed_event(each) for each in push_network.waiting.pop(alice.identity.node_id)]
    )
    alice.sync_once(0)
    run_on_pushed_events(push_network)
    assert states(request) == ["Succeeded"]
    assert request.ceremonies.count() == 2


def test_lost_events_are_recovered_by_polling(push_network: PushNetwork) -> None:
    request = push_network.coordinator.ask("Sign", batch=text_batch("payment"))
    push_network.waiting.clear()
    assert states(push_network.coordinator.run(request)) == ["Succeeded"]


def test_nodes_with_an_unverified_policy_change_get_a_sync_prompt_instead_of_the_request(
    push_network: PushNetwork,
) -> None:
    """The policy change is a governance change that no node has verified yet."""
    coordinator = push_network.coordinator
    coordinator.succeed("PolicyChange", policy={"erase_grace": 1000})
    push_network.waiting.clear()
    coordinator.ask("Sign", batch=text_batch("payment"))
    assert set(map(tuple, push_network.waiting.values())) == {("",)}
