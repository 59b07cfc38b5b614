"""Manual delivery of the events that the coordinator pushes to its nodes."""

from collections import defaultdict

from benchmarks.sign_throughput import hash_of
from signers.coordinator.responses import StreamEvent
from signers.workflow.node import SignerNode
from tests.tss.real_nodes import CoordinatorWithRealNodes
from wire.codec.canonical_json import parse_json
from wire.intents.sign_batch import BatchItem, SignBatch


class PushNetwork:
    """The pushed events in transit. `old` holds those that were delivered."""

    def __init__(self, coordinator: CoordinatorWithRealNodes) -> None:
        self.coordinator = coordinator
        self.waiting: defaultdict[str, list[str]] = defaultdict(list)
        self.old: list[tuple[SignerNode, str]] = []

    def take(self, events: dict[str, str]) -> None:
        for node_id in events.keys() & {node.identity.node_id for node in self.coordinator.nodes.values()}:
            self.waiting[node_id].append(events[node_id])

    def deliver(self) -> None:
        """Deliver the waiting events, and those that they cause, until none is left."""
        while any(self.waiting.values()):
            for node in self.coordinator.nodes.values():
                events = self.waiting.pop(node.identity.node_id, [])
                self.old += [(node, each) for each in events]
                node.handle_events([parse_pushed_event(each) for each in events])


def parse_pushed_event(event: str) -> StreamEvent:
    return (
        StreamEvent.from_json(parse_json(event.encode(), max_bytes=1 << 22))
        if event
        else StreamEvent(look=True)
    )


def text_batch(text: str, scheme: str = "ed25519") -> SignBatch:
    return SignBatch(scheme, hash_of(scheme), (BatchItem(text.encode(), (0, 1)),))
