"""Pushed events are enough for nodes to sign, and nothing depends on their delivery."""

import pytest
from django.utils import timezone

from signers.store.undelivered import REFUSAL
from signers.workflow import admission, signing_sessions
from tests.tss.push_network import Post, batch, news
from tss.ceremonies import startup, supervisor
from tss.models import Ceremony, TssRequest
from tss.nodes import sync_response
from vaults.actors import Actor
from vaults.models import Node

pytestmark = pytest.mark.slow


def states(*requests: TssRequest) -> list[str]:
    return list(
        TssRequest.objects.filter(pk__in=[each.pk for each in requests]).values_list("state", flat=True)
    )


def test_several_signatures_are_made_by_letters_alone(post: Post) -> None:
    requests = [post.site.ask("Sign", batch=batch(f"payment {number}")) for number in range(3)]
    post.deliver()
    assert states(*requests) == ["Succeeded"] * 3
    assert "" not in [letter for _, letter in post.old]
    for node in post.site.nodes.values():
        assert node.store.requests.open_digests() == []
        assert node.signing.rounds() == {}


def test_letters_that_come_late_change_nothing(post: Post) -> None:
    request = post.site.ask("Sign", batch=batch("payment"))
    post.deliver()
    before = post.site.logs()
    for node, letter in (*post.old, *reversed(post.old)):
        node.hear([news(letter)])
    assert not post.waiting
    assert post.site.logs() == before
    assert [node.store.unsent.of(REFUSAL) for node in post.site.nodes.values()] == [[], [], []]
    assert states(request) == ["Succeeded"]


def go_on(post):
    """Act as running nodes do, but without their periodic sync requests."""
    post.deliver()
    for _ in range(100):
        asking = [node for node in post.site.nodes.values() if node.has_more]
        if not asking:
            return
        for node in asking:
            node.sync_once(0)
            node.hear([])
        post.deliver()
    pytest.fail("they never stop asking")


def test_more_signatures_than_a_node_has_room_for_wait_for_their_turn(post, monkeypatch):
    for module in (signing_sessions, sync_response):
        monkeypatch.setattr(module, "MAX_CEREMONIES", 4)
    monkeypatch.setattr(admission, "_BY_LINES", 2)
    requests = [post.site.ask("Sign", batch=batch(f"payment {number}")) for number in range(13)]
    go_on(post)
    assert states(*requests) == ["Succeeded"] * 13
    assert Ceremony.objects.filter(request__in=requests).count() == 13


def test_ceremonies_that_began_in_one_moment_have_one_order_for_all_nodes(post, monkeypatch):
    monkeypatch.setattr(sync_response, "MAX_CEREMONIES", 4)
    ids = [node.identity.node_id for node in post.site.nodes.values()]
    alice, bob, _ = post.site.nodes.values()
    requests = [post.site.ask("Sign", batch=batch(f"payment {n}"), source_node_ids=ids[:2]) for n in range(8)]
    # The last first, so that the order of the rows is another.
    for node in (alice, bob):
        for letter in reversed(post.waiting.pop(node.identity.node_id)):
            node.hear([news(letter)])
    Ceremony.objects.filter(request__in=requests).update(started_at=timezone.now())
    first = [each.ceremonies.get().session_id for each in sorted(requests, key=lambda each: each.pk)[:4]]
    for row in Node.objects.filter(pk__in=ids[:2]):
        told = sync_response.read(row, sync_response.Ask(frozenset(), {}, {}))
        assert [each["session_id"] for each in told.starts] == first


def test_a_late_order_to_start_does_not_end_the_next_attempt(post):
    ids = [node.identity.node_id for node in post.site.nodes.values()]
    alice, bob, _ = post.site.nodes.values()
    request = post.site.ask("Sign", batch=batch("payment"), source_node_ids=ids[:2])
    for node in (alice, bob):
        node.hear([news(each) for each in post.waiting.pop(node.identity.node_id)])
    supervisor.fail(request.ceremonies.get(), actor=Actor.system("driver"), reason="timed out", blamed=[])
    startup.start(request.pk)
    alice.sync_once(0)
    assert alice.store.requests.get(request.digest).attempt == 2
    alice.hear([news(each) for each in post.waiting.pop(alice.identity.node_id)])
    alice.sync_once(0)
    go_on(post)
    assert states(request) == ["Succeeded"]
    assert request.ceremonies.count() == 2


def test_lost_letters_are_found_by_calls(post: Post) -> None:
    request = post.site.ask("Sign", batch=batch("payment"))
    post.waiting.clear()
    assert states(post.site.run(request)) == ["Succeeded"]


def test_who_has_something_to_prove_first_is_told_to_look(post: Post) -> None:
    """A change of the policy is a decree that nobody has seen yet."""
    site = post.site
    site.succeed("PolicyChange", policy={"erase_grace": 1000})
    post.waiting.clear()
    site.ask("Sign", batch=batch("payment"))
    assert set(map(tuple, post.waiting.values())) == {("",)}
