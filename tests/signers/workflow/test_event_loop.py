"""Tests of how a running node receives events: from a stream if there is one, otherwise by long polling."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from types import SimpleNamespace

import pytest

from signers.coordinator.responses import StreamEvent
from signers.coordinator.transport import FREEZE_PATH, STREAM_PATH, HttpTransport, TransportError
from signers.store.identity import NodeIdentity
from signers.workflow.sync import event_loop
from signers.workflow.sync.event_loop import NodeEventLoop
from signers.workflow.sync.sync_schedule import AwaitedEvents
from tests.signers.http_server import ENDED, reply, server, stream_handler
from wire.node_api.node_api_limits import MAX_WAIT_MS


class RecordingNode:
    """A stand-in for a node that records what the event loop calls."""

    busy = has_more = wants_sync = awaits_large_round = False
    awaited = AwaitedEvents()

    def __init__(self, url: str) -> None:
        identity = NodeIdentity.generate()
        self.transport = HttpTransport(url, identity.node_id, identity.sign)
        self.did: list[int] = []
        self.heard: list[str] = []

    def do_local_work(self) -> None:
        pass

    def sync_once(self, wait_ms: int) -> bool:
        self.did.append(wait_ms)
        return False

    def handle_events(self, news: list[StreamEvent]) -> bool:
        self.heard += [each.closed[0].state for each in news if each.closed]
        return True


def closed_event(state: str) -> str:
    return json.dumps({"closed": [{"digest": "ab" * 32, "state": state}]})


def test_the_node_long_polls_if_the_coordinator_has_no_event_stream() -> None:
    with server(reply({"error_code": 2028, "error_message": "no such path"}, 404)) as (url, calls):
        ears = RecordingNode(url)
        steps = NodeEventLoop(ears)
        steps.step()
        steps.step()
    assert ears.did == [MAX_WAIT_MS] * 2
    assert [path for path, _, _ in calls] == [STREAM_PATH]


@pytest.mark.core
def test_an_empty_response_is_accepted_only_for_submitted_items() -> None:
    def nothing(request: BaseHTTPRequestHandler, body: bytes) -> None:
        request.send_response(204)
        request.end_headers()

    with server(nothing) as (url, _):
        ears = RecordingNode(url)
        assert not ears.transport.submit({}).errors
        with pytest.raises(TransportError):
            ears.transport.call(FREEZE_PATH, {}, 0)
        NodeEventLoop(ears).step()
    assert ears.did == [MAX_WAIT_MS]


def test_the_node_long_polls_if_a_proxy_buffers_the_event_stream(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_loop, "_FIRST_EVENT_TIMEOUT_S", 0.2)
    with server(stream_handler([], until=(over := threading.Event()))) as (url, _):
        ears = RecordingNode(url)
        NodeEventLoop(ears).step()
        over.set()
    assert ears.did == [MAX_WAIT_MS]


@pytest.mark.core
def test_the_node_syncs_when_the_stream_opens_and_then_handles_pushed_events() -> None:
    looked, over = threading.Event(), threading.Event()

    def said() -> Iterator[str]:
        yield '{"look":true}\n'
        assert looked.wait(20)
        # Lines are cut where the network likes it.
        yield closed_event("Rejected")[:5]
        yield closed_event("Rejected")[5:] + "\n{}\n" + closed_event("Expired") + "\n"

    with server(stream_handler(said(), until=over)) as (url, _):
        ears = RecordingNode(url)
        steps = NodeEventLoop(ears)
        assert steps.step()
        looked.set()
        while len(ears.heard) < 2:
            assert steps.step()
        over.set()
    # What comes after a while it asks for without waiting, too.
    assert set(ears.did) == {0}
    assert ears.heard == ["Rejected", "Expired"]


class SimulatedRun:
    """The event loop of a `RecordingNode` on a simulated clock, which records when the node does what.

    The stream delivers an event each half second. `on_event` is called before the node handles it.
    """

    def __init__(self, monkeypatch, event=None, on_event=lambda run: None):
        self.now, self.syncs, self.local_work, self.free_moments = 0.0, [], [], []
        self.sync_progresses = False
        monkeypatch.setattr(event_loop, "time", SimpleNamespace(monotonic=lambda: self.now))
        self.node = RecordingNode("http://localhost")
        self.node.sync_once = lambda wait_ms: self.syncs.append(self.now) or self.sync_progresses
        self.node.do_local_work = lambda: self.local_work.append(self.now)

        def take_events(wait_s):
            if wait_s > 0:
                self.now += 0.5
                on_event(self)
            return [event or StreamEvent()]

        self.loop = NodeEventLoop(self.node)
        self.loop._stream = SimpleNamespace(take_events=take_events)

    def until(self, end):
        while self.now < end:
            self.loop.step()
            if self.loop.may_block:
                self.free_moments.append(self.now)
        return self


def new_ceremony(run):
    run.node.awaited = AwaitedEvents({(f"session {run.now}", 1)})


def test_an_idle_node_syncs_only_for_its_heartbeat(monkeypatch):
    assert SimulatedRun(monkeypatch).until(61).syncs == [0, 25, 50]


def test_constant_load_delays_the_heartbeat_but_not_the_local_work(monkeypatch):
    run = SimulatedRun(monkeypatch, on_event=new_ceremony)
    # Each sync overtakes an event, which must not lead to another sync.
    run.node.awaited, run.sync_progresses = AwaitedEvents({("first", 1)}), True
    run.until(61)
    assert run.syncs == run.free_moments == [0, 30, 60]
    assert sorted(run.syncs + run.local_work) == list(range(0, 61, 2))


@pytest.mark.core
@pytest.mark.parametrize(("on_event", "syncs"), [(lambda run: None, [0, 2, 4, 6, 8]), (new_ceremony, [0, 7])])
def test_a_sync_that_no_ceremony_needs_waits_for_a_quiet_moment_but_not_for_long(
    monkeypatch, on_event, syncs
):
    run = SimulatedRun(monkeypatch, on_event=on_event)
    run.node.wants_sync = run.node.busy = True
    assert run.until(9).syncs == syncs


@pytest.mark.core
def test_a_sync_that_brought_progress_is_followed_by_another_when_the_ceremony_is_over(monkeypatch):
    def end_ceremony(run):
        run.sync_progresses = False
        if run.now == 1.5:
            run.node.awaited = AwaitedEvents()

    run = SimulatedRun(monkeypatch, on_event=end_ceremony)
    run.node.awaited, run.sync_progresses = AwaitedEvents({("session", 1)}), True
    assert run.until(20).syncs == [0, 1.5]


def test_a_routine_sync_that_overtakes_an_event_is_not_followed_by_another(monkeypatch):
    run = SimulatedRun(monkeypatch, StreamEvent.from_json(json.loads(closed_event("Succeeded"))))
    run.sync_progresses = True
    assert run.until(30).syncs == [0, 0, 25]


def test_a_node_asks_for_an_overdue_round_again_and_again_but_for_an_outcome_only_once(monkeypatch):
    for awaited, syncs in (
        (AwaitedEvents(rounds={("session", 1)}), [0, 2, 4, 6, 8, 10]),
        (AwaitedEvents(outcomes={"digest"}), [0, 5]),
    ):
        run = SimulatedRun(monkeypatch)
        run.node.awaited = awaited
        assert run.until(11).syncs == syncs


@pytest.mark.core
def test_a_node_that_is_told_to_sync_does_so_even_in_a_ceremony(monkeypatch):
    assert SimulatedRun(monkeypatch, StreamEvent(look=True), new_ceremony).until(1.5).syncs == [0, 0.5, 1]


def test_a_node_with_items_that_need_a_sync_sends_them_even_in_a_ceremony(monkeypatch):
    run = SimulatedRun(monkeypatch, on_event=new_ceremony)
    run.node.has_more = True
    assert run.until(1.5).syncs == [0, 0.5, 1]


def test_a_heartbeat_event_does_not_cancel_the_sync_that_follows_progress(monkeypatch):
    run = SimulatedRun(monkeypatch).until(1)
    run.node.sync_once = lambda wait_ms: run.syncs.append(run.now) or len(run.syncs) == 2
    assert run.until(30).syncs == [0, 25, 25]


def test_a_round_that_arrives_while_the_node_computes_is_not_overdue(monkeypatch):
    def compute(events):
        if run.now == 0.5:
            run.now += 3
        else:
            run.node.awaited = AwaitedEvents()
        return True

    run = SimulatedRun(monkeypatch)
    run.node.awaited, run.node.handle_events = AwaitedEvents({("session", 1)}), compute
    assert run.until(10).syncs == [0]


def test_the_results_of_a_sync_are_submitted_before_the_node_waits_for_events(monkeypatch):
    run, submitted = SimulatedRun(monkeypatch), []
    run.sync_progresses, run.node.handle_events = True, submitted.append
    run.loop.step()
    assert submitted == [[]]


def test_a_busy_node_does_its_local_work_although_no_event_arrives(monkeypatch):
    def stay_silent(wait_s):
        run.now += wait_s
        return []

    run = SimulatedRun(monkeypatch)
    run.node.busy, run.node.handle_events = True, lambda events: False
    run.loop._stream.take_events = stay_silent
    assert run.until(6).local_work == [2, 4, 6]


def test_local_work_follows_a_sync_that_brought_progress(monkeypatch):
    run = SimulatedRun(monkeypatch, on_event=new_ceremony)
    new_ceremony(run)
    run.sync_progresses, run.node.handle_events = True, lambda events: False
    assert run.until(10).local_work == [2]


def test_blocking_work_is_allowed_only_while_the_node_is_idle_or_has_no_stream(monkeypatch):
    run = SimulatedRun(monkeypatch).until(1)
    assert run.loop.may_block
    new_ceremony(run)
    assert not run.until(2.5).loop.may_block
    run.loop._stream = None
    assert run.loop.may_block


def test_a_node_syncs_after_each_new_stream_because_it_may_have_missed_events(monkeypatch):
    run = SimulatedRun(monkeypatch).until(1)
    stream, run.loop._stream = run.loop._stream, None
    monkeypatch.setattr(event_loop, "StreamReader", lambda lines: stream)
    monkeypatch.setattr(HttpTransport, "listen", lambda transport: iter(()))
    assert run.until(5).syncs == [0, 1.5]


@pytest.mark.core
def test_the_next_stream_uses_the_connection_of_the_last():
    ports = []

    def handle(request, body):
        ports.append(request.client_address[1])
        stream_handler(['{"look":true}\n'], until=ENDED)(request, body)

    with server(handle) as (url, _):
        loop = NodeEventLoop(RecordingNode(url))
        while len(ports) < 2:
            loop.step()
    assert ports[0] == ports[1]


def test_a_stream_that_ends_at_once_is_not_opened_without_a_pause() -> None:
    with server(stream_handler(['{"look":true}\n'], until=ENDED)) as (url, _):
        steps = NodeEventLoop(RecordingNode(url))
        outcomes = [steps.step() for _ in range(4)]
    assert False in outcomes


@pytest.mark.core
@pytest.mark.parametrize("line", ["{", '{"closed": 1}', "[]"])
def test_a_malformed_event_ends_the_stream_with_an_error(line: str) -> None:
    with server(stream_handler(['{"look":true}\n', f"{line}\n"], until=ENDED)) as (url, _):
        steps = NodeEventLoop(RecordingNode(url))
        with pytest.raises(TransportError) as caught:
            all(steps.step() for _ in range(3))
    assert caught.value.code == "bad_answer"


@pytest.mark.parametrize(("status", "pause_s"), [(502, 2), (503, 2), (429, 2), (404, 60)])
def test_the_stream_is_tried_again_soon_after_an_error(monkeypatch, status, pause_s):
    now = [0.0]
    monkeypatch.setattr(event_loop, "time", SimpleNamespace(monotonic=lambda: now[0]))
    handlers = [stream_handler(['{"look":true}\n'], until=ENDED), reply(b"<html>", status)]
    with server(lambda request, body: handlers.pop()(request, body)) as (url, _):
        node = RecordingNode(url)
        loop = NodeEventLoop(node)
        for now[0] in (0, pause_s - 1, pause_s):
            loop.step()
    # A node with a stream syncs without waiting.
    assert node.did == [MAX_WAIT_MS, MAX_WAIT_MS, 0]


@pytest.mark.core
def test_a_silent_stream_is_tried_less_and_less_often_unless_the_coordinator_is_down(monkeypatch):
    now, attempts = [0], []
    monkeypatch.setattr(event_loop, "time", SimpleNamespace(monotonic=lambda: now[0]))
    silent = SimpleNamespace(take_events=lambda wait_s: attempts.append(now[0]) or [])
    monkeypatch.setattr(event_loop, "StreamReader", lambda lines: silent)
    node = RecordingNode("http://localhost")
    loop = NodeEventLoop(node)
    for now[0] in range(1100):
        loop.step()
    assert attempts == [0, 15, 45, 105, 225, 465, 765, 1065]

    def unreachable(wait_ms):
        raise TransportError("unreachable", "the response timed out")

    node.sync_once = unreachable
    for now[0] in (1100, 1102):
        with pytest.raises(TransportError):
            loop.step()
    assert attempts[-1] == 1102
