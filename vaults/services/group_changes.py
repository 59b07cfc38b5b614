"""Services that change an existing group: deletion, promotion, holder replacement and the Refresh schedule.

`supersede_main` and `promote_group` are steps of a larger action. They run in its transaction, and that
action writes the audit event. `tss.services.guarded_group_changes` checks for conflicting TSS requests before
it calls these services.
"""

from collections.abc import Callable, Sequence
from datetime import timedelta

from django.db import transaction
from django.db.models import Q, QuerySet
from django.utils import timezone

from foundation.db import batched_writes
from vaults import row_counts, selectors
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Holder, HolderStatus, Node, NodeKind
from vaults.revocations import changes
from vaults.services.groups import count_group, is_usable, record_group_change, unavailable_node_ids
from vaults.services.vaults import lock_vaults

MAX_REFRESH_DAYS = 365
_CONFLICT_MESSAGE = "The group was just changed by another request. Reload the group and try again."


def retire_group(*, actor: Actor, group: Group, rows: Callable[[], None] | None = None) -> Group:
    """Mark a group as deleted. No node is notified and no share is erased (R16).

    Raises ServiceError 2029 for the active Main group, without which nobody could approve changes to the
    vault. A vault with a key therefore always has an active Main group that can sign. `rows` is a callback,
    as in `replace_holders`.
    """
    if group.type == GroupType.MAIN and group.status == GroupStatus.VALID:
        raise wrong_state("The vault's active MainGroup cannot be deleted. Promote another group first.")
    with transaction.atomic():
        _retire(group, status=group.status)
        if rows is not None:
            rows()
        record_group_change(actor=actor, group=group, action="deleted", detail={"type": group.type})
    return group


def undelete_group(*, actor: Actor, group: Group, rows: Callable[[], None]) -> None:
    """Put a deleted group back in the locked vault. Raises ServiceError 2029 unless it has live shares."""
    if not selectors.deleted_groups().contains(group):
        raise wrong_state(
            "The group cannot be put back, because it never had shares, or because an Erase, a Recovery or a "
            "RoleChange has ended it. Create a new group instead."
        )
    _compare_and_swap(Group.objects.filter(pk=group.pk, retired_at=group.retired_at), retired_at=None)
    group.retired_at = None
    count_group(group)
    rows()
    actor.record_change("group.undeleted", group, {"vault_id": str(group.vault_id), "type": group.type})


def supersede_main(group: Group) -> None:
    """Retire a Main group that another group replaces. Raises ServiceError 2029 if it is not active."""
    if group.type != GroupType.MAIN or group.status != GroupStatus.VALID:
        raise wrong_state("The group is not the vault's active MainGroup.")
    _retire(group, status=GroupStatus.UNAVAILABLE)


def promote_group(*, group: Group, main: Group, keep_main: bool) -> None:
    """Make `group` the vault's Main group in place of `main` (R16).

    With `keep_main` the old Main group becomes a SigningGroup, and otherwise it is retired. The manifests
    keep their roles until the shares next change, and the nodes rely on the approved request. Raises
    ServiceError 2029 if either group was changed concurrently.
    """
    if keep_main:
        _change_type(main, GroupType.SIGNING)
    else:
        supersede_main(main)
    _change_type(group, GroupType.MAIN)


def replace_holder(
    *, actor: Actor, holder: Holder, new_tss_node_id: str, rows: Callable[[], None] | None = None
) -> Holder:
    """Call `replace_holders` for one holder, and return that holder."""
    replace_holders(actor=actor, holders=[holder], new_tss_node_id=new_tss_node_id, rows=rows)
    return holder


def replace_holders(
    *,
    actor: Actor,
    holders: Sequence[Holder],
    new_tss_node_id: str,
    rows: Callable[[], None] | None = None,
) -> None:
    """Choose the node that replaces `holders` of one node in the next Recovery or change of members (R6).

    Passing that node's own id cancels an earlier choice. `rows` is a callback that writes related changes.
    It runs before the audit event, which must wait for all other writers of the audit log. Raises
    ServiceError 2006 with the invalid field, or 2029 if a group has no shares or a holder's row is gone.
    """
    [old_id] = {each.node_id for each in holders}
    groups = [each.group for each in holders]
    with transaction.atomic():
        lock_vaults([each.vault for each in groups])
        _check_active(*groups)
        node = None if new_tss_node_id == old_id else _validate_replacement(holders, new_tss_node_id)
        status = HolderStatus.VALID if node is None else HolderStatus.CHANGED
        stored = Holder.objects.filter(pk__in=[each.pk for each in holders])
        # A row may be gone, because a change of shares recreates the group's holder rows.
        if stored.update(replacement=node, status=status) < len(holders):
            raise wrong_state(_CONFLICT_MESSAGE)
        changes.note_all("holder", map(name_holder, holders), new_tss_node_id)
        if rows is not None:
            rows()
        detail = {"tss_node_id": old_id, "new_tss_node_id": new_tss_node_id}
        with batched_writes():
            for group in groups:
                record_group_change(actor=actor, group=group, action="holder_changed", detail=detail)
    for holder in holders:
        holder.replacement, holder.status = node, status


