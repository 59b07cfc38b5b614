"""The hostile coordinator of the first state machine, with entries and with a choice of what it admits."""

from base64 import b64encode
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from tests.signers.fake_coordinator import Ceremony, Group, Request
from tests.signers.hostile.coordinator import Coordinator
from tests.signers.world import World

Entry = dict[str, Any]


class HistoryCoordinator(Coordinator):
    """`certificates` and `decrees` accompany each request. All else reaches a node only if it is offered."""

    def __init__(self, world: World, observer: Callable[[str], None]) -> None:
        super().__init__(world, lambda name, sent: observer(name))
        self.certificates: Sequence[bytes] = ()
        self.decrees: Sequence[Entry] = ()
        self._left_out = ""

    def _replace_news(self, node_id: str, news: dict[str, Any]) -> None:
        news["certificates"], statements = [], news["statements"]
        super()._replace_news(node_id, news)
        # Statements only let a node erase more, so the coordinator withholds none.
        news["statements"] = statements

    def _documents(self, request: Request, with_vetoes: bool = False) -> dict[str, Any]:
        documents = super()._documents(request, with_vetoes)
        return documents | {
            "decisions": [each for each in documents["decisions"] if each["node_id"] != self._left_out],
            "certificates": [b64encode(each).decode() for each in self.certificates],
            "decrees": list(self.decrees),
        }

    def present(self, name: str, request: Request) -> None:
        self.deliver(name, requests=[{"documents": self._documents(request)}])

    def start_without_own_approval(self, name: str, request: Request, ceremony: Ceremony) -> None:
        self._left_out = self.world.node_id(name)
        self.start(name, request, ceremony)
        self._left_out = ""

    def collect_decisions(self, request: Request) -> None:
        digest = request.intent.digest()
        request.decisions = {each.node_id: each for each in self.decisions if each.digest == digest}

    def offer(
        self,
        name: str,
        *,
        downloads: Sequence[tuple[str, Entry]] = (),
        decrees: Sequence[Entry] = (),
        certificates: Iterable[bytes] = (),
        rosters: Iterable[Group] = (),
    ) -> None:
        """Answer the node's policy statement. `downloads` has the completed requests to list, by digest."""
        self.mailbox.entries = dict(downloads)
        self._news = {
            "history": list(self.mailbox.entries_by_id()),
            "decrees": list(decrees),
            "certificates": [b64encode(each).decode() for each in certificates],
            "groups": [
                {
                    "manifest": each.manifest.encode().decode(),
                    "certificate_hash": each.certificate.hash().hex(),
                }
                for each in rosters
            ],
        }
        self.world.nodes[name].policy_sync._paused_until = 0
        self.world.announce(name)
        self._news = {}
        self.deliver(name)
