"""The past requests that this node can prove: those that created shares or changed the policy or Main group.

A coordinator that was restored from an old dump has lost some of them, and gets them back from here
(`signers/workflow/restore_upload.py`). Each request is stored with all votes and certificates that others
need to verify it.
"""

from dataclasses import replace

from signers.coordinator.responses import HistoryDocuments
from signers.store.engine.rows import Table
from wire.codec.canonical_json import parse_json
from wire.intents.intent import Intent

# The node keeps this many of each vault's newest requests, which is more than eight months of a daily
# Refresh.
MAX_HISTORY_PER_VAULT = 256


class RequestHistory(Table):
    """The `history` table."""

    def save(self, documents: HistoryDocuments, *, proved: bool) -> None:
        """Store a request. `proved` is False for a request that creates shares, until its certificate has
        arrived.
        """
        intent = Intent.parse(documents.intent.encode())
        sql = """INSERT INTO history (digest, vault_id, request_id, documents, proved) VALUES (?, ?, ?, ?, ?)
            ON CONFLICT (digest) DO UPDATE SET documents = excluded.documents, proved = excluded.proved"""
        self._execute(
            sql,
            documents.digest,
            intent.vault_id,
            intent.request_id,
            documents.encode().decode(),
            int(proved),
        )
        # The coordinator chooses the ids, and a running ceremony needs its request's votes again.
        sql = """DELETE FROM history WHERE vault_id = ? AND digest NOT IN (SELECT digest FROM history
            WHERE vault_id = ? ORDER BY request_id DESC LIMIT ?)
            AND digest NOT IN (SELECT digest FROM sessions WHERE state = 'running')"""
        self._execute(sql, intent.vault_id, intent.vault_id, MAX_HISTORY_PER_VAULT)

    def mark_certified(self, digest: str, certificate: bytes) -> None:
        """Mark a request that has created its shares as proved, with its encoded and verified final
        certificate.
        """
        for documents in self.get([digest]):
            self.save(replace(documents, certificate=certificate), proved=True)

    def digests(self) -> list[str]:
        """Return the digests of the proved requests, newest first."""
        return self._column("SELECT digest FROM history WHERE proved = 1 ORDER BY request_id DESC, digest")

    def intents(self, *types: str) -> list[Intent]:
        """Return the proved intents of these types."""
        # LIKE is only a prefilter that saves parsing. A description may contain the type's name too.
        sql = "SELECT digest, documents FROM history WHERE proved = 1 AND documents LIKE ?"
        texts = {row[0]: row[1] for type in types for row in self._rows(sql, f"%{type}%")}
        intents = (Intent.parse(_decode(text).intent.encode()) for text in texts.values())
        return [intent for intent in intents if intent.type in types]

    def get(self, digests: list[str]) -> list[HistoryDocuments]:
        """Return the stored requests in the order of `digests`, and skip unknown digests."""
        documents = []
        for digest in digests:
            rows = self._rows("SELECT documents FROM history WHERE digest = ?", digest)
            documents += [_decode(text) for (text,) in rows]
        return documents


def _decode(text: str) -> HistoryDocuments:
    data = text.encode()
    return HistoryDocuments.from_json(parse_json(data, max_bytes=len(data)), "history")
