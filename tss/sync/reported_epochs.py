"""Detection of a database that is behind the nodes' share sets, because it was restored from an old dump.

The holders' stores are the source of truth for share sets, and the nodes report their epochs to it. While
a node reports a later set than the database has, the vault's requests do not start, so that no epoch is
created twice. `tss.restore` recovers the missing sets.

A holder can lie about its epoch. The reporting holders are therefore shown to users, and a holder that is
being replaced is ignored, so that it cannot block its own replacement.
"""

import uuid
from collections.abc import Mapping

from django.db.models import Exists, Max, OuterRef, Q
from django.db.models.functions import Coalesce

from foundation.audit import throttle
from tss.models import Ceremony, CeremonyState, ReportedSet
from tss.sync import proof_cache
from tss.vault_snapshot import select_epochs_ahead
from vaults.actors import Actor
from vaults.models import Group, Node
from vaults.selectors import parse_id
from wire.node_api.node_api_limits import MAX_EPOCHS


def explain_database_behind(vault_id: uuid.UUID) -> str:
    """Return a message if a holder reports a later share set of the vault than the database has, else ""."""
    for epoch, stored_epoch, _ in select_epochs_ahead(vault_id):
        return (
            f"the nodes have newer key shares (epoch {epoch}) than the coordinator's database records "
            f"(epoch {stored_epoch}), and the coordinator is restoring the missing records from the nodes"
        )
    return ""


def list_nodes_ahead(vault_id: uuid.UUID) -> list[str]:
    """Return the ids of the nodes that report a later share set of the vault than the database has."""
    return sorted({node_id for _, _, node_id in select_epochs_ahead(vault_id)})


def compare_epochs(node: Node, epochs: Mapping[str, int], *, partial: bool = False) -> set[uuid.UUID]:
    """Record the node's groups for which it reports a different epoch than the database has.

    `epochs` maps group ids to the epoch of the newest certified set in the node's store. An omitted group
    means that the node has no set of it, unless the report is `partial` or has the maximum number of groups.
    Returns the ids of the vaults in which the epochs differ, or cannot be compared yet.
    """
    claimed = {key: epoch for text, epoch in epochs.items() if (key := parse_id(text)) is not None}
    # While a ceremony can still succeed, the nodes may have its certificate before the coordinator does. The
    # states are combined with OR and not with IN, because each has its own partial index, without which the
    # query reads every ceremony.
    is_unfinished = Q(state=CeremonyState.OPEN) | Q(state=CeremonyState.STALLED)
    unfinished = Ceremony.objects.filter(is_unfinished, vault=OuterRef("vault"), changes_shares=True)
    held = Group.objects.filter(holders__node=node, retired_at=None).select_related("vault")
    if partial or len(epochs) >= MAX_EPOCHS:
        held = held.filter(pk__in=list(claimed))
    groups = list(held.annotate(known=Coalesce(Max("share_sets__epoch"), 0), is_changing=Exists(unfinished)))
    in_sync, verified_epochs = (
        set[uuid.UUID](),
        proof_cache.load_verified_epochs(node, [group.pk for group in groups]),
    )
    for group in groups:
        if group.is_changing:
            continue
        epoch = claimed.get(group.pk, 0)
        if epoch < verified_epochs.get(group.pk, 0) and not _is_already_reported(node, group, epoch):
            # The node has just been restored from a backup.
            proof_cache.clear_verified_history(node, group.vault_id)
        if epoch == group.known:
            in_sync.add(group.pk)
        else:
            _record_reported_epoch(node, group, epoch, group.known)
    ReportedSet.objects.filter(node=node, group__in=in_sync).delete()
    return {group.vault_id for group in groups if group.pk not in in_sync}


def _is_already_reported(node: Node, group: Group, epoch: int) -> bool:
    return ReportedSet.objects.filter(group=group, node=node, epoch=epoch).exists()


def _record_reported_epoch(node: Node, group: Group, epoch: int, stored_epoch: int) -> None:
    """Store the node's reported epoch, and write an audit event if it is ahead of the database."""
    ReportedSet.objects.update_or_create(group=group, node=node, defaults={"epoch": epoch})
    if epoch > stored_epoch and throttle.should_record(("later_set", node.pk, group.pk)):
        Actor.of_node(node).record_audit_event(
            "share_set.missing",
            f"group:{group.pk}",
            {"epoch": epoch, "known": stored_epoch},
            group.vault.organisation_id,
        )
