"""The sender of sync requests, which reports what is new in epochs and backups.

The first request reports in full, and its response says from where the node reports changes.
"""

from signers.coordinator.responses import NodeSyncResponse
from signers.coordinator.transport import CoordinatorTransport, TransportError
from signers.store import backup_records
from signers.store.store import NodeStore
from signers.workflow.sync.epoch_tracker import EpochTracker
from signers.workflow.sync.outbox import SyncOutbox
from wire.codec.canonical_json import Json
from wire.node_api.state_changes import StateChanges

# These settings hold what the last response said, so that a CLI command need not start with a full report:
# whether the coordinator accepts changes, and how far it has the node's backups.
_ACCEPTS_CHANGES, _BACKUP_POSITION = "coordinator_accepts_changes", "coordinator_backup_position"


class StateReporter:
    """The sender of one node's sync requests.

    `has_more` is true if the last response has left something that the next request should report at once.
    """

    def __init__(self, store: NodeStore) -> None:
        self._store = store
        self._epochs = EpochTracker(store.shares)
        self._wanted: tuple[str, ...] = ()
        self.has_more = False

    def sync(self, transport: CoordinatorTransport, outbox: SyncOutbox, wait_ms: int) -> NodeSyncResponse:
        """Send a sync request of the running node. Raises TransportError."""
        self.has_more = False
        if self._store.setting(_ACCEPTS_CHANGES):
            epochs = self._epochs.collect_changes(self._wanted)
            digests = self._epochs.confirmed, self._epochs.digest
            try:
                response = self._send_changes(transport, outbox, wait_ms, epochs, digests)
            except TransportError:
                # The coordinator may come back from an older dump, and must then see its gaps at once.
                self._epochs.repeat_all()
                raise
            self._epochs.confirm()
            wanted = response.changes.epochs_wanted if response.changes else ()
            self.has_more |= bool(wanted) and wanted != self._wanted
            self._wanted = wanted
            return response
        return self._send_in_full(transport, outbox, wait_ms)

    def sync_for_command(self, transport: CoordinatorTransport, outbox: SyncOutbox) -> NodeSyncResponse:
        """Send a sync request of a CLI command or a page, which leaves the epochs to the running node.

        Raises TransportError.
        """
        if self._store.setting(_ACCEPTS_CHANGES):
            return self._send_changes(transport, outbox, 0, {}, (b"", b""))
        return self._send_in_full(transport, outbox, 0)

    def _send_changes(
        self,
        transport: CoordinatorTransport,
        outbox: SyncOutbox,
        wait_ms: int,
        epochs: dict[str, int],
        digests: tuple[bytes, bytes],
    ) -> NodeSyncResponse:
        """Send `epochs` and the next page of backups."""
        position = self._store.setting(_BACKUP_POSITION)
        page = backup_records.load_backup_page(self._store, position)
        changes = StateChanges(*digests, position, page.position)
        state: dict[str, Json] = {"epochs": {**epochs}, "backups": page.events, "changes": changes.to_json()}
        response = transport.sync(outbox.body(self._store, state), wait_ms if page.is_last else 0)
        self._store_receipt(response)
        stored = self._store.setting(_BACKUP_POSITION)
        self.has_more |= stored != position and (stored != page.position or not page.is_last)
        return response

    def _send_in_full(
        self, transport: CoordinatorTransport, outbox: SyncOutbox, wait_ms: int
    ) -> NodeSyncResponse:
        response = transport.sync(outbox.body(self._store), wait_ms)
        self._store_receipt(response)
        return response

    def _store_receipt(self, response: NodeSyncResponse) -> None:
        receipt = response.changes
        values = {
            _ACCEPTS_CHANGES: "1" if receipt else "",
            _BACKUP_POSITION: receipt.backups if receipt else "",
        }
        for name, value in values.items():
            if self._store.setting(name) != value:
                self._store.set_setting(name, value)
