"""The state of each node's shares and backups."""

import uuid
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from django.db.models import OuterRef, Q, QuerySet

from tss.models import OPEN_STATES, ReportedSet, Voter
from tss.nodes import backup_status
from vaults import limits
from vaults.models import Holder, Node, NodeKind, Vault
from vaults.representation import is_online
from vaults.selectors import retired_nodes


@dataclass(frozen=True)
class NodeListItem:
    """A row of the node list.

    `groups` is the number of groups in use in which the node holds a share. `behind` and `ahead` count the
    groups for which the node reports an older or a newer share set than the coordinator has. `being_replaced`
    counts the groups in which the node is being replaced, and `unsaved` those whose share is in no backup.
    `backed_up_at` is the time of the node's newest backup, and `drilled_at` the oldest test of its shares.
    """

    node: Node
    groups: int
    behind: int
    ahead: int
    being_replaced: int
    unsaved: int
    backed_up_at: datetime | None
    drilled_at: datetime | None

    @property
    def drill_overdue(self) -> bool:
        return backup_status.is_restore_test_overdue(self.drilled_at)

    @property
    def online(self) -> bool:
        return is_online(self.node)


def select_nodes(organisations: Iterable[uuid.UUID] | None) -> QuerySet[Node]:
    """Select the service signers and the organisations' nodes, unless retired. None means all nodes."""
    rows = Node.objects.exclude(pk__in=retired_nodes()).select_related("owner__user", "organisation")
    if organisations is None:
        return rows
    return rows.filter(Q(organisation__in=organisations) | Q(kind=NodeKind.SERVICE))


def match_involved(vault_ids: limits.VaultIds) -> Q:
    """Match the nodes that a right for these vaults sees: their holders and their open requests' voters."""
    if vault_ids is None:
        return Q()
    holders = Holder.objects.filter(group__vault__in=vault_ids)
    voters = Voter.objects.filter(request__vault__in=vault_ids, request__state__in=OPEN_STATES)
    return Q(pk__in=holders.values("node")) | Q(pk__in=voters.values("node"))


def describe_nodes(nodes: Sequence[Node], vaults: QuerySet[Vault]) -> list[NodeListItem]:
    """Return the state of each node's shares of these vaults."""
    ids = [node.pk for node in nodes]
    held, newest = _holdings_by_node(vaults, ids), backup_status.load_latest_backup_times(ids)
    return [_node_list_item(node, held[node.pk], newest.get(node.pk)) for node in nodes]


def _holdings_by_node(vaults: QuerySet[Vault], node_ids: Sequence[str]) -> dict[str, list[dict[str, Any]]]:
    """Return each node's holder rows in the groups in use, with epochs and backup times."""
    rows = backup_status.select_holders_with_backups().filter(group__vault__in=vaults, node__in=node_ids)
    reported = ReportedSet.objects.filter(group=OuterRef("group"), node=OuterRef("node")).values("epoch")
    held: dict[str, list[dict[str, Any]]] = {node_id: [] for node_id in node_ids}
    for row in rows.values("node", "group__epoch", "status", "backed_up_at", "tested_at", reported=reported):
        held[row["node"]].append(row)
    return held


def _node_list_item(node: Node, rows: list[dict[str, Any]], backed_up_at: datetime | None) -> NodeListItem:
    reported = [(row["reported"], row["group__epoch"]) for row in rows if row["reported"] is not None]
    tests = [row["tested_at"] for row in rows]
    return NodeListItem(
        node,
        groups=len(rows),
        behind=sum(epoch < current_epoch for epoch, current_epoch in reported),
        ahead=sum(epoch > current_epoch for epoch, current_epoch in reported),
        being_replaced=sum(row["status"] == "Changed" for row in rows),
        unsaved=sum(row["backed_up_at"] is None for row in rows),
        backed_up_at=backed_up_at,
        drilled_at=min(tests) if tests and all(tests) else None,
    )
