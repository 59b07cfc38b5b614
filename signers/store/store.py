"""The node's store, which gives access to all tables, with the settings, clock, identity and security log.

Public data can be read without the password, and secrets are encrypted
(`signers/store/engine/encryption.py`). Everything that must not be forgotten is written before anything is
sent (R23).
"""

import time
from dataclasses import dataclass
from functools import lru_cache
from pkgutil import resolve_name
from typing import TYPE_CHECKING

import product
from signers.errors import NodeError, format_utc, sanitize
from signers.store.engine import schema
from signers.store.engine.database import NodeDatabase
from signers.store.engine.encryption import KdfCost, Keyring
from signers.store.engine.rows import insert, select, upsert
from wire.codec.canonical_json import canonical_bytes, parse_json
from wire.holders.holder_card import HolderCard

if TYPE_CHECKING:
    from signers.store.tables.anchors import AnchorStore
    from signers.store.tables.approved_payments import ApprovedPayments
    from signers.store.tables.attachments import AttachmentStore
    from signers.store.tables.audit_watch import AuditStatements
    from signers.store.tables.bans import Bans
    from signers.store.tables.cards import SeenCards
    from signers.store.tables.declined_decisions import DeclinedDecisions
    from signers.store.tables.evidence import EvidenceStore
    from signers.store.tables.facts import Facts
    from signers.store.tables.freezes import Freezes
    from signers.store.tables.history import RequestHistory
    from signers.store.tables.introductions import IntroductionStore
    from signers.store.tables.notice_queue import NoticeQueue
    from signers.store.tables.notification_log import NotificationLog
    from signers.store.tables.passkey_votes import PasskeyVoteStore
    from signers.store.tables.pending_changes import PendingChanges
    from signers.store.tables.pins import PinStore
    from signers.store.tables.policy_status import PolicyStatuses
    from signers.store.tables.request_ids import RequestIdBindings
    from signers.store.tables.requests import RequestStore
    from signers.store.tables.sessions import SessionStore
    from signers.store.tables.set_statements import SetStatementStore
    from signers.store.tables.shares import ShareStore
    from signers.store.tables.signed_nonces import SignedNonces
    from signers.store.tables.signed_requests import SignedRequestStore
    from signers.store.tables.spending import SpendingLog
    from signers.store.tables.undelivered import UndeliveredItems
    from signers.store.tables.vault_kinds import VaultKinds
    from signers.store.tables.vault_names import VaultNames
    from signers.store.tables.waiting_keys import WaitingKeyStore
    from wire.votes.approval import NodeApproval
    from wire.votes.passkey_approval import PasskeyApproval

# This setting holds the latest time that this node has seen (R15).
HIGH_WATER = "time_high_water"
# A restored node approves nothing by itself until this time: `NEVER`, or "" once its holder has resumed the
# rules. Releases up to 0.7.0 stored the end of seven days.
RESTORED_UNTIL = "restored_until"
# A restored or copied node does not know all the requests that it signed before this time.
RECORDS_LOST_AT = "records_lost_at"
# This setting is set while deleted secrets may still be in the database's files.
_SCRUB = "scrub_pending"
# The node tolerates a clock that steps back by this much (leap second, NTP), and uses its high-water mark
# meanwhile.
_TOLERATED_STEP_MS = 60_000
_PERSIST_STEP_MS = 1_000
MAX_LOG_ROWS = 10_000


@dataclass(frozen=True)
class LogEntry:
    """An entry of the security log: a time in Unix milliseconds, a stable code, and a message without
    secrets.
    """

    time: int
    code: str
    message: str


class _LazyTable[T]:
    """A table whose module is imported at its first use. Most tables import the decoders, which is slow."""

    def __init__(self, path: str) -> None:
        self._path = f"signers.store.tables.{path}"

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, store: NodeStore, owner: type) -> T:
        # Threads that arrive together get the same table, and later reads find it in the store itself.
        table: T = vars(store).setdefault(self._name, resolve_name(self._path)(store.database))
        return table


