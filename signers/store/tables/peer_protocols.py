"""The signing protocols that this node has seen other nodes run, in their signed messages."""

from collections.abc import Iterable

from signers.store.engine.database import NodeDatabase
from signers.store.engine.rows import insert


class PeerProtocols:
    """The `peer_protocols` table, which protects against a downgrade to an older protocol."""

    def __init__(self, database: NodeDatabase) -> None:
        self._database = database

    def add(self, protocol: str, node_ids: Iterable[str]) -> None:
        # Reading first saves a commit for every signature but the first.
        for node_id in set(node_ids) - self.nodes_that_ran(protocol):
            insert(self._database, "peer_protocols", {"protocol": protocol, "node_id": node_id}, once=True)

    def nodes_that_ran(self, protocol: str) -> set[str]:
        rows = self._database.rows("SELECT node_id FROM peer_protocols WHERE protocol = ?", (protocol,))
        return {node_id for (node_id,) in rows}
