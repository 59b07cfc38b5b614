"""The download of the completed requests of a vault that the coordinator lists and this node lacks.

Every holder thereby has the vault's whole history, learns of each group while its dealers are still holders,
and erases a share that was retired while it slept (R28).
"""

from collections.abc import Sequence

from signers.coordinator.responses import HistoryDocuments
from signers.coordinator.transport import CoordinatorTransport
from signers.errors import RefusalError, refuse_on_error
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.sync.attachment_fetch import AttachmentFetcher
from wire.intents.intent import Intent
from wire.node_api.node_api_limits import MAX_HISTORIC_REQUESTS

# Ceremonies wait meanwhile, so a long history is spread over several turns.
_CALLS_PER_TURN = 5


class HistorySync(NodePart):
    """The downloader of one unlocked node."""

    def __init__(self, node: NodeContext, attachment_fetcher: AttachmentFetcher) -> None:
        super().__init__(node)
        self._attachment_fetcher = attachment_fetcher
        # These are the digests that each vault's unfinished download has already asked for.
        self._asked: dict[str, set[str]] = {}
        self._last_logged: set[str] = set()

    def download(self, transport: CoordinatorTransport, vault_id: str, listed: Sequence[str]) -> bool:
        """Fetch, verify and store some of the `listed` requests, and return whether more are left.

        Raises TransportError.
        """
        asked = self._asked.pop(vault_id, set()) & set(listed)
        known = set(self._store.history.digests(vault_id)) if listed else set()
        missing = [digest for digest in dict.fromkeys(listed) if digest not in known and digest not in asked]
        for _ in range(_CALLS_PER_TURN):
            if not missing:
                return False
            wanted = missing[:MAX_HISTORIC_REQUESTS]
            fetched = [each for each in transport.fetch_entries(vault_id, wanted) if each.entry_id in wanted]
            asked |= {each.entry_id for each in fetched} or set(wanted)
            missing = [digest for digest in missing if digest not in asked]
            for documents in fetched:
                self._handle(vault_id, documents)
            self._attachment_fetcher.fetch_for_changes(transport, fetched)
        self._asked[vault_id] = asked
        return True

    def _handle(self, vault_id: str, documents: HistoryDocuments) -> None:
        try:
            with refuse_on_error():
                intent = Intent.parse(documents.intent.encode())
                anchor = self._checks.load_anchor(intent) if intent.vault_id == vault_id else None
                if anchor is not None and intent.history is not None:
                    self._checks.history.add(anchor, [documents])
                elif anchor is not None:
                    self._checks.learn_unproved(anchor, documents)
        except RefusalError as refusal:
            if documents.digest not in self._last_logged and len(self._last_logged) < 1000:
                self._last_logged.add(documents.digest)
                self._store.log(refusal.code, f"past request {documents.digest}: {refusal.message}")
