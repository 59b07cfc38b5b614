"""The signing protocols that this node has seen other nodes run, in their signed messages."""

from collections.abc import Iterable

from signers.store.engine.rows import Table, insert


class PeerProtocols(Table):
    """The `peer_protocols` table, which protects against a downgrade to an older protocol."""

    def add(self, protocol: str, node_ids: Iterable[str]) -> None:
        # Reading first saves a commit for every signature but the first.
        for node_id in set(node_ids) - self.nodes_that_ran(protocol):
            insert(self._database, "peer_protocols", {"protocol": protocol, "node_id": node_id}, once=True)

    def nodes_that_ran(self, protocol: str) -> set[str]:
        return set(self._column("SELECT node_id FROM peer_protocols WHERE protocol = ?", protocol))
