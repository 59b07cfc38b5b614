"""The pairwise ECDSA secrets of a share set: stored before `prepared`, and finished when idle (R25)."""

import logging

from mpc.errors import MPCError
from mpc.pairs import Pairs, PendingPairs
from signers.errors import NodeError
from signers.store.engine.encryption import DataKey
from signers.store.store import NodeStore
from signers.store.tables.shares import ShareRecord, share_associated_data

log = logging.getLogger("quorate.node")

PENDING_PAIRS = "pending pairs"


class PairwiseSetup:
    """The loader of one node's pairwise ECDSA secrets, which finishes their computation when needed."""

    def __init__(self, store: NodeStore, node_id: str, data_key: DataKey) -> None:
        self._shares = store.shares
        self._node_id = node_id
        self._data_key = data_key
        # These are the session ids of the sets whose computation failed. A signature tries again, but an idle
        # node does not, or it would do nothing else.
        self._failed: set[str] = set()

    def open(self, record: ShareRecord) -> Pairs | None:
        """Decrypt the pairwise secrets of a share set, and finish them first if they are still pending.

        Return None if the set has none (R30). Raises NodeError as `DataKey.open` does, or EncodingError.
        """
        associated_data = share_associated_data(record, self._node_id, "pairs")
        if pending := self._shares.pending_pairs(record.session_id):
            encoded = self._data_key.open(
                share_associated_data(record, self._node_id, PENDING_PAIRS), pending
            )
            pairs = PendingPairs.parse(encoded).finish()
            self._shares.finish_pairs(record.session_id, self._data_key.seal(associated_data, pairs.encode()))
            return pairs
        sealed = self._shares.pairs(record.session_id)
        return Pairs.parse(self._data_key.open(associated_data, sealed)) if sealed else None

    def finish_one(self) -> bool:
        """Finish the pairwise secrets of one set, so that no signature has to. Return False if none is left
        to try.
        """
        for record in self._shares.with_pending_pairs():
            if record.session_id not in self._failed:
                try:
                    self.open(record)
                except (MPCError, NodeError) as error:
                    self._failed.add(record.session_id)
                    log.warning("event=not_paired session=%s code=%s", record.session_id[:16], error.code)
                return True
        return False
