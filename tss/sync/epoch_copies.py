"""The coordinator's copy of each node's epochs, which the node's changes keep current.

A group is compared with the database when the node's epoch or the group's share sets change, and then once a
minute for as long as they disagree. A sync request therefore does not read the groups that are settled.
"""

import uuid
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from django.db import transaction
from django.utils import timezone

from foundation.db import CompiledQuery
from tss.models import NodeEpoch, NodeReport, ShareSet
from vaults.models import Group, Holder, Node
from vaults.selectors import parse_id
from wire.node_api.state_changes import StateChanges

# This time is due by the clock of every host.
_AT_ONCE = datetime(2000, 1, 1, tzinfo=UTC)
_RECHECK_INTERVAL = timedelta(minutes=1)

# This query runs in every sync request.
_REPORT = CompiledQuery(lambda node: NodeReport.objects.filter(node=node))


def load_report(node: Node) -> NodeReport:
    """Return how far the node has reported its state. The row is unsaved if it has never reported changes."""
    return next(iter(_REPORT(node=node.pk)), None) or NodeReport(node=node)


def apply_changes(report: NodeReport, changes: StateChanges, epochs: Mapping[str, int]) -> None:
    """Store the epochs that the node of `report` has listed, and mark them for a check.

    If the request does not build on the stored copy, the node is asked again for all its other groups.
    """
    if not changes.epochs_to or (report.epochs_digest == changes.epochs_to.hex() and not epochs):
        return
    claimed = {key: epoch for text, epoch in epochs.items() if (key := parse_id(text)) is not None}
    with transaction.atomic():
        # The lock orders two overlapping requests of the node.
        stored, _ = NodeReport.objects.select_for_update().get_or_create(node_id=report.node_id)
        builds_on = {digest.hex() for digest in (changes.epochs_from, changes.epochs_to) if digest}
        if stored.epochs_digest not in builds_on:
            _forget_epochs(report.node_id)
        # A group that the database lacks is asked for when it is restored (`check_group`).
        rows = [
            NodeEpoch(node_id=report.node_id, group_id=group_id, epoch=claimed[group_id], check_at=_AT_ONCE)
            for group_id in Group.objects.filter(pk__in=claimed).values_list("pk", flat=True)
        ]
        NodeEpoch.objects.bulk_create(
            rows, update_conflicts=True, unique_fields=["node", "group"], update_fields=["epoch", "check_at"]
        )
        NodeReport.objects.filter(node=report.node_id).update(epochs_digest=changes.epochs_to.hex())


def _forget_epochs(node_id: str) -> None:
    """Mark the node's epoch as unknown for every group of which it may have a share."""
    NodeEpoch.objects.filter(node=node_id).update(epoch=None, check_at=_AT_ONCE)
    held = Holder.objects.filter(node=node_id).values_list("group", flat=True)
    former = ShareSet.objects.filter(ceremony__members__node=node_id).values_list("group", flat=True)
    _add_unknown((node_id, group_id) for group_id in held.union(former))


def _add_unknown(pairs: Iterable[tuple[str, uuid.UUID]]) -> None:
    """Add a row without an epoch for each pair of a node id and a group id that has no row yet."""
    rows = [NodeEpoch(node_id=node, group_id=group, check_at=_AT_ONCE) for node, group in pairs]
    NodeEpoch.objects.bulk_create(rows, ignore_conflicts=True, batch_size=1000)


def check_group(group_id: uuid.UUID, node_ids: Collection[str], *, informed: Collection[str] = ()) -> None:
    """Mark a group for a check on these nodes, in the transaction that changes its share sets.

    The nodes in `informed` took part in the change and will report it, so they are checked only later.
    """
    for node_id in sorted(node_ids):
        check_at = timezone.now() + _RECHECK_INTERVAL if node_id in informed else _AT_ONCE
        if not NodeEpoch.objects.filter(node=node_id, group=group_id).update(check_at=check_at):
            _add_unknown([(node_id, group_id)])


def check_vaults(node: Node, vault_ids: Collection[uuid.UUID]) -> None:
    """Mark the node's groups in these vaults for a check, because its full report differs from the database.

    The node may return to the state of the copy, for example from an old backup to its current store. No
    change would then clear the difference that the full report has recorded.
    """
    if vault_ids:
        NodeEpoch.objects.filter(node=node, group__vault__in=vault_ids).update(check_at=_AT_ONCE)


@dataclass(frozen=True)
class EpochCheck:
    """A claim on the check of some of a node's groups, which is repeated at `until` unless they are settled.

    `epochs` has the node's epochs by group id. It includes the other groups of the same vaults, because a
    certificate chain can lead through them.
    """

    node: Node
    group_ids: Collection[uuid.UUID]
    until: datetime
    epochs: dict[str, int]

    def finish(self, unsettled_vaults: Collection[uuid.UUID], *, repeat_at_once: bool) -> None:
        """End the check for all vaults but the unsettled ones. A group that has changed again stays due."""
        rows = NodeEpoch.objects.filter(node=self.node, group__in=self.group_ids, check_at=self.until)
        settled = Group.objects.filter(pk__in=self.group_ids).exclude(vault__in=unsettled_vaults)
        rows.filter(group__in=settled).update(check_at=None)
        if repeat_at_once:
            rows.update(check_at=_AT_ONCE)


def start_check(node: Node, group_ids: Collection[uuid.UUID]) -> EpochCheck:
    """Claim the check of these groups, and load their epochs."""
    until, known = (
        timezone.now() + _RECHECK_INTERVAL,
        NodeEpoch.objects.filter(node=node, epoch__isnull=False),
    )
    # The claim comes before all reads, so a change is either seen by this check or replaces the claim.
    known.filter(group__in=group_ids).update(check_at=until)
    rows = known.filter(group__vault__in=Group.objects.filter(pk__in=group_ids).values("vault"))
    epochs = {str(group_id): epoch or 0 for group_id, epoch in rows.values_list("group", "epoch")}
    return EpochCheck(node, group_ids, until, epochs)
