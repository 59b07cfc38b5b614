"""The vault freezes (`wire/freeze.py`) that this node has received."""

from signers.store.change_journal import ChangeJournal
from signers.store.database import NodeDatabase
from signers.store.rows import upsert
from wire.canonical_json import canonical_bytes, parse_json
from wire.freeze import SignedFreeze


class Freezes:
    """The `freezes` table: each holder's latest freeze of each vault.

    A lifted freeze stays in the table, so that a replay of it cannot freeze the vault again.
    """

    def __init__(self, database: NodeDatabase) -> None:
        self._database = database
        self._changes = ChangeJournal(database, "freezes")

    def add(self, freeze: SignedFreeze) -> bool:
        """Store a freeze and return True, if it is newer than this holder's last freeze of the vault."""
        row = {
            "vault_id": freeze.vault_id,
            "node_id": freeze.card.node_id,
            "time": freeze.time,
            "word": canonical_bytes(freeze.to_json()).decode(),
            "lifted": 0,
        }
        with self._database.transaction():
            is_new = upsert(
                self._database, "freezes", "vault_id, node_id", row, where="freezes.time < excluded.time"
            )
            if is_new:
                self._changes.add(freeze.vault_id)
        return is_new

    def active(self, vault_id: str) -> list[SignedFreeze]:
        """Return the freezes of the vault that have not been lifted, oldest first."""
        sql = "SELECT word FROM freezes WHERE vault_id = ? AND lifted = 0 ORDER BY time"
        return [
            SignedFreeze.from_json(parse_json(row[0].encode()))
            for row in self._database.rows(sql, (vault_id,))
        ]

    def lift(self, vault_id: str, requested_at: int) -> None:
        """Lift the freezes that are older than `requested_at`, the not-before time of a verified
        PolicyChange.
        """
        sql = "UPDATE freezes SET lifted = 1 WHERE vault_id = ? AND time < ? AND lifted = 0"
        with self._database.transaction():
            if self._database.execute(sql, (vault_id, requested_at)):
                self._changes.add(vault_id)

    def revision(self) -> str:
        """Return a value that changes whenever a freeze is added or lifted."""
        return self._changes.revision()
