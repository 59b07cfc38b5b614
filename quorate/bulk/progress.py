"""Queries for the progress of bulk changes. Each counts and lists only the vaults that the reader sees."""

from typing import Any
from uuid import UUID

from django.db.models import Count, Q, QuerySet

from quorate.dashboard.models import BulkChange, BulkItem
from tss.models import OPEN_STATES, State
from vaults import limits

OPEN, SUCCEEDED, INCOMPLETE = STATES = ("Open", "Succeeded", "Incomplete")


def select_changes(organisation_id: UUID, vault_ids: limits.VaultIds) -> QuerySet[Any]:
    """Select the changes, with the numbers of their items in `total`, `open` and `succeeded`."""
    rows = BulkChange.objects.filter(
        limits.in_vaults(vault_ids, "items__vault"), organisation=organisation_id
    )
    has_task = Q(items__task__gt="")
    return rows.defer("parameters").annotate(
        total=Count("items"),
        open=Count("items", filter=has_task | Q(items__request__state__in=OPEN_STATES)),
        succeeded=Count("items", filter=~has_task & Q(items__request__state=State.SUCCEEDED)),
    )


def count_failed(change: Any) -> int:
    """Return the number of items that have ended without success, for a row of `select_changes`."""
    return int(change.total - change.open - change.succeeded)


def get_state(change: Any) -> str:
    return OPEN if change.open else INCOMPLETE if count_failed(change) else SUCCEEDED


def list_items(change_id: UUID, vault_ids: limits.VaultIds) -> list[BulkItem]:
    """Return the items in their order, with their vaults' names and their requests' states."""
    rows = BulkItem.objects.filter(limits.in_vaults(vault_ids), change=change_id).order_by("pk")
    own = ("change", "stage", "attempt", "new_name", "group_type", "group", "task", "problem")
    related = ("vault__name", "request__state", "request__state_reason")
    return list(rows.select_related("vault", "request").only(*own, *related))


def explain_item(item: BulkItem) -> str:
    """Return why the item has not succeeded, or "" if nothing has gone wrong."""
    if item.state in ("Planned", State.SUCCEEDED, *OPEN_STATES):
        return ""
    return item.problem or (item.request.state_reason if item.request else "")