class NodeStore:
    """All tables of one node. Creating a store migrates its database (`signers/store/engine/schema.py`)."""

    pins: _LazyTable[PinStore] = _LazyTable("pins:PinStore")
    anchors: _LazyTable[AnchorStore] = _LazyTable("anchors:AnchorStore")
    requests: _LazyTable[RequestStore] = _LazyTable("requests:RequestStore")
    passkeys: _LazyTable[PasskeyVoteStore] = _LazyTable("passkey_votes:PasskeyVoteStore")
    cards: _LazyTable[SeenCards] = _LazyTable("cards:SeenCards")
    sessions: _LazyTable[SessionStore] = _LazyTable("sessions:SessionStore")
    shares: _LazyTable[ShareStore] = _LazyTable("shares:ShareStore")
    bans: _LazyTable[Bans] = _LazyTable("bans:Bans")
    statements: _LazyTable[SetStatementStore] = _LazyTable("set_statements:SetStatementStore")
    evidence: _LazyTable[EvidenceStore] = _LazyTable("evidence:EvidenceStore")
    history: _LazyTable[RequestHistory] = _LazyTable("history:RequestHistory")
    private_keys: _LazyTable[WaitingKeyStore] = _LazyTable("waiting_keys:WaitingKeyStore")
    audit_statements: _LazyTable[AuditStatements] = _LazyTable("audit_watch:AuditStatements")
    notifications: _LazyTable[NotificationLog] = _LazyTable("notification_log:NotificationLog")
    signed_nonces: _LazyTable[SignedNonces] = _LazyTable("signed_nonces:SignedNonces")
    freezes: _LazyTable[Freezes] = _LazyTable("freezes:Freezes")
    payments: _LazyTable[SpendingLog] = _LazyTable("spending:SpendingLog")
    signed_requests: _LazyTable[SignedRequestStore] = _LazyTable("signed_requests:SignedRequestStore")
    introductions: _LazyTable[IntroductionStore] = _LazyTable("introductions:IntroductionStore")
    request_ids: _LazyTable[RequestIdBindings] = _LazyTable("request_ids:RequestIdBindings")
    pending_changes: _LazyTable[PendingChanges] = _LazyTable("pending_changes:PendingChanges")
    approved_payments: _LazyTable[ApprovedPayments] = _LazyTable("approved_payments:ApprovedPayments")
    policy_status: _LazyTable[PolicyStatuses] = _LazyTable("policy_status:PolicyStatuses")
    notices: _LazyTable[NoticeQueue] = _LazyTable("notice_queue:NoticeQueue")
    attachments: _LazyTable[AttachmentStore] = _LazyTable("attachments:AttachmentStore")
    facts: _LazyTable[Facts] = _LazyTable("facts:Facts")
    vault_kinds: _LazyTable[VaultKinds] = _LazyTable("vault_kinds:VaultKinds")
    vault_names: _LazyTable[VaultNames] = _LazyTable("vault_names:VaultNames")
    declined: _LazyTable[DeclinedDecisions] = _LazyTable("declined_decisions:DeclinedDecisions")
    unsent: _LazyTable[UndeliveredItems] = _LazyTable("undelivered:UndeliveredItems")

    def __init__(self, database: NodeDatabase) -> None:
        self.database = database
        schema.migrate(database)
        self._high_water = self._stored_high_water = int(self.setting(HIGH_WATER) or 0)

    def load_tables(self) -> None:
        """Import all tables now, so that a running node never mixes its code with that of an upgrade."""
        for name, value in vars(NodeStore).items():
            if isinstance(value, _LazyTable):
                getattr(self, name)

    def close(self) -> None:
        self.database.close()

    def vetoes(self, digest: str) -> tuple[NodeApproval | PasskeyApproval, ...]:
        """Return the stored rejections and withdrawals of a request, by nodes and by passkeys (R13)."""
        from wire.votes.approval import APPROVE

        by_node = (each for each in self.requests.decisions(digest) if each.decision != APPROVE)
        return (*by_node, *(each for each in self.passkeys.accepted(digest) if each.decision != APPROVE))

    # Settings

    def setting(self, name: str) -> str:
        """Return the value of a setting, or "" if it was never set."""
        rows = self.database.rows("SELECT value FROM settings WHERE name = ?", (name,))
        return str(rows[0][0]) if rows else ""

    def set_setting(self, name: str, value: str) -> None:
        upsert(self.database, "settings", "name", {"name": name, "value": value})

    # Deleted secrets

    def scrub_later(self) -> None:
        """Record, in the caller's transaction, that a secret was deleted, so that `scrub` overwrites its
        bytes.
        """
        self.set_setting(_SCRUB, "1")

    def scrub(self) -> None:
        """Overwrite the bytes of deleted secrets, if `scrub_later` has asked for that."""
        if self.setting(_SCRUB) and self.database.scrub():
            self.set_setting(_SCRUB, "")

    # Time

    def now(self) -> int:
        """Return the current time in Unix milliseconds, but never an earlier one than the node has seen
        (R15).

        Raises NodeError clock_behind if the system clock is far behind the latest time that the node has
        seen.
        """
        now, mark = clock(), self._load_high_water()
        if now < mark - _TOLERATED_STEP_MS:
            raise NodeError(
                "clock_behind",
                f"the system clock shows {format_utc(now)}, but this node has already seen"
                f" {format_utc(mark)}, so it approves and signs nothing. If the clock is wrong, correct it."
                f" If it was wrong earlier and is correct now, run `{product.command('signer')} clock reset`"
                " on this node",
            )
        now = max(now, mark)
        if now >= self._high_water + _PERSIST_STEP_MS:
            self._high_water = self._stored_high_water = now
            self.set_setting(HIGH_WATER, str(now))
        return now

    def latest_time(self) -> int:
        """Return `now`, or the high-water mark while the clock is behind, so that a holder can say no."""
        mark = self._load_high_water()
        return mark if clock() < mark else self.now()

    def _load_high_water(self) -> int:
        """Return the high-water mark: the latest time that any process of this node has seen."""
        stored = int(self.setting(HIGH_WATER) or 0)
        # Another process of this node may have moved the mark. Only the operator's reset moves it back.
        self._high_water = stored if stored < self._stored_high_water else max(self._high_water, stored)
        self._stored_high_water = stored
        return self._high_water

    def reset_clock(self) -> None:
        """Reset the high-water mark to the system clock, because the operator confirms that the clock is
        right (R15).
        """
        from wire.policy.vault_policy import MAX_GRACE_MS

        now, mark = clock(), self._load_high_water()
        with self.database.transaction():
            self.set_setting(HIGH_WATER, str(now))
            # A "not frozen" statement with a future time must not become valid a second time.
            self.database.execute("DELETE FROM settings WHERE name LIKE ?", ("not_frozen:%",))
            self.shares.cap_grace_period(now + MAX_GRACE_MS)
            self.log(
                "clock_reset",
                f"the operator reset the latest time that this node has seen, which was {format_utc(mark)}",
            )

    # Identity and keyring

    @property
    def initialised(self) -> bool:
        return bool(self.database.rows("SELECT id FROM identity"))

    @property
    def was_restored(self) -> bool:
        """Return whether the node was ever restored. Resuming its rules only empties the setting."""
        return bool(self.database.rows("SELECT 1 FROM settings WHERE name = ?", (RESTORED_UNTIL,)))

    def card(self) -> HolderCard:
        """Return the node's own holder card, which is public. Raises NodeError not_initialised."""
        return _parse_card(self._identity_row()[1])

    def replace_card(self, card: HolderCard, old_version: int) -> None:
        """Store a later version of the node's own card. The outbox then sends it to the coordinator.

        Raises NodeError card_changed if another process has changed the card first.
        """
        text, before = canonical_bytes(card.to_json()).decode(), self._identity_row()[1]
        if _parse_card(before).version != old_version or not (
            self.database.execute("UPDATE identity SET card = ? WHERE id = 1 AND card = ?", (text, before))
        ):
            raise NodeError(
                "card_changed",
                "another process changed the card at the same time: check the card and try again",
            )

    def sealed_identity(self) -> tuple[str, bytes]:
        """Return the node id and the encrypted identity keys."""
        node_id, _, sealed = self._identity_row()
        return node_id, sealed

    def create_identity(self, card: HolderCard, sealed: bytes, keyring: Keyring) -> None:
        """Store a new node's identity and keyring atomically. Raises NodeError already_initialised."""
        with self.database.transaction():
            if self.initialised:
                raise NodeError("already_initialised", "this folder already contains a node")
            self.save_keyring(keyring)
            text = canonical_bytes(card.to_json()).decode()
            row = {"id": 1, "node_id": card.node_id, "card": text, "sealed": sealed}
            insert(self.database, "identity", row)

    def keyring(self) -> Keyring:
        rows = self.database.rows(
            "SELECT kind, operations, memory, salt, verifier, nonce, sealed_key FROM keyring WHERE id = 1"
        )
        if not rows:
            raise NodeError("not_initialised", "this folder contains no node yet: run `init` first")
        kind, operations, memory, salt, verifier, nonce, sealed_key = rows[0]
        return Keyring(kind, KdfCost(operations, memory), salt, verifier, nonce, sealed_key)

    def save_keyring(self, keyring: Keyring) -> None:
        row = {
            "id": 1,
            "kind": keyring.kind,
            "operations": keyring.cost.operations,
            "memory": keyring.cost.memory,
            "salt": keyring.salt,
            "verifier": keyring.check,
            "nonce": keyring.nonce,
            "sealed_key": keyring.sealed_key,
        }
        upsert(self.database, "keyring", "id", row)

    def _identity_row(self) -> tuple[str, str, bytes]:
        rows = self.database.rows("SELECT node_id, card, sealed FROM identity WHERE id = 1")
        if not rows:
            raise NodeError("not_initialised", "this folder contains no node yet: run `init` first")
        return rows[0][0], rows[0][1], rows[0][2]

    # Security log

    def log(self, code: str, message: str) -> None:
        """Append an event to the security log.

        Only the newest `MAX_LOG_ROWS` entries are kept, so that a hostile coordinator cannot fill the disk.
        """
        entry = LogEntry(clock(), code, sanitize(message, 2000))
        insert(self.database, "log", vars(entry))
        self.database.execute("DELETE FROM log WHERE id <= (SELECT MAX(id) FROM log) - ?", (MAX_LOG_ROWS,))

    def log_entries(self) -> list[LogEntry]:
        return select(self.database, LogEntry, "log ORDER BY id")


def clock() -> int:
    """Return the system time in Unix milliseconds, for work that is allowed even while the clock is behind
    (R15).
    """
    return time.time_ns() // 1_000_000


@lru_cache(maxsize=8)
def _parse_card(text: str) -> HolderCard:
    """Parse a card. The result is cached, because parsing verifies a signature and every sync reads the
    node's card.
    """
    return HolderCard.from_json(parse_json(text.encode()))
