"""A set's pairs for ECDSA: stored unfinished before `prepared`, and finished when nobody waits (R25)."""

import logging

from mpc.errors import MPCError
from mpc.pairs import Pairs, PendingPairs
from signers.errors import NodeError
from signers.store.sealing import DataKey
from signers.store.shares import ShareRecord, share_place
from signers.store.store import Store

log = logging.getLogger("quorate.node")

PENDING_PAIRS = "pending pairs"


class Pairing:
    """The pairs of one node."""

    def __init__(self, store: Store, node_id: str, data_key: DataKey) -> None:
        self._shares = store.shares
        self._node_id = node_id
        self._data_key = data_key
        # By the session that made them. A signature tries again; a node that is idle would do nothing else.
        self._failed: set[str] = set()

    def open(self, record: ShareRecord) -> Pairs | None:
        """The set's pairs, finished now if they were not; None where it has none (R30).

        Raises NodeError (see DataKey.open), EncodingError.
        """
        place = share_place(record, self._node_id, "pairs")
        if pending := self._shares.pending_pairs(record.session_id):
            encoded = self._data_key.open(share_place(record, self._node_id, PENDING_PAIRS), pending)
            pairs = PendingPairs.parse(encoded).finish()
            self._shares.finish_pairs(record.session_id, self._data_key.seal(place, pairs.encode()))
            return pairs
        sealed = self._shares.pairs(record.session_id)
        return Pairs.parse(self._data_key.open(place, sealed)) if sealed else None

    def finish_one(self) -> bool:
        """Finish those of one set, so that no signature has to; False when there is none left to try."""
        for record in self._shares.with_pending_pairs():
            if record.session_id not in self._failed:
                try:
                    self.open(record)
                except (MPCError, NodeError) as error:
                    self._failed.add(record.session_id)
                    log.warning("event=not_paired session=%s code=%s", record.session_id[:16], error.code)
                return True
        return False
