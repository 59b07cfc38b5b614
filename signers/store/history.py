"""What this node can prove of its vaults' past: requests that made shares, or changed policy or Main group.

A site that was restored from an old dump has lost some of them, and takes them back from here
(signers.vault.handing_back). Each is kept with every vote and certificate that others verify it by.
"""

from dataclasses import replace

from signers.coordinator.answers import DecreeDocuments
from signers.store.database import Database
from wire.canonical import canonical_bytes, parse_json
from wire.intent import Intent

# Of each vault, the newest: with a Refresh every day more than eight months.
MAX_KEPT = 256


class History:
    """The past requests of one node."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def keep(self, documents: DecreeDocuments, *, proved: bool) -> None:
        """Write down a request; proved: False for one that makes shares, until its certificate is here."""
        intent = Intent.parse(documents.intent.encode())
        self._database.execute(
            """INSERT INTO history (digest, vault_id, request_id, documents, proved) VALUES (?, ?, ?, ?, ?)
            ON CONFLICT (digest) DO UPDATE SET documents = excluded.documents, proved = excluded.proved""",
            (documents.digest, intent.vault_id, intent.request_id, _encode(documents), int(proved)),
        )
        self._database.execute(
            """DELETE FROM history WHERE vault_id = ? AND digest NOT IN (SELECT digest FROM history
            WHERE vault_id = ? ORDER BY request_id DESC LIMIT ?)""",
            (intent.vault_id, intent.vault_id, MAX_KEPT),
        )

    def certified(self, digest: str, certificate: bytes) -> None:
        """The request has made its shares; certificate: the encoded, verified final one."""
        for documents in self.get([digest]):
            self.keep(replace(documents, certificate=certificate), proved=True)

    def digests(self) -> list[str]:
        """Of what is proved, the latest request first."""
        rows = self._database.rows(
            "SELECT digest FROM history WHERE proved = 1 ORDER BY request_id DESC, digest"
        )
        return [str(digest) for (digest,) in rows]

    def intents(self, *types: str) -> list[Intent]:
        """Return the proved intents of these types."""
        # LIKE only saves parsing the others: a description may contain the same word.
        sql = "SELECT digest, documents FROM history WHERE proved = 1 AND documents LIKE ?"
        texts = {row[0]: row[1] for type in types for row in self._database.rows(sql, (f"%{type}%",))}
        found = (Intent.parse(_decode(text).intent.encode()) for text in texts.values())
        return [intent for intent in found if intent.type in types]

    def get(self, digests: list[str]) -> list[DecreeDocuments]:
        """In the order asked for; what is not here is left out."""
        found = []
        for digest in digests:
            rows = self._database.rows("SELECT documents FROM history WHERE digest = ?", (digest,))
            found += [_decode(text) for (text,) in rows]
        return found


def _encode(documents: DecreeDocuments) -> str:
    return canonical_bytes(documents.to_json()).decode()


def _decode(text: str) -> DecreeDocuments:
    data = text.encode()
    return DecreeDocuments.from_json(parse_json(data, max_bytes=len(data)), "history")
