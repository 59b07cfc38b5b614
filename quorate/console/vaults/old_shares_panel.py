"""The panel of a vault's page about old key shares: what their erasure waits for."""

from collections.abc import Sequence
from dataclasses import dataclass

from tss.models import ShareSet
from tss.nodes.saved_shares import list_awaited_nodes
from tss.reports.pending_erasures import PendingErasure, list_pending_erasures
from vaults.models import GroupType, Node, Vault


@dataclass(frozen=True)
class OldSharesPanel:
    """The names of the nodes whose erasure is `overdue` or whose backup is `awaited`."""

    overdue: Sequence[str]
    awaited: Sequence[str]


def load_old_shares_panel(vault: Vault) -> OldSharesPanel:
    """Return what the vault's page says about old shares."""
    pending = list(list_pending_erasures(vault))
    overdue = sorted({node.name for each in pending if each.is_overdue for node in each.nodes})
    return OldSharesPanel(overdue, _list_awaited(vault, pending) if vault.history_tip else ())


def _list_awaited(vault: Vault, pending: Sequence[PendingErasure]) -> list[str]:
    node_ids: set[str] = set()
    main = ShareSet.objects.filter(group__vault=vault, active=True, group__type=GroupType.MAIN)
    # Each group's oldest pending set comes last. The Main group succeeds the last set of an ended group.
    for group, epoch in {each.share_set.group: each.share_set.epoch for each in reversed(pending)}.items():
        successor = group.share_sets.filter(epoch__gt=epoch).order_by("epoch").last() or main.first()
        node_ids |= set(list_awaited_nodes(vault, successor) if successor else ())
    return sorted(Node.objects.filter(pk__in=node_ids).values_list("name", flat=True))
