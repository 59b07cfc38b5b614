"""The requests that this node can prove, and what it has concluded from each vault's proved history.

A coordinator that was restored from an old dump has lost some of these requests, and gets them back from here
(`signers/workflow/history/restore_upload.py`). A completed request is never deleted, and is in every backup.
"""

from dataclasses import dataclass, replace

from signers.coordinator.responses import HistoryDocuments
from signers.store.engine.change_journal import ChangeJournal
from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table, upsert
from wire.codec.canonical_json import parse_json
from wire.intents.intent import Intent

# These are the values of the column `proved`. Releases before 0.5.0 read only the rows with `_COMPLETED`.
_STARTED, _COMPLETED, _ENTRY = 0, 1, 2


@dataclass(frozen=True)
class HistoryStatus:
    """The result of a vault's proved history, which spares each request from computing it.

    `tip` is the hex digest of the governance entry whose state the node's tables have, and `applied` that of
    the last such entry outside a conflict. `conflict` has the hex hashes that are in dispute, and `usable`
    has `policy hash:certificate hash` for each share set that every side allows. Spaces separate the items.
    """

    vault_id: str
    tip: str
    applied: str
    conflict: str
    usable: str


class RequestHistory(Table):
    """The tables `history` and `history_status`.

    The column `digest` has the entry id, which is not the request's digest for a proved dealing.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._changes = ChangeJournal(database, "history")

    def save(self, documents: HistoryDocuments, *, proved: bool) -> None:
        """Store a verified request. `proved` is False for one that creates shares, until it has succeeded."""
        intent = Intent.parse(documents.intent.encode())
        documents = documents if intent.history else replace(documents, proofs=())
        last = self._value("SELECT MAX(number) FROM history", default=0)
        row = {
            "digest": documents.entry_id,
            "request_digest": documents.digest,
            "vault_id": intent.vault_id,
            "request_id": intent.request_id,
            "documents": documents.encode().decode(),
            "proved": _STARTED if not proved else _ENTRY if intent.history else _COMPLETED,
            "number": (last or 0) + 1,
        }
        upsert(self._database, "history", "digest", row, where=f"history.proved = {_STARTED}")
        if proved:
            self._execute("DELETE FROM history WHERE digest = ? AND proved = ?", documents.digest, _STARTED)
            self._changes.add(intent.vault_id)
        # An open session needs its request's votes again.
        sql = """DELETE FROM history WHERE vault_id = ? AND proved = ? AND digest <> ?
            AND digest NOT IN (SELECT digest FROM sessions WHERE state IN ('running', 'waiting'))"""
        self._execute(sql, intent.vault_id, _STARTED, documents.entry_id)

    def mark_certified(self, digest: str, certificate: bytes) -> None:
        """Complete a request that has no share proofs with its encoded and verified final certificate."""
        for documents in self.get([digest]):
            self.save(replace(documents, certificate=certificate), proved=True)

    def has(self, digest: str) -> bool:
        """Return whether the request with this digest or entry id is stored as completed."""
        sql = "SELECT 1 FROM history WHERE (digest = ? OR request_digest = ?) AND proved > 0"
        return bool(self._rows(sql, digest, digest))

    def digests(self, vault_id: str = "") -> list[str]:
        """Return the entry ids of the completed requests of one vault or of all, the last stored first."""
        condition, values = ("AND vault_id = ?", [vault_id]) if vault_id else ("", [])
        order = "ORDER BY number DESC, request_id DESC, digest"
        return self._column(f"SELECT digest FROM history WHERE proved > 0 {condition} {order}", *values)  # noqa: S608

    def entries(self, vault_id: str) -> dict[str, bytes | None]:
        """Return the id of each proved entry of a vault, with the MAC that `set_mac` has stored."""
        sql = "SELECT digest, mac FROM history WHERE vault_id = ? AND proved = ?"
        return {row[0]: row[1] for row in self._rows(sql, vault_id, _ENTRY)}

    def set_mac(self, digest: str, mac: bytes) -> None:
        self._execute("UPDATE history SET mac = ? WHERE digest = ?", mac, digest)

    def intents(self, *types: str) -> list[Intent]:
        """Return the completed intents of these types that have no share proofs."""
        # LIKE is only a prefilter that saves parsing. A description may contain the type's name too.
        sql = "SELECT digest, documents FROM history WHERE proved = ? AND documents LIKE ?"
        texts = {row[0]: row[1] for type in types for row in self._rows(sql, _COMPLETED, f"%{type}%")}
        intents = (Intent.parse(_decode(text).intent.encode()) for text in texts.values())
        return [intent for intent in intents if intent.type in types]

    def get(self, digests: list[str]) -> list[HistoryDocuments]:
        """Return the stored requests with these digests or entry ids, in that order, the completed first."""
        sql = "SELECT documents FROM history WHERE digest = ? OR request_digest = ? ORDER BY proved DESC"
        return [_decode(text) for digest in digests for (text,) in self._rows(sql, digest, digest)]

    def status(self, vault_id: str) -> HistoryStatus | None:
        """Return the status of a vault's proved history, or None if this node knows of no such history."""
        return self._first(HistoryStatus, "history_status WHERE vault_id = ?", vault_id)

    def set_status(self, status: HistoryStatus) -> None:
        upsert(self._database, "history_status", "vault_id", vars(status))

    def revision(self) -> str:
        """Return a value that changes whenever a completed request is stored."""
        return self._changes.revision()


def _decode(text: str) -> HistoryDocuments:
    data = text.encode()
    return HistoryDocuments.from_json(parse_json(data, max_bytes=len(data)), "history")
