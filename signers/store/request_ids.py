"""The permanent record of which digest a request id stands for, and whether the request has ended (R10, R13).

The `requests` table forgets a closed request that nobody decided on, and reopens a request to report a
refusal. These rows are never deleted or reopened, so the coordinator can neither put another intent behind an
id that the holder has seen, nor start a request that it has reported as cancelled.
"""

from signers.store.database import NodeDatabase
from signers.store.rows import insert

# A request that was closed in one of these states may still run. A Failed request can be retried, and with
# AwaitingApproval the coordinator asks a node to forget a request that it will show again with more proofs.
MAY_REOPEN = ("Failed", "AwaitingApproval")
# A shorter prefix of a digest would match too many requests.
_MIN_PREFIX = 8


class RequestIdBindings:
    """The `request_ids` table. All digests are in hex."""

    def __init__(self, database: NodeDatabase) -> None:
        self._database = database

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
        rows = self._database.rows("SELECT digest FROM request_ids WHERE request_id = ?", (request_id,))
        return str(rows[0][0]) if rows else None

    def close(self, digest: str, state: str) -> None:
        """Record the state in which the coordinator closed a request, if that state is final."""
        if state not in MAY_REOPEN:
            sql = "UPDATE request_ids SET final_state = ? WHERE digest = ? AND final_state = ''"
            self._database.execute(sql, (state, digest))

    def final_state(self, digest: str) -> str:
        """Return the state in which the request ended for good, or "" while it may still run."""
        rows = self._database.rows("SELECT final_state FROM request_ids WHERE digest = ?", (digest,))
        return str(rows[0][0]) if rows else ""

    def matching(self, text: str) -> set[str]:
        """Return the digests that a typed request id or digest prefix can mean, forgotten requests included.

        The coordinator chooses request ids and can search for a digest with a given short prefix. If a second
        request matches the same text, the text must become ambiguous and never change its meaning.
        """
        text = "".join(text.split()).lower()
        # `requests` also has the requests that are not bound to an id: malformed ones, and those that reuse
        # an id.
        sql = """SELECT digest FROM request_ids WHERE request_id = ?
            UNION SELECT digest FROM requests WHERE request_id = ?
                AND NOT EXISTS (SELECT 1 FROM request_ids WHERE request_id = ?)"""
        rows = self._database.rows(sql, (text, text, text))
        if len(text) >= _MIN_PREFIX:
            sql = """SELECT digest FROM request_ids WHERE SUBSTR(digest, 1, ?) = ?
                UNION SELECT digest FROM requests WHERE SUBSTR(digest, 1, ?) = ?"""
            rows += self._database.rows(sql, (len(text), text) * 2)
        return {digest for (digest,) in rows}
