"""Trust anchors for the vaults that people create while the demo stays up.

A node joins an existing key only after its operator has confirmed the vault's trust anchor with a holder
(R6). The demo operates its own nodes, so it does that for them. It reads only the nodes' stores, and never
asks the coordinator.
"""

from collections.abc import Callable, Sequence
from contextlib import closing

from quickstart.nodes import DemoNode, DemoNodeError
from signers.workflow.node import open_store


class TrustAnchors:
    """A helper that copies missing trust anchors to demo nodes from the demo node that holds the key."""

    def __init__(self, list_nodes: Callable[[], Sequence[DemoNode]], echo: Callable[[str], None]) -> None:
        self._list_nodes, self._echo = list_nodes, echo
        self._reported: set[str] = set()

    def confirm(self) -> None:
        """Pin the anchor of each vault for which a node has refused a request with `no_anchor`."""
        for node in self._list_nodes():
            for vault_id in _unknown_vaults(node):
                try:
                    self._copy_anchor(vault_id, node)
                except DemoNodeError as error:
                    # The next round tries again.
                    self._report_once(
                        f"{node.name} could not pin the trust anchor of vault {vault_id}: {error}"
                    )

    def _copy_anchor(self, vault_id: str, joining: DemoNode) -> None:
        holder = next((node for node in self._list_nodes() if _holds_key(node, vault_id)), None)
        if holder is None:
            self._report_once(
                f"No demo node has a key share of vault {vault_id}. To let {joining.name} join it, run "
                f"{joining.shell_command('anchor', 'join', vault_id)}"
            )
            return
        joining.pin_anchor(holder.export_anchor(vault_id))
        self._echo(
            f"{joining.name} pinned the trust anchor of vault {vault_id}, copied from {holder.name}'s node."
        )

    def _report_once(self, line: str) -> None:
        if line not in self._reported:
            self._reported.add(line)
            self._echo(line)


def _unknown_vaults(node: DemoNode) -> set[str]:
    """Return the ids of the vaults whose requests the node refused, and whose anchor it still lacks."""
    # The store is read directly, because a command for each node every second would keep a processor busy.
    with closing(open_store(node.folder)) as store:
        vault_ids = {vault_id for _digest, vault_id in store.requests.refused_as("no_anchor")}
        return {vault_id for vault_id in vault_ids if store.anchors.unauthenticated(vault_id) is None}


def _holds_key(node: DemoNode, vault_id: str) -> bool:
    with closing(open_store(node.folder)) as store:
        if store.anchors.unauthenticated(vault_id) is None:
            return False
    return any(key["vault_id"] == vault_id for key in node.held_keys())
