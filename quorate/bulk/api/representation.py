"""The responses for bulk changes and off-boarding, built from their rows."""

from typing import Any

from quorate.bulk import progress
from quorate.bulk.api import responses
from quorate.bulk.offboarding import Inventory, Share
from quorate.dashboard.models import BulkItem
from vaults.representation import to_milliseconds


def summary(change: Any) -> responses.BulkChangeSummary:
    """Serialize a row of `progress.select_changes`."""
    return {
        "bulk_change_id": str(change.pk),
        "type": change.type,
        "external_id": change.external_id,
        "description": change.description,
        "state": progress.get_state(change),
        "open": change.open,
        "succeeded": change.succeeded,
        "failed": progress.count_failed(change),
        "created_timestamp": to_milliseconds(change.created_at),
    }


def item(row: BulkItem) -> responses.BulkItem:
    return {
        "stage": row.stage,
        "vault_id": str(row.vault_id) if row.vault_id else None,
        "vault_name": row.vault_name,
        "group_type": row.group_type,
        "key_share_holder_group_id": str(row.group_id) if row.group_id else None,
        "tss_request_id": row.request_id,
        "state": row.state,
        "state_reason": progress.explain_item(row),
    }


def inventory(found: Inventory) -> responses.Offboarding:
    return {
        "member_id": str(found.member.pk),
        "state": found.state,
        "missing": found.missing,
        "tss_node_ids": [each.pk for each in found.nodes],
        "shares": list(map(_share, found.shares)),
        "credentials": [
            {"kind": each.kind, "id": str(each.row.pk), "name": each.row.name, "own": each.is_own}
            for each in found.credentials
        ],
        "tss_request_ids": [each.pk for each in found.requests],
        "approver_vault_ids": [str(each.pk) for each in found.approver_in],
        "bulk_change_ids": [str(each.pk) for each in found.changes],
    }


def _share(share: Share) -> responses.LeaverShare:
    return {
        "vault_id": str(share.group.vault_id),
        "vault_name": share.group.vault.name,
        "key_share_holder_group_id": str(share.group.pk),
        "group_type": share.group.type,
        "epoch": share.epoch,
        "tss_node_id": share.node.pk,
        "retired": share.is_retired,
        "backup_timestamp": to_milliseconds(share.backed_up_at) if share.backed_up_at else None,
        "not_erased": [each.pk for each in share.keepers],
    }
