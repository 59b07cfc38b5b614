"""Services that change an existing group: deletion, promotion, holder replacement and the Refresh schedule.

`supersede_main` and `promote_group` are steps of a larger action. They run in its transaction, and that
action writes the audit event. `tss.services.guarded_group_changes` checks for conflicting TSS requests before
it calls these services.
"""

from collections.abc import Callable
from datetime import timedelta

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from vaults import row_counts, selectors
from vaults.actors import Actor
from vaults.errors import invalid, wrong_state
from vaults.models import Group, GroupStatus, GroupType, Holder, HolderStatus, Node, NodeKind
from vaults.revocations import changes
from vaults.services.groups import count_group, is_usable, record_group_change, unavailable_node_ids
from vaults.services.vaults import lock_vault

MAX_REFRESH_DAYS = 365
_CONFLICT_MESSAGE = "The group was just changed by another request. Reload the group and try again."


def retire_group(*, actor: Actor, group: Group, rows: Callable[[], None] | None = None) -> Group:
    """Mark a group as deleted. No node is notified and no share is erased (R16).

    Raises ServiceError 2029 for the active Main group, without which nobody could approve changes to the
    vault. A vault with a key therefore always has an active Main group that can sign. `rows` is a callback,
    as in `replace_holder`.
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
    detail = {"vault_id": str(group.vault_id), "type": group.type}
    actor.record_audit_event("group.undeleted", f"group:{group.id}", detail, group.vault.organisation_id)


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
    *,
    actor: Actor,
    holder: Holder,
    new_tss_node_id: str,
    rows: Callable[[], None] | None = None,
) -> Holder:
    """Choose the node that replaces `holder` in the next Recovery or change of members (R6).

    Passing the holder's own node id cancels an earlier choice. `rows` is a callback that writes related
    changes. It runs before the audit event, which must wait for all other writers of the audit log. Raises
    ServiceError 2006 with the invalid field, or 2029 if the group has no shares or the holder has already
    been replaced.
    """
    group = holder.group
    with transaction.atomic():
        lock_vault(group.vault)
        _check_active(group)
        replacement = (
            None if new_tss_node_id == holder.node_id else _validate_replacement(holder, new_tss_node_id)
        )
        holder.replacement = replacement
        holder.status = HolderStatus.VALID if replacement is None else HolderStatus.CHANGED
        # The row may be gone, because a change of shares recreates the group's holder rows.
        if not Holder.objects.filter(pk=holder.pk).update(replacement=replacement, status=holder.status):
            raise wrong_state(_CONFLICT_MESSAGE)
        changes.note("holder", name_holder(holder), new_tss_node_id)
        if rows is not None:
            rows()
        detail = {"tss_node_id": holder.node_id, "new_tss_node_id": new_tss_node_id}
        record_group_change(actor=actor, group=group, action="holder_changed", detail=detail)
    return holder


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
            _active_row(group), refresh_every=group.refresh_every, next_refresh_at=group.next_refresh_at
        )
        record_group_change(
            actor=actor, group=group, action="refresh_scheduled", detail={"every_days": every_days}
        )
    return group


def _validate_replacement(holder: Holder, tss_node_id: str) -> Node:
    """Return the node `tss_node_id` if it may replace `holder`. Raises ServiceError 2006 otherwise."""
    group = holder.group
    others = Holder.objects.filter(group=group).exclude(pk=holder.pk).select_related("node", "replacement")
    node = Node.objects.filter(pk=tss_node_id).first()
    if node is None or not is_usable(node, group.vault):
        raise invalid("new_tss_node_id", "the node does not exist or is not available to this organisation")
    if any(node in (other.node, other.replacement) for other in others):
        raise invalid("new_tss_node_id", "the node is already a holder or a replacement in this group")
    if node.kind == NodeKind.SERVICE and any(other.node.kind == NodeKind.SERVICE for other in others):
        raise invalid("new_tss_node_id", "the group already has a service signer (a holder of type Cobo)")
    if node.pk in unavailable_node_ids(group.vault, group.type):
        raise invalid(
            "new_tss_node_id",
            "the node is in another group of the vault, and the vault policy forbids shared nodes",
        )
    return node


def _active_row(group: Group) -> QuerySet[Group]:
    return Group.objects.filter(pk=group.pk, status=GroupStatus.VALID, retired_at=None)


def _check_active(group: Group) -> None:
    if not _active_row(group).exists():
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
    _compare_and_swap(_active_row(group).filter(type=group.type), type=type)
    row_counts.increment(selectors.groups_scope(group.vault_id, group.type), -1)
    row_counts.increment(selectors.groups_scope(group.vault_id, type))
    group.type = type


def _compare_and_swap(unchanged: QuerySet[Group], **changes: object) -> None:
    """Update the group if it still matches the filter `unchanged`. Raises ServiceError 2029 otherwise."""
    if unchanged.update(**changes) != 1:
        raise wrong_state(_CONFLICT_MESSAGE)
