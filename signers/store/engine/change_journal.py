"""Short journals of a table's latest changes, by which a process notices them without reading the table."""

import secrets

from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table

_TOKEN_LENGTH = 16
# This is enough for about 70 entries. A reader that has missed more reads the whole table.
_MAX_LENGTH = 4000


class ChangeJournal(Table):
    """The keys of the rows that have lately changed in one table, as written by any process of the node.

    The journal is a setting with one line for each change, newest first. A line starts with a random token,
    so a reader also notices a database that was replaced by an older copy. Earlier releases do not write the
    journal, so it says nothing about the time before the reading process started.
    """

    def __init__(self, database: NodeDatabase, table: str) -> None:
        super().__init__(database)
        self._name = f"changes_of_{table}"

    def add(self, key: str) -> None:
        """Record a change of the row with this key. Call it after the change, in the same transaction."""
        # This is a single statement, because two processes can write to Postgres at the same time.
        sql = """INSERT INTO settings (name, value) VALUES (?, ?) ON CONFLICT (name)
            DO UPDATE SET value = SUBSTR(excluded.value || settings.value, 1, ?)"""
        self._execute(sql, self._name, f"{secrets.token_hex(_TOKEN_LENGTH // 2)}{key}\n", _MAX_LENGTH)

    def revision(self) -> str:
        """Return the token of the latest change, or "" if there was none."""
        return self._read()[:_TOKEN_LENGTH]

    def keys_since(self, revision: str) -> set[str] | None:
        """Return the keys that have changed after `revision`, or None if the journal does not have it."""
        keys = set[str]()
        for line in self._read().split("\n"):
            if revision and line.startswith(revision):
                return keys
            keys.add(line[_TOKEN_LENGTH:])
        return None

    def _read(self) -> str:
        return self._value("SELECT value FROM settings WHERE name = ?", self._name, default="")
