"""The upload of past requests to a coordinator that has lost them, because it was restored from an old dump.

The coordinator does not know what it lacks and asks nobody. So the node compares its history with the
coordinator's after each start and after each failed request, since the coordinator may have been restored
meanwhile. It also compares once a minute while it refuses a request as outdated, or while the coordinator
still lacks something. The coordinator verifies the uploaded requests itself.
"""

import logging
import time

from signers.coordinator.responses import DecreeDocuments
from signers.coordinator.transport import Transport, TransportError
from signers.errors import plain
from signers.store.store import Store
from signers.workflow.outbox import CARD_DELIVERED, MAX_CALL_BYTES
from wire.node_api_limits import MAX_PAST

log = logging.getLogger("quorate.node")

_PAUSE_S = 60.0
# The coordinator compares this many digests at once. An old dump lacks the newest requests, so the first page
# without a gap ends the search.
_PAGE = 100
# These refusals mean that this node knows a later state than the one on which the request is based.
_BEHIND = ("unknown_policy", "source_superseded", "target_superseded", "source_retired", "target_retired")


class HandingBack:
    """The uploader of one node's history, which also decides when to compare it with the coordinator's."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._may_be_another = True
        self._lacking = False
        self._looked_at = 0.0

    def site_was_away(self) -> None:
        """Note that a request has failed, so that the next `look` compares the histories at once."""
        self._may_be_another = True

    def look(self, transport: Transport) -> bool:
        """Call `compare` if that is due. Return whether the coordinator has accepted any past request.

        A failure is only logged, so that the rest of the node keeps working. The upload is retried later.
        """
        if not self._may_be_another:
            if time.monotonic() - self._looked_at < _PAUSE_S:
                return False
            if not self._lacking and not self._store.requests.any_refused(_BEHIND):
                return False
        self._may_be_another, self._looked_at = False, time.monotonic()
        try:
            return self.compare(transport)
        except TransportError as error:
            self._lacking = True
            log.warning("event=history_failed code=%s detail=%s", error.code, plain(error.message))
            return False

    def compare(self, transport: Transport) -> bool:
        """Upload the past requests that the coordinator lacks, and return whether it accepted any.

        Raises TransportError.
        """
        self._deliver_again()
        try:
            missing = self._wanted(transport)
        except TransportError as error:
            if error.status != 404:
                raise
            return False  # An older coordinator has no such route.
        missing_at_first = len(missing)
        while missing:
            still_missing = self._hand_in(transport, missing)
            if len(still_missing) == len(missing):
                break
            missing = still_missing
        self._lacking = bool(missing)
        if missing_at_first:
            log.warning(
                "event=site_went_back lacked=%d taken=%d", missing_at_first, missing_at_first - len(missing)
            )
        return len(missing) < missing_at_first

    def _deliver_again(self) -> None:
        """Queue again what the coordinator had confirmed, because it may have lost that too. Repeats are
        harmless.
        """
        with self._store.database.transaction():
            self._store.unsent.again()
            self._store.introductions.deliver_again(self._store.card().node_id)
            self._store.set_setting(CARD_DELIVERED, "")

    def _wanted(self, transport: Transport) -> list[str]:
        """Return the digests of the past requests that the coordinator lacks, oldest first."""
        digests, missing = self._store.history.digests(), list[str]()
        for start in range(0, len(digests), _PAGE):
            page_missing = transport.history(digests[start : start + _PAGE], [])
            missing += page_missing
            if not page_missing:
                break
        return missing[::-1]

    def _hand_in(self, transport: Transport, missing: list[str]) -> list[str]:
        """Upload past requests in batches, and return the digests that are still missing, in order."""
        still_missing, batch, room = list[str](), list[DecreeDocuments](), MAX_CALL_BYTES
        for documents in self._store.history.get(missing):
            size = _size(documents)
            if batch and (size > room or len(batch) == MAX_PAST):
                still_missing += _give(transport, batch)
                batch, room = [], MAX_CALL_BYTES
            batch.append(documents)
            room -= size
        return still_missing + _give(transport, batch) if batch else still_missing


def _give(transport: Transport, batch: list[DecreeDocuments]) -> list[str]:
    """Upload one batch, and return the digests in it that the coordinator still lacks."""
    lacking = set(transport.history([each.digest for each in batch], batch))
    return [each.digest for each in batch if each.digest in lacking]


def _size(documents: DecreeDocuments) -> int:
    texts = (documents.intent, documents.manifest, documents.source_manifest)
    return sum(map(len, texts)) + 2 * len(documents.certificate) + 4096 * (1 + len(documents.decisions))
