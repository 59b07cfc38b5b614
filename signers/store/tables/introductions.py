"""Stored introductions: signed statements that a holder has pinned another node."""

from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import Table, insert
from wire.holders.introduction import SignedIntroduction


class IntroductionStore(Table):
    """The `introductions` table, with this node's own introductions and those that it has received.

    `signers/checks/holders/introduced_nodes.py` decides on every check which of them count.
    """

    def __init__(self, database: NodeDatabase) -> None:
        super().__init__(database)
        self._added_count = 0

    def add(self, introduction: SignedIntroduction, *, delivered: bool = True) -> bool:
        """Store an introduction, and return whether it is new. `delivered` says whether the coordinator has
        it.
        """
        row = {
            "digest": introduction.digest.hex(),
            "node_id": introduction.node_id,
            "introducer": introduction.introducer,
            "word": introduction.encode().decode(),
            "delivered": int(delivered),
        }
        new = insert(self._database, "introductions", row, once=True)
        self._added_count += new
        return new

    def for_request(self, digest: str) -> list[SignedIntroduction]:
        """Return the introductions for a request."""
        sql = "SELECT word FROM introductions WHERE digest = ? ORDER BY node_id, introducer"
        return [SignedIntroduction.from_text(text) for text in self._column(sql, digest)]

    def introducers_by_node(self) -> dict[str, list[str]]:
        """Return, for each introduced node id, the ids of all holders who have introduced it."""
        sql = "SELECT DISTINCT node_id, introducer FROM introductions ORDER BY node_id, introducer"
        introducers: dict[str, list[str]] = {}
        for node_id, introducer in self._rows(sql):
            introducers.setdefault(node_id, []).append(introducer)
        return introducers

    def deliver_again(self, own_id: str) -> None:
        """Mark this node's own introductions as undelivered, because the coordinator may have lost them."""
        self._execute("UPDATE introductions SET delivered = 0 WHERE introducer = ?", own_id)

    def forget(self, digest: str) -> None:
        """Delete the introductions for a closed request, unless the request itself is still stored."""
        sql = "DELETE FROM introductions WHERE digest = ? AND digest NOT IN (SELECT digest FROM requests)"
        self._execute(sql, digest)

    def revision(self) -> int:
        """Return a value that changes whenever this process stores a new introduction."""
        return self._added_count