def name_holder(holder: Holder) -> str:
    """Return a holder's subject in the record of withdrawn access, which has no room for a whole node id."""
    return f"{holder.group_id.hex}@{holder.node_id[:40]}"


def schedule_refresh(*, actor: Actor, group: Group, every_days: int | None) -> Group:
    """Schedule a Refresh of the group every `every_days` days, counted from now. None ends the schedule.

    Raises ServiceError 2006 or 2029.
    """
    if every_days is not None and not 1 <= every_days <= MAX_REFRESH_DAYS:
        raise invalid("every_days", f"must be between 1 and {MAX_REFRESH_DAYS}, or null")
    _check_active(group)
    group.refresh_every = None if every_days is None else timedelta(days=every_days)
    group.next_refresh_at = None if group.refresh_every is None else timezone.now() + group.refresh_every
    with transaction.atomic():
        _compare_and_swap(
            _select_active(group), refresh_every=group.refresh_every, next_refresh_at=group.next_refresh_at
        )
        record_group_change(
            actor=actor, group=group, action="refresh_scheduled", detail={"every_days": every_days}
        )
    return group


def _validate_replacement(holders: Sequence[Holder], tss_node_id: str) -> Node:
    """Return the node `tss_node_id` if it may replace all `holders`. Raises ServiceError 2006 otherwise."""
    groups = [each.group for each in holders]
    others = Holder.objects.filter(group__in=groups).exclude(node=holders[0].node_id)
    node = Node.objects.filter(pk=tss_node_id).first()
    if node is None or not all(is_usable(node, each.vault) for each in groups):
        raise invalid("new_tss_node_id", "the node does not exist or is not available to this organisation")
    if others.filter(Q(node=node) | Q(replacement=node)).exists():
        raise invalid("new_tss_node_id", "the node is already a holder or a replacement in this group")
    if node.kind == NodeKind.SERVICE and others.filter(node__kind=NodeKind.SERVICE).exists():
        raise invalid("new_tss_node_id", "the group already has a service signer (a holder of type Cobo)")
    held = set(Holder.objects.filter(node=node).values_list("group__vault", flat=True))
    if any(x.vault_id in held and node.pk in unavailable_node_ids(x.vault, x.type) for x in groups):
        raise invalid(
            "new_tss_node_id",
            "the node is in another group of the vault, and the vault policy forbids shared nodes",
        )
    return node


def _select_active(*groups: Group) -> QuerySet[Group]:
    return selectors.groups_in_use().filter(pk__in=[each.pk for each in groups])


def _check_active(*groups: Group) -> None:
    if _select_active(*groups).count() < len(groups):
        raise wrong_state("The group has no active key shares.")


def _retire(group: Group, *, status: str) -> None:
    """Retire the group with the given status, end its Refresh schedule and remove it from the list totals."""
    now = timezone.now()
    # `participants` is compared too, because that number is subtracted from the totals.
    unchanged = Group.objects.filter(
        pk=group.pk,
        type=group.type,
        status=group.status,
        participants=group.participants,
        retired_at=None,
    )
    _compare_and_swap(unchanged, status=status, retired_at=now, refresh_every=None, next_refresh_at=None)
    count_group(group, -1)
    group.status, group.retired_at = status, now
    group.refresh_every = group.next_refresh_at = None


def _change_type(group: Group, type: GroupType) -> None:
    _compare_and_swap(_select_active(group).filter(type=group.type), type=type)
    row_counts.increment(selectors.groups_scope(group.vault_id, group.type), -1)
    row_counts.increment(selectors.groups_scope(group.vault_id, type))
    group.type = type


def _compare_and_swap(unchanged: QuerySet[Group], **changes: object) -> None:
    """Update the group if it still matches the filter `unchanged`. Raises ServiceError 2029 otherwise."""
    if unchanged.update(**changes) != 1:
        raise wrong_state(_CONFLICT_MESSAGE)
