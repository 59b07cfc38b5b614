"""The download of the completed requests of a vault that the coordinator lists and this node lacks.

Every holder thereby has the vault's whole history, and erases a share that was retired while it slept (R28).

Storing entries computes the vault's whole state, so verified entries are stored in batches of growing size.
Nothing reads an entry that waits for its batch, so the node acts as if the coordinator still withheld it.
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from signers.checks.history.proved_history import verify_for_vault
from signers.coordinator.responses import HistoryDocuments
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.errors import RefusalError, refuse_on_error
from signers.workflow.context import NodeContext, NodePart
from signers.workflow.sync.attachment_fetch import AttachmentFetcher
from wire.history.entry import CompletedRequest
from wire.intents.intent import Intent
from wire.node_api.node_api_limits import MAX_HISTORIC_REQUESTS

# Ceremonies wait meanwhile, so a long history is spread over several turns.
_CALLS_PER_TURN = 5
# This limits the memory and the transaction of a batch. It is about 2,000 entries of a group of three.
_MAX_BATCH_BYTES = 32 << 20


@dataclass
class _Download:
    """One vault's unfinished download. `stored` is the size of the node's history, which a batch doubles."""

    vault_id: str
    missing: deque[str] = field(default_factory=deque)
    asked: set[str] = field(default_factory=set)
    stored: int = 0
    batch: list[tuple[HistoryDocuments, CompletedRequest]] = field(default_factory=list)
    batch_bytes: int = 0


class HistorySync(NodePart):
    """The downloader of one unlocked node."""

    def __init__(self, node: NodeContext, attachment_fetcher: AttachmentFetcher) -> None:
        super().__init__(node)
        self._attachment_fetcher = attachment_fetcher
        self._downloads: dict[str, _Download] = {}
        self._last_logged: set[str] = set()

    def download(self, transport: CoordinatorTransport, vault_id: str, listed: Sequence[str]) -> bool:
        """Fetch, verify and store some of the `listed` requests, and return whether more are left.

        Raises TransportError.
        """
        download = self._downloads.setdefault(vault_id, _Download(vault_id))
        known = set(self._store.history.digests(vault_id)) if listed else set()
        download.stored, download.asked = len(known), download.asked & set(listed)
        known |= download.asked
        download.missing = deque(digest for digest in dict.fromkeys(listed) if digest not in known)
        if not (has_more := self.resume(transport, vault_id)):
            del self._downloads[vault_id]
        return has_more

    def resume(self, transport: CoordinatorTransport, vault_id: str) -> bool:
        """Continue an unfinished download with its last list, and return and raise as `download` does."""
        if (download := self._downloads.get(vault_id)) is None:
            return False
        try:
            for _ in range(_CALLS_PER_TURN):
                if download.missing and download.batch_bytes < _MAX_BATCH_BYTES:
                    self._fetch(transport, download)
        except TransportError:
            self._store_batch(transport, self._downloads.pop(vault_id))
            raise
        is_full = len(download.batch) >= download.stored or download.batch_bytes >= _MAX_BATCH_BYTES
        if is_full or not download.missing:
            self._store_batch(transport, download)
        return bool(download.missing)

    def _fetch(self, transport: CoordinatorTransport, download: _Download) -> None:
        wanted = [
            download.missing.popleft() for _ in range(min(MAX_HISTORIC_REQUESTS, len(download.missing)))
        ]
        fetched = {
            x.entry_id: x for x in transport.fetch_entries(download.vault_id, wanted) if x.entry_id in wanted
        }
        download.asked.update(fetched or wanted)
        download.missing.extendleft(digest for digest in wanted[::-1] if digest not in download.asked)
        for documents in fetched.values():
            try:
                self._handle(download, documents)
            except RefusalError as refusal:
                self._log_once(documents.digest, refusal)

    @refuse_on_error()
    def _handle(self, download: _Download, documents: HistoryDocuments) -> None:
        intent = Intent.parse(documents.intent.encode())
        if intent.vault_id == download.vault_id and intent.history is not None:
            anchor = self._store.anchors.require(download.vault_id, self._data_key).anchor
            download.batch.append((documents, verify_for_vault(documents, anchor)))
            download.batch_bytes += len(documents.encode())

    def _store_batch(self, transport: CoordinatorTransport, download: _Download) -> None:
        batch, download.batch, download.batch_bytes = download.batch, [], 0
        if batch:
            anchor = self._store.anchors.require(download.vault_id, self._data_key).anchor
            for digest, refusal in self._checks.history.add_verified(anchor, [x for _, x in batch]).items():
                self._log_once(digest, RefusalError("bad_decree", refusal.message))
            download.stored += len(batch)
            self._attachment_fetcher.fetch_for_changes(transport, [documents for documents, _ in batch])

    def _log_once(self, digest: str, refusal: RefusalError) -> None:
        if digest not in self._last_logged and len(self._last_logged) < 1000:
            self._last_logged.add(digest)
            self._store.log(refusal.code, f"past request {digest}: {refusal.message}")
