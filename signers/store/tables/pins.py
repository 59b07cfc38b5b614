"""Pins: the peers whose fingerprints this node's operator has compared (R5). Only the operator creates a pin.

The node remembers a removed pin, because other holders could still introduce that node.
"""

from dataclasses import dataclass, replace
from typing import Annotated

from signers.errors import NodeError, RefusalError, sanitize
from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.database import NodeDatabase
from signers.store.engine.encryption import DataKey
from signers.store.engine.rows import Table, columns, insert, select, upsert
from signers.store.tables.unique_names import TakenNames
from wire.codec.record import Id, OptionalHash, Record, Time, text
from wire.holders.holder_card import NODE_KINDS, HolderCard

# This is the type of free text that an operator has written.
OperatorNote = Annotated[str, text(max_length=1 << 16, empty=True)]

# These are the labels for the kinds of node (R1).
RUN_BY = {"api": "run by its holder", "service": "run by the coordinator's operator"}


@dataclass(frozen=True)
class Pin(Record):
    """A peer whose fingerprint the operator has compared.

    The keys have 32 bytes each, or are empty if only the node id was pinned, which commits to both keys (R4).
    `kind` is "api" or "service", as the operator knows it (R1). `pinned_at` is in Unix milliseconds.
    """

    node_id: Id
    signing_key: OptionalHash
    encryption_key: OptionalHash
    kind: Annotated[str, text(choices=NODE_KINDS)]
    label: OperatorNote
    checked_how: OperatorNote
    pinned_by: OperatorNote
    pinned_at: Time

    def matches(self, card: HolderCard) -> bool:
        """Return whether the card has the pinned node id, keys and kind."""
        if self.signing_key and (card.signing_key, card.encryption_key) != (
            self.signing_key,
            self.encryption_key,
        ):
            return False
        # The node id does not commit to the kind, so the service could sign a card that presents its signer
        # as a holder's own node. R1 is therefore checked with the pinned kind.
        return card.node_id == self.node_id and card.kind == self.kind

    def mac(self, data_key: DataKey) -> bytes:
        """Return the MAC that authenticates this pin in the database."""
        # The MAC keeps an attacker who can only write to the database from forging a pin. A service signer's
        # database may be a shared server.
        texts = (self.node_id, self.kind, self.label, self.checked_how, self.pinned_by, str(self.pinned_at))
        fields = (self.signing_key, self.encryption_key, *(text.encode() for text in texts))
        return data_key.mac("quorate/pin/v1", *fields)


_COLUMNS = columns(Pin)
# An unpinned node is stored in the `revoked` table with this vault id, which means all vaults. Backups of
# every version include that table.
_UNPINNED = ""
# Pages and notifications call the holder's own node by these names.
_OWN_NAMES = ("this node", "your node", "you")
_MAX_TYPED_LABEL = 120


class PinStore(Table):
    """The `pins` table."""

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._changes = ChangeJournal(database, "pins")

    def add(self, pin: Pin, data_key: DataKey) -> None:
        """Store a pin. Pinning a node again replaces its label and notes, and undoes an earlier removal.

        A label that looks like that of another pin gets the date of this pin.
        """
        with self._database.transaction():
            pin = replace(pin, label=self.taken_labels(pin.node_id).take(pin.label, pin.pinned_at))
            upsert(self._database, "pins", "node_id", {**vars(pin), "mac": pin.mac(data_key)})
            self.forget_removal(pin.node_id)

    def forget_removal(self, node_id: str) -> None:
        with self._database.transaction():
            self._execute("DELETE FROM revoked WHERE vault_id = ? AND node_id = ?", _UNPINNED, node_id)
            self._changes.add(node_id)

    def rename(self, node_id: str, typed: str, data_key: DataKey) -> None:
        """Give a pin a label that no other pin has. Raises NodeError: not_pinned, bad_label."""
        label = sanitize(" ".join(typed.split()))
        with self._database.exclusive_transaction():
            if (pin := self.get(node_id, data_key)) is None:
                raise NodeError("not_pinned", f"{node_id} is not pinned on this node")
            if not 0 < len(label) <= _MAX_TYPED_LABEL or label in self.taken_labels(node_id):
                raise NodeError(
                    "bad_label", f"type a name of 1 to {_MAX_TYPED_LABEL} characters that no other node has"
                )
            self.add(replace(pin, label=label), data_key)

    def labels(self) -> dict[str, str]:
        """Return the label of each pin by its node id, for display."""
        return {pin.node_id: sanitize(pin.label) for pin in self.all()}

    def taken_labels(self, except_of: str = "") -> TakenNames:
        return TakenNames([*_OWN_NAMES, *(pin.label for pin in self.all() if pin.node_id != except_of)])

    def remove(self, node_id: str) -> None:
        """Remove a pin. Requests that would give the node a share are then refused, even if others introduce
        it.
        """
        with self._database.transaction():
            self._execute("DELETE FROM pins WHERE node_id = ?", node_id)
            insert(self._database, "revoked", {"vault_id": _UNPINNED, "node_id": node_id}, once=True)
            self._changes.add(node_id)

    def removed(self) -> frozenset[str]:
        """Return the ids of the nodes and of the listed approvers that the operator has unpinned."""
        return frozenset(self._column("SELECT node_id FROM revoked WHERE vault_id = ?", _UNPINNED))

    def replaced(self) -> frozenset[str]:
        """Return the ids of the nodes that were replaced in any vault."""
        return frozenset(self._column("SELECT node_id FROM revoked WHERE vault_id <> ?", _UNPINNED))

    def all(self) -> list[Pin]:
        """Return all pins without verifying their MACs. Use them for display only."""
        # Releases up to 0.4.0 could store a label twice.
        pins, taken = select(self._database, Pin, "pins ORDER BY pinned_at, node_id"), TakenNames(_OWN_NAMES)
        return [replace(pin, label=taken.take(pin.label, pin.pinned_at)) for pin in pins]

    def get(self, node_id: str, data_key: DataKey) -> Pin | None:
        """Return the pin of a node after verifying its MAC, or None. Raises RefusalError pin_tampered."""
        rows = self._rows(f"SELECT {_COLUMNS}, mac FROM pins WHERE node_id = ?", node_id)  # noqa: S608
        if not rows:
            return None
        *values, mac = rows[0]
        pin = Pin(*values)
        if pin.mac(data_key) != mac:
            raise RefusalError(
                "pin_tampered",
                f"the stored pin of node {node_id} was not written by this node: compare the fingerprint and"
                " pin that node again",
            )
        return pin

    def revision(self) -> str:
        """Return a value that changes whenever a pin is added or removed."""
        return self._changes.revision()
