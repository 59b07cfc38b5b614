"""The node's encrypted key shares, their erasure, and the quarantine of outdated shares (R25, R26, R30)."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from mpc.session import SessionContext
from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.database import NodeDatabase
from signers.store.engine.encryption import AssociatedData
from signers.store.engine.rows import Table, insert, select, upsert
from signers.store.tables import NEVER
from signers.store.tables.share_set_rules import ABANDONED, ACTIVATED, ERASED, FINAL, PREPARED, HeldShareSet

__all__ = ["ABANDONED", "ACTIVATED", "ERASED", "FINAL", "PREPARED", "Quarantine", "ShareRecord", "ShareStore"]


@dataclass(frozen=True)
class ShareRecord(HeldShareSet):
    """This node's stored share of one share set.

    `sealed` is the encrypted share, and is empty once erased. `certificate` is encoded, and is empty until
    the set is final. `erase_at` is when a retired set's grace period ends, in Unix milliseconds, or 0 if the
    set is not retired.
    """

    vault_id: str
    domain: str
    role: str
    sealed: bytes = field(repr=False)
    certificate: bytes = field(default=b"", repr=False)
    erase_at: int = 0

    @classmethod
    def for_ceremony(cls, context: SessionContext, vault_id: str, group_id: str, state: str) -> ShareRecord:
        """Return the record for the set that a ceremony creates, still without share and certificate."""
        return cls(
            group_id=group_id,
            epoch=context.epoch,
            digest=context.digest.hex(),
            attempt=context.attempt,
            session_id=context.session_id().hex(),
            base=context.previous_certificate_hash,
            state=state,
            number=0,
            vault_id=vault_id,
            domain=context.domain,
            role=context.role,
            sealed=b"",
        )


@dataclass(frozen=True)
class Quarantine:
    """The reason why this node may not deal or approve by rule in a vault: it lacks a set that its peers hold
    (R30).

    `role` and `epoch` describe the missing set, or this node's newest set if a peer merely claims a later
    one. `code` is stable, `message` tells the operator what to do, and `since` is in Unix milliseconds.
    """

    vault_id: str
    role: str
    epoch: int
    code: str
    message: str
    since: int


class ShareStore(Table):
    """The tables of share sets, pairwise ECDSA secrets and quarantines.

    A set's row outlives its share, because its epoch must never be used again (R26). A group id alone
    selects the sets of one vault (`signers/store/tables/group_ids.py`).
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        # This has the ids of the groups whose entry in `epochs` may have changed.
        self.epoch_changes = ChangeJournal(database, "share_sets")

    def add(self, record: ShareRecord) -> None:
        """Store a new share set. The database assigns its `number`."""
        values = {name: value for name, value in vars(record).items() if name != "number"}
        with self._changing_epoch(record.session_id):
            insert(self._database, "share_sets", values)

    @contextmanager
    def _changing_epoch(self, session_id: str) -> Iterator[None]:
        """Run the block in a transaction that also adds the group of the session's set to `epoch_changes`."""
        with self._database.transaction():
            yield
            if record := self.of_session(session_id):
                self.epoch_changes.add(record.group_id)

    def add_pending_pairs(self, session_id: str, sealed: bytes) -> None:
        """Store the encrypted input for computing a share's pairwise ECDSA secrets (`mpc/pairs.py`)."""
        insert(self._database, "share_pairs", {"session_id": session_id, "sealed": b"", "pending": sealed})

    def pending_pairs(self, session_id: str) -> bytes:
        """Return what `add_pending_pairs` stored, or empty bytes once the pairwise secrets are finished."""
        sql = "SELECT pending FROM share_pairs WHERE session_id = ? AND pending IS NOT NULL"
        return self._value(sql, session_id, default=b"")

    def with_pending_pairs(self) -> list[ShareRecord]:
        """Return the certified sets whose pairwise ECDSA secrets are not computed yet."""
        sql = "SELECT session_id FROM share_pairs WHERE pending IS NOT NULL"
        records = (self.of_session(session_id) for (session_id,) in self._rows(sql))
        return [record for record in records if record is not None and record.state == FINAL]

    def finish_pairs(self, session_id: str, sealed: bytes) -> None:
        """Replace the pending data by the finished pairwise secrets. Do nothing if the set was erased
        meanwhile.
        """
        sql = "UPDATE share_pairs SET sealed = ?, pending = NULL WHERE session_id = ?"
        self._execute(sql, sealed, session_id)

    def delete_pairs(self) -> None:
        """Delete all pairwise ECDSA secrets, so that each group needs a Refresh (R30)."""
        self._execute("DELETE FROM share_pairs")

    def pairs(self, session_id: str) -> bytes:
        """Return a share's encrypted pairwise ECDSA secrets.

        The result is empty if the set has none, or if the share was restored from a backup (R30).
        """
        return self._value("SELECT sealed FROM share_pairs WHERE session_id = ?", session_id, default=b"")

    def without_pairs(self, session_id: str = "") -> list[ShareRecord]:
        """Return the certified sets that have no pairwise ECDSA secrets, or only that of one session."""
        condition = (
            "state = ? AND NOT EXISTS (SELECT 1 FROM share_pairs WHERE session_id = share_sets.session_id)"
        )
        if session_id:
            return self._where(f"session_id = ? AND {condition}", session_id, FINAL)
        return self._where(condition, FINAL)

    def revision(self) -> str:
        """Return a text that changes whenever the node's usable shares or its quarantines do."""
        return " ".join((self.epoch_changes.revision(), *(each.vault_id for each in self.quarantines())))

    def of_session(self, session_id: str) -> ShareRecord | None:
        return next(iter(self._where("session_id = ?", session_id)), None)

    def of_group(self, group_id: str) -> list[ShareRecord]:
        return self._where("group_id = ?", group_id)

    def of_vault(self, vault_id: str) -> list[ShareRecord]:
        return self._where("vault_id = ?", vault_id)

    def all(self) -> list[ShareRecord]:
        return self._where("1 = ?", 1)

    def final(self) -> list[ShareRecord]:
        """Return the certified sets whose share is not erased yet, including retired sets."""
        return self._where("state = ?", FINAL)

    def final_of_group(self, group_id: str) -> list[ShareRecord]:
        """Return one group's certified sets whose share is not erased yet, including retired sets."""
        return self._where("state = ? AND group_id = ?", FINAL, group_id)

    def final_of_vault(self, vault_id: str) -> list[ShareRecord]:
        """Return one vault's certified sets whose share is not erased yet, including retired sets."""
        return self._where("state = ? AND vault_id = ?", FINAL, vault_id)

    def epochs(self) -> dict[str, int]:
        """Return the epoch of each group's newest certified set that is not retired, sorted by group id."""
        rows = self._rows(
            "SELECT group_id, MAX(epoch) FROM share_sets WHERE state = ? AND erase_at = 0"
            " GROUP BY group_id ORDER BY group_id",
            FINAL,
        )
        return {str(group_id): int(epoch) for group_id, epoch in rows}

    def epoch_of(self, group_id: str) -> int:
        """Return the group's entry in `epochs`, or 0 if it has none."""
        return max(
            (record.epoch for record in self.final_of_group(group_id) if not record.erase_at), default=0
        )

    def active(self, vault_id: str = "") -> list[ShareRecord]:
        """Return the newest certified set of each group, unless that set is retired (R3).

        `vault_id` limits the result to one vault.
        """
        newest: dict[tuple[str, str], ShareRecord] = {}
        for record in self.final_of_vault(vault_id) if vault_id else self.final():
            current = newest.get((record.vault_id, record.group_id))
            if current is None or (record.epoch, record.attempt) > (current.epoch, current.attempt):
                newest[record.vault_id, record.group_id] = record
        return [record for record in newest.values() if not record.erase_at]

    def to_back_up(self) -> list[ShareRecord]:
        """Return the active sets, and all certified shares of vaults whose conflict may revive them (R39)."""
        condition = (
            "state IN (?, ?) AND vault_id IN (SELECT vault_id FROM history_status WHERE conflict <> '')"
        )
        disputed = [record for record in self._where(condition, FINAL, ABANDONED) if record.certificate]
        return list(dict.fromkeys((*disputed, *self.active())))

    def undecided(self) -> list[ShareRecord]:
        """Return the sets that this node has activated, and whose certificate may exist elsewhere."""
        return self._where("state = ? AND erase_at = 0", ACTIVATED) + self.restored_undecided()

    def restored_undecided(self) -> list[ShareRecord]:
        """Return the activated sets from a backup. Without their session, they hold up no other ceremony."""
        condition = """state = ? AND erase_at = 0 AND certificate = ?
            AND NOT EXISTS (SELECT 1 FROM sessions WHERE session_id = share_sets.session_id)"""
        return self._where(condition, ABANDONED, b"")

    def set_activated(self, session_id: str) -> None:
        sql = "UPDATE share_sets SET state = ? WHERE session_id = ? AND state = ?"
        self._execute(sql, ACTIVATED, session_id, PREPARED)

    def set_abandoned(self, session_id: str) -> None:
        sql = "UPDATE share_sets SET state = ? WHERE session_id = ? AND state = ?"
        self._execute(sql, ABANDONED, session_id, PREPARED)

    def set_dropped(self, session_id: str, is_dropped: bool) -> None:
        """Stop or resume using a certified set that a settlement has dropped. Its share stays (R39)."""
        with self._changing_epoch(session_id):
            old, new = (FINAL, ABANDONED) if is_dropped else (ABANDONED, FINAL)
            self._execute(
                "UPDATE share_sets SET state = ? WHERE session_id = ? AND state = ?", new, session_id, old
            )

    def set_final(self, session_id: str, certificate: bytes) -> None:
        with self._changing_epoch(session_id):
            sql = "UPDATE share_sets SET state = ?, certificate = ? WHERE session_id = ?"
            self._execute(sql, FINAL, certificate, session_id)

    # Erasure

    def retire(self, sets: Iterable[HeldShareSet], erase_at: int) -> None:
        """Schedule the shares of these sets for erasure at `erase_at`. A set that is already scheduled keeps
        its time.
        """
        for share_set in sets:
            with self._changing_epoch(share_set.session_id):
                sql = "UPDATE share_sets SET erase_at = ? WHERE session_id = ? AND erase_at = 0"
                self._execute(sql, erase_at, share_set.session_id)

    def cancel_erasure(self, session_id: str) -> None:
        with self._changing_epoch(session_id):
            self._execute("UPDATE share_sets SET erase_at = 0 WHERE session_id = ?", session_id)

    def cap_grace_period(self, latest: int) -> None:
        """Reschedule every erasure that is due after `latest` for that time, in Unix milliseconds."""
        self._execute("UPDATE share_sets SET erase_at = ? WHERE erase_at > ?", latest, latest)

    def retired(self, due_by: int = NEVER) -> list[ShareRecord]:
        """Return the retired sets that are not erased yet, and whose grace period ends by this time."""
        states = PREPARED, ACTIVATED, FINAL, ABANDONED
        return self._where("state IN (?, ?, ?, ?) AND erase_at > 0 AND erase_at <= ?", *states, due_by)

    def erase(self, session_id: str) -> None:
        """Wipe a share and its pairwise secrets. The certificate stays.

        SQLite overwrites the bytes (secure_delete), and `NodeDatabase.scrub` empties the write-ahead log that
        still has them. Postgres keeps them in the dead row until a vacuum, and in its WAL until that is
        recycled. So its disk must be encrypted, and its backups must expire (docs/operators/install.md).
        """
        with self._changing_epoch(session_id):
            self._execute(
                "UPDATE share_sets SET state = ?, sealed = ? WHERE session_id = ?", ERASED, b"", session_id
            )
            self._execute("DELETE FROM share_pairs WHERE session_id = ?", session_id)

    # Quarantine

    def quarantine(self, vault_id: str) -> Quarantine | None:
        """Return the oldest quarantine of the vault, or None if the node is not quarantined in it."""
        source = "quarantine WHERE vault_id = ? ORDER BY since"
        return self._first(Quarantine, source, vault_id)

    def quarantines(self) -> list[Quarantine]:
        return select(self._database, Quarantine, "quarantine ORDER BY since, vault_id")

    def set_quarantine(self, quarantine: Quarantine) -> bool:
        """Store a quarantine. Return False if the vault and role already have one of the same or a later
        epoch.
        """
        return upsert(
            self._database,
            "quarantine",
            "vault_id, role",
            vars(quarantine),
            keep=("since",),
            where="quarantine.epoch < excluded.epoch",
        )

    def lift_quarantine(self, vault_id: str) -> bool:
        """End a vault's quarantine at the operator's request. Return False if there was none."""
        return bool(self._execute("DELETE FROM quarantine WHERE vault_id = ?", vault_id))

    def lift_older_quarantine(self, vault_id: str, role: str, epoch: int) -> None:
        """End a quarantine because the node has received a newer set than the missing one (R30)."""
        self._execute(
            "DELETE FROM quarantine WHERE vault_id = ? AND role = ? AND epoch < ?", vault_id, role, epoch
        )

    def _where(self, condition: str, *values: str | int | bytes) -> list[ShareRecord]:
        source = f"share_sets WHERE {condition} ORDER BY vault_id, group_id, epoch, attempt"
        return select(self._database, ShareRecord, source, *values)


def share_associated_data(record: ShareRecord, node_id: str, kind: str = "share") -> AssociatedData:
    """Return the associated data for encrypting a share or, with another `kind`, its pairwise secrets.

    A record that is copied to another vault, group, epoch, domain, node or session does not decrypt (R2).
    """
    return AssociatedData(
        kind, node_id, record.domain, record.vault_id, record.group_id, record.epoch, record.session_id
    )
