"""Response types for bulk changes and off-boarding. Their names and texts appear in the OpenAPI document."""

from typing import Annotated, TypedDict

from quorate.bulk import offboarding, progress
from quorate.dashboard.models import BulkType
from tss.models import State
from vaults.responses import Count, Cursors, GroupTypeName, NodeId, Timestamp, Uuid, doc, one_of


class BulkChangeSummary(TypedDict):
    """The same change in many vaults. The counts cover only the vaults that the client may read."""

    bulk_change_id: Uuid
    type: Annotated[str, one_of(*BulkType.values)]
    external_id: str
    description: str
    state: Annotated[str, one_of(*progress.STATES), doc("`Incomplete` has ended with a failed item")]
    open: Count
    succeeded: Count
    failed: Count
    created_timestamp: Timestamp


class BulkChangePage(TypedDict):
    data: list[BulkChangeSummary]
    pagination: Cursors


class BulkItem(TypedDict):
    """One request of a bulk change. An id is null until its object exists."""

    stage: Count
    vault_id: Uuid | None
    vault_name: str
    group_type: GroupTypeName
    key_share_holder_group_id: Uuid | None
    tss_request_id: str | None
    state: Annotated[str, one_of("Planned", "NotRequested", *State.values)]
    state_reason: str


class BulkChange(BulkChangeSummary):
    items: list[BulkItem]


class NewBulkChangeResult(BulkChange):
    warnings: list[str]


class LeaverShare(TypedDict):
    """A share that is in use, or a retired share for which enough other shares may be left."""

    vault_id: Uuid
    vault_name: str
    key_share_holder_group_id: Uuid
    group_type: GroupTypeName
    epoch: Count
    tss_node_id: NodeId
    retired: bool
    backup_timestamp: Timestamp | None
    not_erased: Annotated[list[NodeId], doc("The other nodes that still have a share of a retired set")]


class LeaverCredential(TypedDict):
    kind: Annotated[str, one_of("api_key", "read_token", "rpc_key")]
    id: Uuid
    name: str
    own: Annotated[bool, doc("If false, the member created it for another, and only `revoke` ends it")]


class Offboarding(TypedDict):
    """Everything that a member has, and the progress of their off-boarding."""

    member_id: Uuid
    state: Annotated[str, one_of(*offboarding.STATES)]
    missing: Annotated[
        dict[str, Count],
        doc(
            "What keeps it open: `access`, `credentials`, `requests`, `approver_entries`, `replacements` and"
            " `erasures`"
        ),
    ]
    tss_node_ids: list[NodeId]
    shares: list[LeaverShare]
    credentials: list[LeaverCredential]
    tss_request_ids: Annotated[list[str], doc("The open requests that the member made, or gets a share from")]
    approver_vault_ids: Annotated[list[Uuid], doc("The vaults whose policy lists the member as an approver")]
    bulk_change_ids: Annotated[list[Uuid], doc("The bulk changes that replace the member, newest first")]
