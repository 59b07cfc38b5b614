"""Words of holders' nodes that their operators have pinned others (wire.introduction): this node's own, and
those that it has heard."""

from signers.store.database import Database, Row
from signers.store.rows import insert
from wire.canonical import canonical_bytes, parse_json
from wire.introduction import Introduction


class Introductions:
    """By request. Whose word counts is judged each time (signers.checks.introduced)."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._kept = 0

    def keep(self, word: Introduction, *, delivered: bool = True) -> bool:
        """True for a new one; delivered: whether the coordinator has it."""
        row = {
            "digest": word.digest.hex(),
            "node_id": word.node_id,
            "introducer": word.introducer,
            "word": canonical_bytes(word.to_json()).decode(),
            "delivered": int(delivered),
        }
        new = insert(self._database, "introductions", row, once=True)
        self._kept += new
        return new

    def of(self, digest: str) -> list[Introduction]:
        """Those for a request."""
        sql = "SELECT word FROM introductions WHERE digest = ? ORDER BY node_id, introducer"
        return [_word(row) for row in self._database.rows(sql, (digest,))]

    def all(self) -> dict[str, list[str]]:
        """Node id -> who has introduced it, ever."""
        sql = "SELECT DISTINCT node_id, introducer FROM introductions ORDER BY node_id, introducer"
        found: dict[str, list[str]] = {}
        for node_id, introducer in self._database.rows(sql):
            found.setdefault(node_id, []).append(introducer)
        return found

    def deliver_again(self, own_id: str) -> None:
        """The coordinator may have lost what this node said."""
        self._database.execute("UPDATE introductions SET delivered = 0 WHERE introducer = ?", (own_id,))

    def forget(self, digest: str) -> None:
        """The request has ended. What was said for one that this node had no part in goes with it."""
        sql = "DELETE FROM introductions WHERE digest = ? AND digest NOT IN (SELECT digest FROM requests)"
        self._database.execute(sql, (digest,))

    def revision(self) -> int:
        """Changes with each new one, in the process that keeps it."""
        return self._kept


def _word(row: Row) -> Introduction:
    return Introduction.from_json(parse_json(row[0].encode()))
