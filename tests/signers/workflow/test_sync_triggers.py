"""Tests of what a node tells its event loop: when it needs a sync request, and which events it awaits."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from signers.coordinator.responses import (
    ClosedRequest,
    NodeSyncResponse,
    PresentedRequest,
    RequestDocuments,
    ShownCheckpoint,
)
from signers.store import store as store_module
from signers.store.engine.rows import insert
from signers.store.tables.undelivered import AUDIT_STATEMENT, MESSAGE, OutboxItem
from signers.workflow import node as node_module
from signers.workflow.history.policy_sync import PolicySync
from signers.workflow.sync.outbox import SyncOutbox
from signers.workflow.sync.update_handler import _needs_another_sync
from tests.signers.sign_requests import TEXT
from tests.signers.world import DAY, listening_node, now_ms
from wire.audit_checkpoint import MAX_LINKS
from wire.node_api.node_api_limits import MAX_PRESENTED_REQUESTS, MAX_PUSHED_ROUND_BYTES

DOCUMENTS = RequestDocuments("intent", "manifest", "", "policy", "")


def presenting(count=1, **proofs):
    return NodeSyncResponse(requests=(PresentedRequest(replace(DOCUMENTS, **proofs)),) * count)


def closing(state):
    return NodeSyncResponse(closed=(ClosedRequest("ab" * 32, state),))


def with_audit_rows(count):
    return NodeSyncResponse(audit=ShownCheckpoint(None, (bytes(32),) * count))


@pytest.mark.parametrize(
    ("incomplete", "complete"),
    [
        pytest.param(presenting(MAX_PRESENTED_REQUESTS), presenting(MAX_PRESENTED_REQUESTS - 1), id="page"),
        pytest.param(presenting(certificates=(b"proof",)), presenting(), id="certificates"),
        pytest.param(presenting(decrees=(DOCUMENTS.as_history(),)), presenting(), id="changes"),
        pytest.param(closing("AwaitingApproval"), closing("Succeeded"), id="presented again"),
        pytest.param(with_audit_rows(MAX_LINKS), with_audit_rows(1), id="audit rows"),
    ],
)
def test_only_an_incomplete_response_is_followed_by_another_sync(incomplete, complete):
    assert (_needs_another_sync(incomplete), _needs_another_sync(complete)) == (True, False)


def test_the_node_asks_for_the_rest_of_an_incomplete_response_at_once(world):
    node = listening_node(world, "a")
    for state, has_more in (("AwaitingApproval", True), ("Succeeded", False)):
        node.updates.handle_sync_response(closing(state), node.policy())
        node.handle_events([])
        assert node.has_more == has_more


def test_a_new_card_and_left_over_items_need_a_sync_but_an_audit_statement_can_wait(world):
    assert SyncOutbox(cards=(world.card("a"),)).needs_sync
    assert SyncOutbox(more=True).needs_sync
    assert not SyncOutbox({"words": [OutboxItem(AUDIT_STATEMENT, (), ())]}).needs_sync


@pytest.mark.parametrize(("session_ids", "is_large"), [("aa", True), ("ab", False)])
def test_the_size_of_a_round_is_counted_for_each_session(session_ids, is_large):
    messages = [OutboxItem(MESSAGE, (each,), (bytes(MAX_PUSHED_ROUND_BYTES),)) for each in session_ids]
    assert SyncOutbox({"messages": messages}).has_large_round == is_large


def test_one_sync_sends_a_large_round_at_once_and_waits_for_the_others(world, monkeypatch):
    node = listening_node(world, "a")
    monkeypatch.setattr(SyncOutbox, "has_large_round", True)
    node.handle_events([])
    assert (node.awaits_large_round, node.has_more) == (True, True)
    node.sync_once(0)
    assert not node.awaits_large_round


@pytest.mark.parametrize("reason", ["policy", "epochs", "refusal", "introduction", "audit statement"])
def test_work_that_needs_the_coordinator_asks_for_a_sync(world, monkeypatch, reason):
    node, request = world.nodes["a"], world.open_request()
    world.sync("a")
    assert not node.busy
    if reason == "policy":
        monkeypatch.setattr(PolicySync, "has_more", True)
    elif reason == "epochs":
        node.state_reporter.has_more = True
    elif reason == "refusal":
        node.store.requests.refuse(request.digest, "unpinned_node", "a holder is not pinned")
    elif reason == "introduction":
        row = {"digest": request.digest, "node_id": "new", "introducer": "a", "word": "", "delivered": 0}
        insert(node.store.database, "introductions", row)
    else:
        row = {"verdict": "seen", "sequence": 1, "word": "", "delivered": 0}
        insert(node.store.database, "audit_words", row)
    assert (node.wants_sync, node.busy) == (True, True)


def test_a_notification_keeps_the_node_busy_without_a_sync(world, monkeypatch):
    node = world.nodes["a"]
    monkeypatch.setattr(type(node.notifier), "is_sending", True)
    assert (node.wants_sync, node.busy) == (False, True)


def test_a_node_awaits_the_start_of_a_keygen_then_each_round_and_then_the_end(world):
    node, request = world.nodes["a"], world.open_request()
    world.sync("a")
    seen = [node.awaited]
    world.approve(request)
    for _ in range(10):
        for name in world.names:
            world.nodes[name].sync_once(0)
            if node.awaited != seen[-1]:
                seen.append(node.awaited)
    session_id = request.ceremony.session_id
    assert [(each.rounds, each.outcomes) for each in seen] == [
        (set(), {request.digest}),
        *(({(session_id, number)}, set()) for number in range(4)),
        (set(), {session_id}),
        (set(), set()),
    ]


def test_r15_a_deadline_is_enforced_without_a_sync(keyed, monkeypatch):
    node, request = listening_node(keyed, "a"), keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    node.sync_once(0)
    assert node.awaited.rounds == {(request.ceremony.session_id, 0)}
    monkeypatch.setattr(store_module, "clock", lambda: now_ms() + DAY)
    node.do_local_work()
    node.handle_events([])
    assert request.ceremony.reason == "deadline"


@pytest.mark.parametrize("may_block", [True, False])
def test_the_setup_report_waits_until_it_delays_no_ceremony(world, monkeypatch, may_block):
    node, reports = world.nodes["a"], []
    # The second step ends the endless loop.
    event_loop = SimpleNamespace(step=iter([True]).__next__, may_block=may_block)
    monkeypatch.setattr(node_module, "NodeEventLoop", lambda _: event_loop)
    monkeypatch.setattr(node.restore_uploader, "upload_if_due", lambda _: None)
    monkeypatch.setattr(node.setup_reporter, "send_if_due", reports.append)
    with pytest.raises(StopIteration):
        node.run(lambda _: None)
    assert bool(reports) == may_block


def test_a_node_that_has_received_nothing_has_nothing_more_to_fetch(world):
    node = listening_node(world, "a")
    assert not node.handle_events([])
    assert not node.has_more
