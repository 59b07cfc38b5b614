"""Admission control for new requests, by the limits in `wire/node_api/open_request_limits.py`."""

import logging

from signers.checks.intent_checks import parse_intent
from signers.coordinator.responses import RequestDocuments
from signers.errors import RefusalError, refuse_on_error
from signers.store.store import NodeStore
from wire.node_api import open_request_limits as limits

log = logging.getLogger("quorate.node")


class RequestCapacity:
    """The judge of whether one node has room for another open request.

    A node that has reached its shared capacity is behind: requests may be waiting for it at the coordinator.
    It then takes new requests only from sync responses, which have each vault's oldest requests first. With
    pushed events, the nodes of a group could fill their few places with different requests, and none of these
    would get enough approvals.
    """

    def __init__(self, store: NodeStore) -> None:
        self._requests = store.requests
        self._is_behind = False
        # This is true if a sync request may now return a request that was held back.
        self.needs_sync = False

    def has_shared_room(self) -> bool:
        return self._requests.is_below_limits(limits.MAX_OPEN_REQUESTS, limits.MAX_OPEN_BYTES)

    def admit(self, documents: RequestDocuments, *, from_sync: bool) -> bool:
        """Return whether the node stores this new request now."""
        if (from_sync or not self._is_behind) and self.has_shared_room():
            return True
        was_behind, self._is_behind = self._is_behind, True
        fits = self._fits(documents)
        if not from_sync:
            # The first sync also tells the coordinator that the node is full.
            self.needs_sync |= fits or not was_behind
            return False
        if not fits:
            log.warning("event=too_many_requests digest=%s", documents.digest[:16])
        return fits

    def note_closed(self) -> None:
        """Record that a request was closed, whose place a waiting request may take."""
        self.needs_sync |= self._is_behind

    def after_sync(self, *, had_requests: bool) -> None:
        """Update the flags. Call this when the node has handled a sync response."""
        was_behind = self._is_behind
        self.needs_sync = was_behind and had_requests
        self._is_behind = self.needs_sync or not self.has_shared_room()
        if self._is_behind and not was_behind:
            self.needs_sync = True
            log.warning("event=too_many_requests detail=only the reserved places for open requests are left")

    def _fits(self, documents: RequestDocuments) -> bool:
        try:
            with refuse_on_error():
                intent = parse_intent(documents.intent)
        except RefusalError:
            return False
        return self._requests.open_load().has_room(intent.type, intent.vault_id)
