"""The vault freezes (`wire/votes/freeze.py`) that this node has received."""

from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table, upsert
from wire.intents.intent import Intent
from wire.votes.freeze import MAX_AHEAD_MS, SignedFreeze

_IS_NEWER = "freezes.time < excluded.time"


class Freezes(Table):
    """The `freezes` table: each holder's latest freeze of each vault.

    A lifted freeze stays in the table, so that a replay of it cannot freeze the vault again.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._changes = ChangeJournal(database, "freezes")

    def add(self, freeze: SignedFreeze) -> bool:
        """Store a freeze and return True, unless it was lifted or this holder has a later one."""
        row = {
            "vault_id": freeze.vault_id,
            "node_id": freeze.card.node_id,
            "time": freeze.time,
            "word": freeze.encode().decode(),
            "lifted": 0,
        }
        with self._database.transaction():
            is_new = upsert(self._database, "freezes", "vault_id, node_id", row, where=_IS_NEWER)
            if is_new:
                self._changes.add(freeze.vault_id)
        return is_new

    def claim_time(self, vault_id: str, node_id: str, now: int) -> int:
        """Return the time for this node's next freeze, which the caller adds in the same transaction.

        A freeze that a wrong clock dated far ahead is deleted, because nobody else accepts or lifts it.
        """
        sql = "DELETE FROM freezes WHERE vault_id = ? AND node_id = ? AND time >= ?"
        self._execute(sql, vault_id, node_id, now + MAX_AHEAD_MS)
        sql = "SELECT time FROM freezes WHERE vault_id = ? AND node_id = ?"
        return max(now, int(self._value(sql, vault_id, node_id, default=0)) + 1)

    def active(self, vault_id: str) -> list[SignedFreeze]:
        """Return the freezes of the vault that have not been lifted, oldest first."""
        sql = "SELECT word FROM freezes WHERE vault_id = ? AND lifted = 0 ORDER BY time"
        return [SignedFreeze.from_text(text) for text in self._column(sql, vault_id)]

    def all_active(self) -> list[SignedFreeze]:
        sql = "SELECT word FROM freezes WHERE lifted = 0 ORDER BY time"
        return [SignedFreeze.from_text(text) for text in self._column(sql)]

    def is_unsent(self, freeze: SignedFreeze) -> bool:
        """Return whether this node made the freeze, and the coordinator has not confirmed its receipt."""
        sql = "SELECT 1 FROM settings WHERE name = ? AND value = ?"
        return bool(self._rows(sql, f"unsent_freeze:{freeze.vault_id}", freeze.digest().hex()))

    def mark_unsent(self, freeze: SignedFreeze) -> None:
        row = {"name": f"unsent_freeze:{freeze.vault_id}", "value": freeze.digest().hex()}
        upsert(self._database, "settings", "name", row)

    def mark_sent(self, freeze: SignedFreeze) -> None:
        sql = "DELETE FROM settings WHERE name = ? AND value = ?"
        self._execute(sql, f"unsent_freeze:{freeze.vault_id}", freeze.digest().hex())

    def lift(self, change: Intent) -> bool:
        """Lift the freezes that a verified PolicyChange lifts, including named ones that arrive later.

        Return whether one of them was in force.
        """
        sql = "UPDATE freezes SET lifted = 1 WHERE vault_id = ? AND node_id = ? AND time = ?"
        with self._database.transaction():
            lifted = [freeze for freeze in self.active(change.vault_id) if freeze.is_lifted_by(change)]
            for freeze in lifted:
                self._execute(sql, freeze.vault_id, freeze.card.node_id, freeze.time)
            for named in change.lifts:
                row = {"vault_id": change.vault_id, **vars(named), "word": "", "lifted": 1}
                upsert(self._database, "freezes", "vault_id, node_id", row, where=_IS_NEWER)
            self._changes.add(change.vault_id)
        return bool(lifted)

    def forget_lifts(self, vault_id: str, after: int) -> None:
        """Let the freezes after this time count again, because only a forged change can have lifted them."""
        self._execute("DELETE FROM freezes WHERE vault_id = ? AND lifted = 1 AND time > ?", vault_id, after)

    def not_frozen_at(self, vault_id: str, node_id: str) -> int:
        """Return the latest time at which that node certainly knew no freeze, or 0. Backups leave it out."""
        sql = "SELECT value FROM settings WHERE name = ?"
        return int(self._value(sql, f"not_frozen:{vault_id}:{node_id}", default="0"))

    def set_not_frozen_at(self, vault_id: str, node_id: str, time: int) -> None:
        row = {"name": f"not_frozen:{vault_id}:{node_id}", "value": str(time)}
        upsert(self._database, "settings", "name", row)

    def revision(self) -> str:
        """Return a value that changes whenever a freeze is added or lifted."""
        return self._changes.revision()
