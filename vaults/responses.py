"""Response types for projects, vaults, groups and API keys, and the field types that all responses share.

The /v2 API and webhook payloads use the same types. mypy checks the code that builds them, and
`config.views.openapi` derives the schemas from them. Class names, class docstrings and `doc()` texts are
therefore public: they are the names and descriptions of the components in the OpenAPI document.
"""

from typing import Annotated, Any, NotRequired, TypedDict

from msgspec import Meta

from chains.address_types import ADDRESS_TYPES
from vaults import models


def doc(text: str) -> Meta:
    """Return the annotation that describes a field in the OpenAPI document."""
    return Meta(description=text)


def one_of(*values: str) -> Meta:
    """Return the annotation that limits a string to these values, which `Literal` cannot take from a list."""
    return Meta(extra_json_schema={"enum": values})


Count = Annotated[int, Meta(ge=0)]
Timestamp = Annotated[int, doc("Unix milliseconds")]
Uuid = Annotated[str, Meta(extra_json_schema={"format": "uuid"})]
Hash = Annotated[str, Meta(pattern="^[0-9a-f]{64}$")]
NodeId = Annotated[str, Meta(max_length=64)]
SignedDocument = Annotated[dict[str, Any], doc("A signed document of the node protocol")]
CurveName = Annotated[str, one_of(*models.Curve.values)]
GroupTypeName = Annotated[str, one_of(*models.GroupType.values)]
HolderStatusName = Annotated[str, one_of(*models.HolderStatus.values)]


class Error(TypedDict):
    error_code: int
    error_message: str
    error_id: Annotated[
        str, Meta(pattern="^[0-9a-f]{32}$"), doc("Identifies the error in the coordinator's log")
    ]
    field: NotRequired[Annotated[str, doc("The path of the invalid input")]]


class Cursors(TypedDict):
    before: Annotated[str, doc("The cursor of the previous page; empty if there is none")]
    after: Annotated[str, doc("The cursor of the next page; empty if there is none")]


class Pagination(Cursors):
    total_count: Count


class Page[T](TypedDict):
    data: list[T]
    pagination: Pagination


class PageWithoutTotal[T](TypedDict):
    data: list[T]
    pagination: Cursors


class Project(TypedDict):
    project_id: Uuid
    org_id: Uuid
    name: str
    participants: int
    threshold: int
    created_timestamp: Timestamp


class RootPubkey(TypedDict):
    root_pubkey: Annotated[str, doc("The extended public key")]
    curve: CurveName


class OutdatedNode(TypedDict):
    tss_node_id: NodeId
    name: str
    software: Annotated[str, doc("The version that the node last reported; empty if it has reported none")]


class RetiredNode(TypedDict):
    tss_node_id: NodeId
    name: str
    retired: bool


class VaultHistory(TypedDict):
    proved: Annotated[bool, doc("Whether every change of the vault needs proofs of key shares")]
    conflict: Annotated[bool, doc("Whether the coordinator knows changes that contradict each other")]
    nodes_to_upgrade: Annotated[
        list[OutdatedNode], doc("The nodes that must be upgraded before the history can be proved")
    ]


class Vault(TypedDict):
    vault_id: Uuid
    project_id: Uuid | None
    name: str
    type: Annotated[str, one_of(*models.VaultType.values)]
    root_pubkeys: list[RootPubkey]
    created_timestamp: Timestamp
    # R19: exporting the root key exports every key below it.
    exported_timestamp: Annotated[Timestamp | None, doc("When the private keys were first exported")]
    frozen: NotRequired[Annotated[bool, doc("Absent in webhook events")]]
    history: NotRequired[Annotated[VaultHistory, doc("Absent in webhook events")]]
    signing_group_id: NotRequired[Annotated[Uuid, doc("The group that signs, if exactly one can")]]


class DerivedAddress(TypedDict):
    path: str
    address: str


class AddressAttestation(TypedDict):
    certificate: Annotated[str, doc("The certificate that the Main group's nodes signed, in Base64")]
    manifest: Annotated[str, doc("The roster of the Main group's nodes")]


class AddressList(TypedDict):
    chain: Annotated[str, one_of(*ADDRESS_TYPES)]
    type: str
    descriptors: Annotated[
        list[str], doc("Bitcoin only: the combined descriptor, then the receiving and the change descriptors")
    ]
    addresses: list[DerivedAddress]
    attested: NotRequired[Annotated[AddressAttestation, doc("Present only with `attest=1`")]]


class KeyShareHolder(TypedDict):
    name: str
    tss_node_id: NodeId
    type: Annotated[str, one_of("API", "Cobo"), doc("`Cobo` for a service signer, `API` for any other node")]
    online: bool
    signer: bool
    status: HolderStatusName
    replacement_tss_node_id: NodeId | None


class TSSKeyShareGroup(RootPubkey):
    tss_key_share_group_id: str


class KeyShareHolderGroup(TypedDict):
    key_share_holder_group_id: Uuid
    type: GroupTypeName
    key_share_holders: list[KeyShareHolder]
    participants: int
    threshold: int
    status: Annotated[str, one_of(*models.GroupStatus.values)]
    created_timestamp: Timestamp
    vault_id: Uuid
    manifest_hash: Hash
    epoch: Count
    retired: bool
    refresh_every_days: Annotated[Count | None, doc("Null if no Refresh is scheduled")]
    next_refresh_timestamp: Timestamp | None
    tss_key_share_groups: NotRequired[Annotated[list[TSSKeyShareGroup], doc("Absent while the group is new")]]


class MadeKeyShareHolderGroup(KeyShareHolderGroup):
    warnings: list[str]


class GroupMembership(TypedDict):
    """Another group in which a replaced node is a holder."""

    vault_id: Uuid
    vault_name: str
    key_share_holder_group_id: Uuid
    type: GroupTypeName
    participants: int
    threshold: int
    retired: bool
    status: HolderStatusName
    advice: str


class Policy(TypedDict):
    vault_id: Uuid
    policy: SignedDocument
    policy_hash: Hash
    canonical: Annotated[
        str, doc("The canonical text of the policy, which nodes hash. It may have only the hash of `book`")
    ]
    warnings: NotRequired[
        Annotated[list[str], doc("Only when the policy is set: tokens whose decimals cannot be checked")]
    ]


class ReminderSchedule(TypedDict):
    remind_after_hours: Annotated[Count, doc("When holders are first reminded of a request. 0 means never")]
    remind_every_hours: Annotated[Count, doc("The time between further reminders. 0 means none")]
    escalate_after_hours: Annotated[Count, doc("When the administrators are told. 0 means never")]


class VaultLabels(TypedDict):
    labels: list[str]


class Limit(TypedDict):
    vault_ids: Annotated[list[Uuid], doc("If this and `vault_labels` are empty, all vaults are covered")]
    vault_labels: Annotated[list[str], doc("Each vault with one of these labels is covered too")]


class ApiKey(Limit):
    name: str
    curve_type: Annotated[str, one_of(*models.KeyCurve.values)]
    key: str
    callback_url: Annotated[str, doc("Always empty: Quorate has no API callbacks")]
    valid_ips: list[str]
    created_timestamp: Timestamp
    updated_timestamp: Timestamp
    expired_timestamp: Timestamp | None
    role_scopes: Annotated[list[str], doc("Always empty: Quorate uses `scopes` instead")]
    scopes: list[str]
