"""The names that this node's holder has confirmed for vaults. The coordinator cannot change them."""

from collections.abc import Mapping

from chains.confusables import mixes_alphabets
from signers.errors import NodeError, sanitize
from signers.store.engine.rows import Table, upsert
from signers.store.tables.unique_names import TakenNames
from wire.holders.pairing import MAX_VAULT_NAME


class VaultNames(Table):
    """The `vault_names` table. Like the labels of pins, the names are for display only."""

    def all(self) -> dict[str, str]:
        """Return the names by vault id."""
        return {row[0]: row[1] for row in self._rows("SELECT vault_id, name FROM vault_names")}

    def get(self, vault_id: str) -> str:
        """Return the name of a vault, or "" if the holder has not named it."""
        return self._value("SELECT name FROM vault_names WHERE vault_id = ?", vault_id, default="")

    def label(self, vault_id: str) -> str:
        """Return the name of a vault in quotes, or its id if it has no name."""
        return f'"{name}"' if (name := self.get(vault_id)) else f"with the id {vault_id}"

    def with_id(self, vault_id: str) -> str:
        """Return the id of a vault, which commands need, followed by its name if it has one."""
        return f'{vault_id} "{name}"' if (name := self.get(vault_id)) else vault_id

    def suggest(self, vault_id: str, claimed: str) -> str:
        """Return the vault's name, or else the coordinator's claim, or "" if another vault has that name."""
        return self.get(vault_id) or ("" if self._is_taken(vault_id, claimed) else sanitize(claimed))

    def suggest_many(self, claimed: Mapping[str, str]) -> dict[str, str]:
        """Return the coordinator's names for unnamed vaults by id, without invalid and taken names."""
        known, suggested = self.all(), {}
        taken = TakenNames(known.values())
        for vault_id, text in claimed.items():
            if vault_id not in known and (name := _normalize(text)) and name not in taken:
                suggested[vault_id] = taken.take(name, 0)
        return suggested

    def set_many(self, confirmed: Mapping[str, str]) -> None:
        """Store the names from `suggest_many` that the holder has confirmed. No vault is renamed."""
        with self._database.transaction():
            for vault_id, name in self.suggest_many(confirmed).items():
                upsert(self._database, "vault_names", "vault_id", {"vault_id": vault_id, "name": name})

    def _is_taken(self, vault_id: str, name: str) -> bool:
        return name in TakenNames(used for other, used in self.all().items() if other != vault_id)

    def set(self, vault_id: str, typed: str) -> None:
        """Store a name that no other vault has. Raises NodeError bad_vault_name."""
        if not (name := _normalize(typed)):
            raise NodeError(
                "bad_vault_name",
                f"type a name of 1 to {MAX_VAULT_NAME} characters, in which no word mixes alphabets",
            )
        if self._is_taken(vault_id, name):
            raise NodeError(
                "bad_vault_name",
                f"this is not the vault that your node knows as {name}. If you expect a second vault, give it"
                " another name",
            )
        upsert(self._database, "vault_names", "vault_id", {"vault_id": vault_id, "name": name})


def _normalize(text: str) -> str:
    """Return a name as it is stored, or "" if it is invalid."""
    name = sanitize(" ".join(text.split()))
    return "" if len(name) > MAX_VAULT_NAME or any(map(mixes_alphabets, name.split())) else name
