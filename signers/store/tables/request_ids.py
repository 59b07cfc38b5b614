"""The permanent record of which digest a request id stands for, and whether the request has ended (R10, R13).

The `requests` table forgets a closed request that nobody decided on, and reopens a request to report a
refusal. A binding is never deleted or reopened, so the coordinator can neither put another intent behind an
id that the holder has seen, nor start a request that it has reported as cancelled. When a request is
compacted, its remaining row in `requests` takes over from its row in `request_ids`.
"""

import re
from dataclasses import replace

from signers.store.engine.rows import Table, insert
from signers.store.tables.requests import COMPACTED_ATTEMPT, OPEN, RequestRecord

# A request that was closed in one of these states may still run. A Failed request can be retried, and with
# AwaitingApproval the coordinator asks a node to forget a request that it will show again with more proofs.
MAY_REOPEN = ("Failed", "AwaitingApproval")
# A shorter prefix of a digest would match too many requests.
_DIGEST_PREFIX = re.compile(r"[0-9a-f]{8,64}")
_NEXT_DIGIT = dict(zip("0123456789", "123456789a", strict=True))


class RequestIdBindings(Table):
    """The `request_ids` table. All digests are in hex."""

    def bind(self, request_id: str, digest: str) -> bool:
        """Bind a new request id to `digest`. Return False if the id is bound to another digest."""
        bound = self._digest_of(request_id)
        if bound is None:
            row = {"request_id": request_id, "digest": digest, "final_state": ""}
            insert(self._database, "request_ids", row, once=True)
            # Another process of this node may have bound the id first.
            bound = self._digest_of(request_id)
        return bound == digest

    def _digest_of(self, request_id: str) -> str | None:
        sql = """SELECT digest FROM request_ids WHERE request_id = ?
            UNION ALL SELECT digest FROM requests WHERE request_id = ? AND attempt = ?"""
        return self._value(sql, request_id, request_id, COMPACTED_ATTEMPT, default=None)

    def close(self, digest: str, state: str) -> None:
        """Record the state in which the coordinator closed a request, if that state is final."""
        if state not in MAY_REOPEN:
            sql = "UPDATE request_ids SET final_state = ? WHERE digest = ? AND final_state = ''"
            self._execute(sql, state, digest)

    def is_known(self, digest: str) -> bool:
        return bool(self._rows("SELECT 1 FROM request_ids WHERE digest = ?", digest))

    def final_state(self, digest: str) -> str:
        """Return the state in which the request ended for good, or "" while it may still run."""
        rows = self._rows("SELECT final_state FROM request_ids WHERE digest = ?", digest)
        if rows:
            return str(rows[0][0])
        sql = "SELECT state FROM requests WHERE digest = ? AND attempt = ?"
        for (state,) in self._rows(sql, digest, COMPACTED_ATTEMPT):
            # Only expired requests are compacted, so a Failed one cannot be retried either.
            return "Expired" if state in (OPEN, *MAY_REOPEN) else str(state)
        return ""

    def hand_over(self, record: RequestRecord) -> RequestRecord:
        """Delete the binding of a request, and return the record that must be compacted in its place.

        Call both in one transaction. A request that has reused another request's id loses that id.
        """
        is_own_id = self._digest_of(record.request_id) in (None, record.digest)
        state = record.state if record.is_compacted else self.final_state(record.digest) or record.state
        self._execute("DELETE FROM request_ids WHERE digest = ?", record.digest)
        return replace(record, request_id=record.request_id if is_own_id else "", state=state)

    def matching(self, text: str) -> set[str]:
        """Return the digests that a typed request id or digest prefix can mean, forgotten requests included.

        The coordinator chooses request ids and can search for a digest with a given short prefix. If a second
        request matches the same text, the text must become ambiguous and never change its meaning.
        """
        text = "".join(text.split()).lower()
        if bound := self._digest_of(text):
            digests = {bound}
        else:
            # Malformed requests, and those that an older release has stored, are not bound to their id.
            sql = "SELECT digest FROM requests WHERE request_id = ?"
            digests = set(self._column(sql, text))
        return digests | self._starting_with(text) if _DIGEST_PREFIX.fullmatch(text) else digests

    def _starting_with(self, prefix: str) -> set[str]:
        """Return the digests that start with a hex prefix, from a range of the index."""
        # The range ends with a digit, because some collations of Postgres sort "aa" or "dd" as one letter.
        stem = prefix.rstrip("abcdef")
        bounds = (stem, stem[:-1] + _NEXT_DIGIT[stem[-1]]) if stem else ()
        condition = f"{'digest >= ? AND digest < ? AND ' if stem else ''}SUBSTR(digest, 1, ?) = ?"
        sql = f"""SELECT digest FROM request_ids WHERE {condition}
            UNION SELECT digest FROM requests WHERE {condition}"""  # noqa: S608
        return set(self._column(sql, *(*bounds, len(prefix), prefix) * 2))
