"""Share sets: what the node holds and held, and which of it is older than it should be (R25, R26, R30)."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from mpc.session import SessionContext
from signers.store.database import Database
from signers.store.rows import insert, put, select
from signers.store.sealing import Place
from signers.store.set_rules import ABANDONED, ACTIVATED, ERASED, FINAL, PREPARED, HeldSet

__all__ = ["ABANDONED", "ACTIVATED", "ERASED", "FINAL", "PREPARED", "Quarantine", "ShareRecord", "Shares"]


@dataclass(frozen=True)
class ShareRecord(HeldSet):
    """One share set of this node.

    sealed: the share, empty once erased; certificate: encoded, empty until FINAL; erase_at: when a set that
    was retired is erased, Unix milliseconds, 0 while nothing retires it.
    """

    vault_id: str
    domain: str
    role: str
    sealed: bytes = field(repr=False)
    certificate: bytes = field(default=b"", repr=False)
    erase_at: int = 0

    @classmethod
    def made_in(cls, context: SessionContext, vault_id: str, group_id: str, state: str) -> "ShareRecord":
        """The record of a set that this ceremony makes, still without share and certificate."""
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
    """Why this node may not deal or approve by rule in a vault: it lacks a set that its peers hold (R30).

    role, epoch: of the set that it lacks, or of its newest one where a peer only claims a later one; code:
    stable; message: what to do; since: Unix milliseconds.
    """

    vault_id: str
    role: str
    epoch: int
    code: str
    message: str
    since: int


class Shares:
    """The share sets of one node. A set's row outlives its share, for its epoch must not come again (R26)."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, record: ShareRecord) -> None:
        """Store a new set; `number` is given by the database."""
        values = {name: value for name, value in vars(record).items() if name != "number"}
        insert(self._database, "share_sets", values)

    def add_pending_pairs(self, session_id: str, sealed: bytes) -> None:
        """Store what the pairs follow from that go with a set's share for ECDSA (mpc.pairs)."""
        insert(self._database, "share_pairs", {"session_id": session_id, "sealed": b"", "pending": sealed})

    def pending_pairs(self, session_id: str) -> bytes:
        """What `add_pending_pairs` stored; empty once they are finished."""
        sql = "SELECT pending FROM share_pairs WHERE session_id = ? AND pending IS NOT NULL"
        rows = self._database.rows(sql, (session_id,))
        return rows[0][0] if rows else b""

    def with_pending_pairs(self) -> list[ShareRecord]:
        """Certified sets whose pairs are not finished."""
        sql = "SELECT session_id FROM share_pairs WHERE pending IS NOT NULL"
        records = (self.of_session(session_id) for (session_id,) in self._database.rows(sql))
        return [record for record in records if record is not None and record.state == FINAL]

    def finish_pairs(self, session_id: str, sealed: bytes) -> None:
        """Store the pairs in place of what they follow from; nothing for a set that was erased meanwhile."""
        sql = "UPDATE share_pairs SET sealed = ?, pending = NULL WHERE session_id = ?"
        self._database.execute(sql, (sealed, session_id))

    def pairs(self, session_id: str) -> bytes:
        """What `finish_pairs` stored; empty for a set without, or after a backup was restored (R30)."""
        rows = self._database.rows("SELECT sealed FROM share_pairs WHERE session_id = ?", (session_id,))
        return rows[0][0] if rows else b""

    def of_session(self, session_id: str) -> ShareRecord | None:
        return next(iter(self._where("session_id = ?", session_id)), None)

    def of_group(self, group_id: str) -> list[ShareRecord]:
        return self._where("group_id = ?", group_id)

    def of_vault(self, vault_id: str) -> list[ShareRecord]:
        return self._where("vault_id = ?", vault_id)

    def all(self) -> list[ShareRecord]:
        return self._where("1 = ?", 1)

    def final(self) -> list[ShareRecord]:
        """Certified sets whose share is still here, retired ones too."""
        return self._where("state = ?", FINAL)

    def final_of(self, group_id: str) -> list[ShareRecord]:
        """Those of one group."""
        return self._where("state = ? AND group_id = ?", FINAL, group_id)

    def epochs(self, limit: int) -> dict[str, int]:
        """Group -> epoch of its newest certified set that is not about to be erased; at most `limit`."""
        rows = self._database.rows(
            "SELECT group_id, MAX(epoch) FROM share_sets WHERE state = ? AND erase_at = 0"
            " GROUP BY group_id ORDER BY group_id LIMIT ?",
            (FINAL, limit),
        )
        return {str(group_id): int(epoch) for group_id, epoch in rows}

    def active(self) -> list[ShareRecord]:
        """The newest certified set of each group, unless it is retired (R3)."""
        newest: dict[str, ShareRecord] = {}
        for record in self.final():
            known = newest.get(record.group_id)
            if known is None or (record.epoch, record.attempt) > (known.epoch, known.attempt):
                newest[record.group_id] = record
        return [record for record in newest.values() if not record.erase_at]

    def set_activated(self, session_id: str) -> None:
        self._database.execute(
            "UPDATE share_sets SET state = ? WHERE session_id = ? AND state = ?",
            (ACTIVATED, session_id, PREPARED),
        )

    def set_abandoned(self, session_id: str) -> None:
        self._database.execute(
            "UPDATE share_sets SET state = ? WHERE session_id = ? AND state = ?",
            (ABANDONED, session_id, PREPARED),
        )

    def set_final(self, session_id: str, certificate: bytes) -> None:
        self._database.execute(
            "UPDATE share_sets SET state = ?, certificate = ? WHERE session_id = ?",
            (FINAL, certificate, session_id),
        )

    # erasure

    def retire(self, sets: Iterable[HeldSet], erase_at: int) -> None:
        """Have the shares of these sets erased at that time, or sooner where that was said before."""
        for each in sets:
            self._database.execute(
                "UPDATE share_sets SET erase_at = ? WHERE session_id = ? AND erase_at = 0",
                (erase_at, each.session_id),
            )

    def end_waiting_by(self, latest: int) -> None:
        """Have nothing that is to be erased wait longer than until then."""
        self._database.execute("UPDATE share_sets SET erase_at = ? WHERE erase_at > ?", (latest, latest))

    def due(self, now: int) -> list[ShareRecord]:
        """What is to be erased by now."""
        states = PREPARED, ACTIVATED, FINAL, ABANDONED
        return self._where("state IN (?, ?, ?, ?) AND erase_at > 0 AND erase_at <= ?", *states, now)

    def erase(self, session_id: str) -> None:
        """Wipe the share and what goes with it; the certificate stays.

        SQLite overwrites the bytes (secure_delete) and Database.scrub empties the log that still has them.
        Postgres keeps them in the dead row until a vacuum and in its log until that is recycled: its disk
        must be encrypted, and its backups be let expire (docs/security.md).
        """
        self._database.execute(
            "UPDATE share_sets SET state = ?, sealed = ? WHERE session_id = ?", (ERASED, b"", session_id)
        )
        self._database.execute("DELETE FROM share_pairs WHERE session_id = ?", (session_id,))

    # quarantine

    def quarantine(self, vault_id: str) -> Quarantine | None:
        return next((each for each in self.quarantines() if each.vault_id == vault_id), None)

    def quarantines(self) -> list[Quarantine]:
        return select(self._database, Quarantine, "quarantine ORDER BY since, vault_id")

    def set_quarantine(self, quarantine: Quarantine) -> bool:
        """True when it is news: nothing of that vault and role, and nothing so late, was missing before."""
        return put(
            self._database,
            "quarantine",
            "vault_id, role",
            vars(quarantine),
            keep=("since",),
            where="quarantine.epoch < excluded.epoch",
        )

    def lift_quarantine(self, vault_id: str) -> bool:
        """The operator ends it, knowing what became of the later set; False when there is none."""
        return bool(self._database.execute("DELETE FROM quarantine WHERE vault_id = ?", (vault_id,)))

    def outgrow_quarantine(self, vault_id: str, role: str, epoch: int) -> None:
        """A newer set than the one that was missing has come (R30)."""
        self._database.execute(
            "DELETE FROM quarantine WHERE vault_id = ? AND role = ? AND epoch < ?", (vault_id, role, epoch)
        )

    def _where(self, condition: str, *values: str | int) -> list[ShareRecord]:
        source = f"share_sets WHERE {condition} ORDER BY vault_id, group_id, epoch, attempt"
        return select(self._database, ShareRecord, source, *values)


def share_place(record: ShareRecord, node_id: str, kind: str = "share") -> Place:
    """Where a share belongs, or its "pairs": copied to another vault, group, epoch, domain, node or run it
    does not open (R2)."""
    return Place(
        kind, node_id, record.domain, record.vault_id, record.group_id, record.epoch, record.session_id
    )
