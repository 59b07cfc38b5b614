"""The event loops of real nodes on a simulated clock, with a count of their requests."""

from collections import defaultdict
from functools import partial
from math import ceil
from types import SimpleNamespace

from signers.workflow.sync import event_loop
from signers.workflow.sync.event_loop import NodeEventLoop
from tests.tss.push_network import parse_pushed_event
from tss import job_queue
from tss.ceremonies import driver
from tss.models import OPEN_STATES


class _WouldWait(Exception):
    """The event loop has nothing to do at the present time."""


class RunningNodes:
    """The running nodes of a `PushNetwork`. A pushed event arrives `round_trip_s` after its cause.

    `requests` has the last part of the path of every request, by the name of the node.
    """

    def __init__(self, network, monkeypatch, round_trip_s=0.4):
        self.network, self.coordinator, self.round_trip_s = network, network.coordinator, round_trip_s
        self.now = 0.0
        self.requests = defaultdict(list)
        self._arrived = defaultdict(list)
        self._loops = []
        monkeypatch.setattr(event_loop, "time", SimpleNamespace(monotonic=lambda: self.now))
        for name, node in self.coordinator.nodes.items():
            monkeypatch.setattr(node.transport, "_call", partial(self._count, name, node.transport._call))
            loop = NodeEventLoop(node)
            loop._stream = SimpleNamespace(take_events=partial(self._take_events, node.identity.node_id))
            self._loops.append(loop)
        self.tick()
        self.requests.clear()

    def _count(self, name, call, path, body):
        self.requests[name].append(path.rpartition("/")[2])
        return call(path, body)

    def _take_events(self, node_id, wait_s):
        if wait_s > 0 and not self._arrived[node_id]:
            raise _WouldWait
        return [parse_pushed_event(each) for each in self._arrived.pop(node_id, [])]

    def tick(self):
        """Let one round trip pass, in which the nodes and the worker do all that they can."""
        self.now += self.round_trip_s
        while self.network.waiting:
            node_id, events = self.network.waiting.popitem()
            self._arrived[node_id] += events
        for loop in self._loops:
            try:
                for _ in range(50):
                    loop.step()
            except _WouldWait:
                continue
            raise AssertionError("a node never waits")
        for job in job_queue.list_due_jobs():
            driver.run_due_step(*job)

    def wait(self, seconds):
        for _ in range(ceil(seconds / self.round_trip_s)):
            self.tick()

    def finish(self, request):
        """Run until the request has succeeded, and return the number of round trips that this took."""
        for ticks in range(1, 40):
            self.tick()
            request.refresh_from_db()
            if request.state not in OPEN_STATES:
                assert request.state == "Succeeded", (request.state_reason, self.coordinator.logs())
                return ticks
        raise AssertionError(f"the request is still {request.state}")
