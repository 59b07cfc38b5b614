"""The node gives back what its site has lost: a database that was restored from an old dump.

The site asks nobody and does not know what it lacks. So the node compares after each start and each call that
failed, for then the site may be another; and once a minute while it refuses a request for being behind what
the node knows, or while something is still lacking there. What the site makes of it, it verifies itself.
"""

import logging
import time

from signers.coordinator.answers import DecreeDocuments
from signers.coordinator.transport import Transport, TransportError
from signers.errors import plain
from signers.store.store import Store
from signers.vault.outbox import CARD_DELIVERED, MAX_CALL_BYTES
from wire.limits import MAX_PAST

log = logging.getLogger("quorate.node")

_PAUSE_S = 60.0
# The site compares so many at once; a dump lacks the newest, so the first page without a gap ends the search.
_PAGE = 100
# Refusals that say: this node knows something later than the request was made from.
_BEHIND = ("unknown_policy", "source_superseded", "target_superseded", "source_retired", "target_retired")


class HandingBack:
    """What one node has to give back, and when it looks."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._may_be_another = True
        self._lacking = False
        self._looked_at = 0.0

    def site_was_away(self) -> None:
        """A call has failed: whoever answers next may have lost something."""
        self._may_be_another = True

    def look(self, transport: Transport) -> bool:
        """Compare and hand in, if it is time to; True when the site has taken something.

        A site that cannot do this is no reason not to call it: it is asked again later.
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
        """As `look`, now. Raises TransportError."""
        self._deliver_again()
        try:
            wanted = self._wanted(transport)
        except TransportError as error:
            if error.status != 404:
                raise
            return False  # an older site, which takes nothing back
        asked = len(wanted)
        while wanted:
            left = self._hand_in(transport, wanted)
            if len(left) == len(wanted):
                break
            wanted = left
        self._lacking = bool(wanted)
        if asked:
            log.warning("event=site_went_back lacked=%d taken=%d", asked, asked - len(wanted))
        return len(wanted) < asked

    def _deliver_again(self) -> None:
        """What the site had confirmed it may have lost too; the same once more changes nothing there."""
        with self._store.database.transaction():
            self._store.unsent.again()
            self._store.introductions.deliver_again(self._store.card().node_id)
            self._store.set_setting(CARD_DELIVERED, "")

    def _wanted(self, transport: Transport) -> list[str]:
        """What the site lacks, the oldest first."""
        digests, wanted = self._store.history.digests(), list[str]()
        for start in range(0, len(digests), _PAGE):
            found = transport.history(digests[start : start + _PAGE], [])
            wanted += found
            if not found:
                break
        return wanted[::-1]

    def _hand_in(self, transport: Transport, wanted: list[str]) -> list[str]:
        """What is lacking afterwards, in the same order."""
        left, batch, room = list[str](), list[DecreeDocuments](), MAX_CALL_BYTES
        for documents in self._store.history.get(wanted):
            size = _size(documents)
            if batch and (size > room or len(batch) == MAX_PAST):
                left += _give(transport, batch)
                batch, room = [], MAX_CALL_BYTES
            batch.append(documents)
            room -= size
        return left + _give(transport, batch) if batch else left


def _give(transport: Transport, batch: list[DecreeDocuments]) -> list[str]:
    lacking = set(transport.history([each.digest for each in batch], batch))
    return [each.digest for each in batch if each.digest in lacking]


def _size(documents: DecreeDocuments) -> int:
    texts = (documents.intent, documents.manifest, documents.source_manifest)
    return sum(map(len, texts)) + 2 * len(documents.certificate) + 4096 * (1 + len(documents.decisions))
