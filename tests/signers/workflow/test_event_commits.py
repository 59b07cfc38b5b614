"""Tests of commits in the node's event loop: events that arrive together are committed together, and nothing
is sent before its commit (R23).
"""

import sqlite3

import pytest

from signers.coordinator.responses import PresentedRequest, RoundMessages, StreamEvent
from signers.store.tables.evidence import SEEN
from signers.store.tables.requests import ASK, REFUSED, RequestRecord
from signers.store.tables.undelivered import DECISION
from signers.workflow.node import SignerNode
from signers.workflow.sync import outbox
from signers.workflow.sync.outbox import SyncOutbox
from tests.signers.fake_coordinator import SUCCEEDED, Request
from tests.signers.interruptions import connection_of
from tests.signers.sign_requests import TEXT, sync_until_ended
from tests.signers.world import World, listening_node
from wire.ceremonies.envelope import Envelope


def record_of(node: SignerNode, request: Request) -> RequestRecord:
    record = node.store.requests.get(request.digest)
    assert record is not None
    return record


def commits(node: SignerNode) -> list[str]:
    """Filled as the node goes on."""
    found: list[str] = []
    connection_of(node).set_trace_callback(
        lambda sql: found.append(sql) if sql.startswith("COMMIT") else None
    )
    return found


def starts(world: World, name: str, request: Request) -> StreamEvent:
    """The order to start, which the node has not heard yet."""
    node = world.nodes[name]
    answer = world.mailbox.sync(node.identity.node_id, SyncOutbox().body(node.store))
    assert [each.session_id for each in answer.starts] == [request.ceremony.session_id]
    return StreamEvent(starts=answer.starts)


def test_queued_events_share_one_commit_and_a_refused_request_does_not_undo_the_others(keyed: World) -> None:
    node = listening_node(keyed, "a")
    node.store.now()
    good, other = keyed.ask.sign(TEXT), keyed.ask.sign(TEXT)
    bad = keyed.ask.sign(TEXT, organisation_id="somebody-else")
    written = commits(node)
    shown = (
        StreamEvent(requests=(PresentedRequest(keyed.mailbox.shown(each)),)) for each in (good, bad, other)
    )
    assert node.handle_events(shown)
    assert len(written) == 1
    verdicts = [record_of(node, each).verdict for each in (good, bad, other)]
    assert verdicts == [ASK, REFUSED, ASK]
    assert node.has_more  # the refusal


def test_r23_a_session_sends_nothing_if_its_attempt_could_not_be_committed(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    node = listening_node(keyed, "a")
    start, connection = starts(keyed, "a", request), connection_of(node)

    def no_commit(action: int, what: str | None, *_: object) -> int:
        commits = action == sqlite3.SQLITE_TRANSACTION and what == "COMMIT"
        return sqlite3.SQLITE_DENY if commits else sqlite3.SQLITE_OK

    connection.set_authorizer(no_commit)
    with pytest.raises(sqlite3.DatabaseError):
        node.handle_events([start])
    connection.set_authorizer(None)
    assert node.signing.rounds() == {}
    assert node.signing.undelivered() == []
    assert record_of(node, request).attempt == 0
    # It can still take part in this attempt.
    assert node.handle_events([start])
    assert request.ceremony.slots
    sync_until_ended(keyed, request)
    assert request.state == SUCCEEDED


def test_messages_that_arrive_with_the_start_event_are_processed(keyed: World) -> None:
    request = keyed.ask.sign(TEXT)
    keyed.approve(request, "a", "b")
    keyed.sync("b")
    keyed.sync("b")
    node, ceremony = listening_node(keyed, "a"), request.ceremony
    said = ceremony.round_for(ceremony.index_of(node.identity.node_id), 0)
    assert said
    messages = StreamEvent(messages=(RoundMessages(ceremony.session_id, 0, tuple(said)),))
    node.handle_events([starts(keyed, "a", request), messages])
    assert ceremony.spoke(ceremony.index_of(node.identity.node_id), 1)


def test_a_decision_is_sent_once_and_resent_only_after_a_crash(keyed: World) -> None:
    node = listening_node(keyed, "a")
    request = keyed.ask.sign(TEXT)
    node.handle_events([StreamEvent(requests=(PresentedRequest(keyed.mailbox.shown(request)),))])
    node.approve(record_of(node, request))
    calls = keyed.mailbox.calls
    before = len(calls)
    node.handle_events([])
    node.handle_events([])
    assert len(calls) == before + 1
    again = keyed.restart("a").store.unsent
    assert [each.key[0] for each in again.of_kind(DECISION)] == [request.digest]
    keyed.sync("a")
    assert keyed.restart("a").store.unsent.of_kind(DECISION) == []


def test_a_sync_always_carries_one_message_and_adds_evidence_only_if_it_fits(
    keyed: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = listening_node(keyed, "a")
    requests = [keyed.ask.sign(TEXT) for _ in range(2)]
    for name in "ab":
        keyed.sync(name)
        for request in requests:
            keyed.nodes[name].approve(record_of(keyed.nodes[name], request))
        keyed.nodes[name].deliver()
    keyed.sync("a")
    said = node.signing.undelivered()
    assert len(said) == 2
    first = Envelope.parse(*said[0].body)
    node.store.evidence.add(said[0].key[0], SEEN, first, first)

    def carried(room: int) -> tuple[dict[str, int], bool]:
        monkeypatch.setattr(outbox, "MAX_CALL_BYTES", room)
        call = SyncOutbox.collect(node.store, node.signing)
        return {name: len(items) for name, items in call.lists.items()}, call.more

    size = len(first.encode())
    assert carried(1) == ({"messages": 1}, True)
    assert carried(4 * size - 1) == ({"messages": 2}, False)
    assert carried(4 * size) == ({"messages": 2, "evidence": 1}, False)


def test_r31_a_round_is_processed_outside_the_shared_transaction(world: World, monkeypatch) -> None:
    """A rollback of the shared transaction would otherwise undo a ban."""
    node, in_transaction = listening_node(world, "a"), []
    monkeypatch.setattr(
        node.signing, "receive", lambda _: in_transaction.append(connection_of(node).in_transaction)
    )
    request = StreamEvent(requests=(PresentedRequest(world.mailbox.shown(world.open_request())),))
    node.handle_events([request, StreamEvent(messages=(RoundMessages("ab" * 32, 0, ()),))])
    assert in_transaction == [False]
