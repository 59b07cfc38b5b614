"""An in-memory receiver for a node's notifications."""

import pytest

from signers.workflow.notifications import notification_transport
from tests.signers.world import World


class NotificationInbox:
    """Receives what the node `name` sends to its holder."""

    def __init__(self, world: World, monkeypatch: pytest.MonkeyPatch, name: str = "a") -> None:
        self._world, self._name = world, name
        self._received: list[str] = []
        monkeypatch.setattr(notification_transport, "make_sender", lambda address: self._received.append)
        world.nodes[name].notifier.address = "https://127.0.0.1/topic"

    def news(self) -> list[str]:
        """Let the node synchronise, and return the notifications that it sent since the last call."""
        self._world.sync(self._name)
        self._world.sync(self._name)
        node = self._world.nodes[self._name]
        while node.notifier.send_next(node.policy()):
            pass
        found, self._received[:] = list(self._received), []
        return found
