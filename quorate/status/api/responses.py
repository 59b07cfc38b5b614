"""Response types for the status of vaults and nodes. Their names and texts appear in the OpenAPI document."""

from typing import Annotated, TypedDict

from tss.responses import VaultBackups
from vaults.responses import Count, Cursors, KeyShareHolderGroup, NodeId, Timestamp, Uuid, Vault, doc, one_of


class VaultHealth(TypedDict):
    """The most urgent fact about a vault, as in the web console. The wording may change."""

    level: Annotated[str, one_of("good", "warn", "bad")]
    label: str
    message: str


class VaultFreeze(TypedDict):
    tss_node_id: NodeId
    reason: str
    created_timestamp: Timestamp


class NodeBan(TypedDict):
    """A node's report that it refuses ECDSA signing with another holder, until the group has new shares."""

    key_share_holder_group_id: Uuid
    tss_node_id: NodeId
    banned_node_id: NodeId


class VaultStatus(Vault):
    labels: list[str]
    health: VaultHealth
    can_sign: Annotated[
        bool, doc("Whether the nodes could sign now. `health` also covers requesters and ECDSA")
    ]
    restored: Annotated[bool, doc("Whether transfers wait for the nodes after a restore of the database")]
    freezes: Annotated[list[VaultFreeze], doc("The freezes in force, oldest first")]
    bans: list[NodeBan]
    backups: VaultBackups
    awaiting_approval: Annotated[Count, doc("The number of requests that await approval")]


class GroupStatus(KeyShareHolderGroup):
    vault_name: str
    shares_timestamp: Annotated[Timestamp | None, doc("When the group's current shares were made")]


class GroupStatusPage(TypedDict):
    data: list[GroupStatus]
    pagination: Cursors


class VaultStatusPage(TypedDict):
    data: list[VaultStatus]
    pagination: Cursors


class NodeStatus(TypedDict):
    """A signer node. The counts cover only the vaults that the client may read."""

    tss_node_id: NodeId
    name: str
    type: Annotated[str, one_of("API", "Cobo"), doc("`Cobo` for a service signer, `API` for any other node")]
    owner_id: Uuid | None
    owner_name: str | None
    owner_disabled: Annotated[bool, doc("If true, no vault's health counts the node or its backups")]
    software: str
    online: bool
    last_seen_timestamp: Timestamp | None
    shares: Annotated[Count, doc("The number of groups in use in which the node is a holder")]
    shares_behind: Annotated[Count, doc("Shares that are older than the coordinator's share set")]
    shares_ahead: Annotated[Count, doc("Shares that are newer than the coordinator's share set")]
    shares_being_replaced: Count
    shares_without_backup: Count
    backup_timestamp: Timestamp | None
    drill_timestamp: Annotated[Timestamp | None, doc("Since when all its shares have passed a restore test")]
    drill_overdue: bool


class NodeStatusPage(TypedDict):
    data: list[NodeStatus]
    pagination: Cursors
