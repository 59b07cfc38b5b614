"""The running node's record of its epochs, and of those that the coordinator has not confirmed yet (R30)."""

from collections.abc import Collection, Iterable
from itertools import islice

from signers.store.tables.shares import ShareStore
from wire.node_api.node_api_limits import MAX_EPOCHS
from wire.node_api.state_changes import hash_epoch


class EpochTracker:
    """The epochs of one node's groups. It reads them all once, and afterwards only those that change.

    `confirmed` is the digest of the epochs that the coordinator has, or empty if that is unknown.
    """

    def __init__(self, shares: ShareStore) -> None:
        self._shares = shares
        self._revision: str | None = None
        self._epochs: dict[str, int] = {}
        self._digest = 0
        self._unconfirmed: set[str] = set()
        self.confirmed = b""

    @property
    def digest(self) -> bytes:
        """Return the digest of all epochs, as of the last call of `collect_changes`."""
        return self._digest.to_bytes(32)

    def collect_changes(self, wanted: Iterable[str]) -> dict[str, int]:
        """Return the epochs that have changed since `confirmed`, and as many of the `wanted` groups as fit.

        The epoch 0 means that the node has no share of the group.
        """
        self._read_changes()
        if len(self._unconfirmed) > MAX_EPOCHS:
            # The coordinator asks for all groups, page by page, unless it already has this digest.
            self._unconfirmed, self.confirmed = set(), b""
        group_ids = islice(dict.fromkeys((*self._unconfirmed, *wanted)), MAX_EPOCHS)
        return {group_id: self._epochs.get(group_id, 0) for group_id in group_ids}

    def confirm(self) -> None:
        """Record that the coordinator has received the last result of `collect_changes`."""
        self._unconfirmed, self.confirmed = set(), self.digest

    def repeat_all(self) -> None:
        """Send all epochs again if they fit into one request, so that the coordinator need not ask."""
        if len(self._epochs) <= MAX_EPOCHS:
            self._unconfirmed.update(self._epochs)

    def _read_changes(self) -> None:
        journal = self._shares.epoch_changes
        # The revision is read first, so that a concurrent change is read again and never missed.
        revision = journal.revision()
        if revision == self._revision:
            return
        changed: Collection[str] | None = journal.keys_since(self._revision or "")
        if changed is None:
            current = self._shares.epochs()
            changed = current.keys() | self._epochs.keys()
        else:
            current = {group_id: self._shares.epoch_of(group_id) for group_id in changed}
        for group_id in changed:
            self._set_epoch(group_id, current.get(group_id, 0))
        self._revision = revision

    def _set_epoch(self, group_id: str, epoch: int) -> None:
        previous = self._epochs.pop(group_id, 0)
        if epoch:
            self._epochs[group_id] = epoch
        if epoch != previous:
            self._digest ^= hash_epoch(group_id, previous) ^ hash_epoch(group_id, epoch)
            self._unconfirmed.add(group_id)
