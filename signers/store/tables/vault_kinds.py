"""The record of whether a vault is proved, which the coordinator cannot choose (R40).

A trust anchor names the vault's first certificate, which names the first intent. What that intent says is
therefore stored under the certificate's hash, and is pinned with the anchor.
"""

from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.rows import Table
from signers.store.tables.anchors import AnchorStore
from signers.store.tables.facts import Fact, Facts
from signers.store.tables.history import RequestHistory
from wire.intents.intent import Intent

# A vault's kind is that of its first key, also after a switch. It is UNKNOWN until the node has the first
# intent, an entry or a share. The node then treats the vault as PROVED.
PROVED, UNPROVED, UNKNOWN = "proved", "unproved", "unknown"


class VaultKinds(Table):
    """The rows of the `facts` table that say how each vault's first key was created."""

    def record_first_key(self, certificate_hash: bytes, *, is_proved: bool) -> None:
        facts, subject = Facts(self._database), f"first key {certificate_hash.hex()}"
        if not facts.about(subject):
            with self._database.transaction():
                facts.add(Fact(subject, "", "", 0, PROVED if is_proved else UNPROVED))
                ChangeJournal(self._database, "anchors").add(subject)

    def get(self, vault_id: str) -> str:
        """Return the kind of a vault. For a vault from before 0.6.0, the first call derives and stores it."""
        if (anchor := AnchorStore(self._database).unauthenticated(vault_id)) is None:
            return UNKNOWN
        history = RequestHistory(self._database)
        for fact in Facts(self._database).about(f"first key {anchor.certificate_hash.hex()}"):
            return fact.value
        # A node gets no share of a proved vault without the root of its history.
        sql = "SELECT 1 FROM share_sets WHERE vault_id = ? AND certificate <> ?"
        if not history.status(vault_id) and not self._rows(sql, vault_id, b""):
            return UNKNOWN
        entries = (each for key in history.entries(vault_id) for each in history.get([key]))
        is_proved = any(Intent.parse(each.intent.encode()).source is None for each in entries)
        self.record_first_key(anchor.certificate_hash, is_proved=is_proved)
        return self.get(vault_id)
