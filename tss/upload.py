"""A past request that a node has uploaded to a restored coordinator (`tss.restore`)."""

from dataclasses import dataclass

from vaults.actors import Actor
from vaults.models import Node
from wire.history.entry import CompletedRequest


@dataclass(frozen=True)
class Upload:
    """A verified request, with the node that uploaded it and the unverified texts of its attachments."""

    node: Node
    completed: CompletedRequest
    attachments: tuple[str, ...]

    @property
    def actor(self) -> Actor:
        return Actor.of_node(self.node)
