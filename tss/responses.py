"""Response types for TSS requests, their reports, and group changes. See `vaults.responses` for the rules."""

from collections.abc import Collection
from typing import Annotated, Any, NotRequired, TypedDict

from msgspec import Meta

from tss.models import Decision, EvidenceKind, RequestType, SignedBy, State
from vaults.responses import (
    Count,
    Cursors,
    GroupMembership,
    Hash,
    KeyShareHolderGroup,
    NodeId,
    SignedDocument,
    Timestamp,
    Uuid,
    VaultHistory,
    doc,
    one_of,
)
from wire.codec.client_fields import MAX_EXTERNAL_ID
from wire.intents.sign_batch import PROTOCOLS

# Cobo's status for each state. It is less precise than the state (docs/api/key-requests.md).
COMPATIBLE_STATUS = {
    State.AWAITING_APPROVAL: "PendingKeyHolderConfirmation",
    State.APPROVED: "MPCProcessing",
    State.RUNNING: "KeyGenerating",
    State.SUCCEEDED: "Success",
    State.FAILED: "KeyGeneratingFailed",
    State.REJECTED: "KeyHolderConfirmationFailed",
    State.EXPIRED: "KeyHolderConfirmationFailed",
    State.CANCELLED: "KeyHolderConfirmationFailed",
    State.UNSATISFIABLE: "KeyHolderConfirmationFailed",
}
STATUSES = tuple(dict.fromkeys(COMPATIBLE_STATUS.values()))


def list_states(statuses: Collection[str]) -> list[State]:
    """Return the states that have one of these statuses."""
    return [state for state, status in COMPATIBLE_STATUS.items() if status in statuses]


RequestId = Annotated[str, Meta(max_length=32)]
RequestTypeName = Annotated[str, one_of(*RequestType.values)]
StateName = Annotated[str, one_of(*State.values)]
HexString = Annotated[str, Meta(pattern="^([0-9a-f]{2})*$")]
Base64String = Annotated[str, doc("Base64")]
ExternalId = Annotated[
    str,
    Meta(pattern=f"^[ -~]{{1,{MAX_EXTERNAL_ID}}}$"),
    doc(
        "Your own identifier for the payment. A node whose rules list `requesters` signs only one payment "
        "for each identifier"
    ),
]


class SourceGroup(TypedDict):
    key_share_holder_group_id: Uuid
    tss_node_ids: list[NodeId] | None


class ApprovalCount(TypedDict):
    needed: Count
    received: Count
    by: Annotated[list[NodeId], doc("The nodes and the listed approvers that have approved")]


class VoteCount(ApprovalCount):
    side: Annotated[
        str,
        one_of("source", "target", "outside"),
        doc("`outside` is a vote of Main holders and listed approvers"),
    ]
    of: Annotated[list[NodeId], doc("The nodes and the listed approvers that may vote")]


class MissingApprover(TypedDict):
    tss_node_id: Annotated[
        NodeId, doc("For an approver whom the vault policy lists, this is the member's id")
    ]
    name: str


class ApprovalSummary(ApprovalCount):
    votes: list[VoteCount]


class Signature(TypedDict):
    path: Annotated[str, doc("The derivation path of the signing key")]
    signature: HexString
    public_key: HexString
    recovery_id: NotRequired[Annotated[Count, doc("ECDSA only")]]
    der: NotRequired[Annotated[HexString, doc("ECDSA only")]]


class Signed(TypedDict, total=False):
    """A message or payload with its signatures applied. Empty if no decoder recognises the message."""

    transaction: HexString
    signature: HexString
    psbt: Base64String
    next_scheme: Annotated[
        str, one_of(*PROTOCOLS), doc("The signature scheme that the PSBT still needs signatures for")
    ]


class HolderObjection(TypedDict):
    tss_node_id: NodeId
    name: str
    reason: str
    created_timestamp: Timestamp


_Can = list[Annotated[str, one_of("submit", "vote", "object", "watch")]]


class MemberAbilities(TypedDict):
    member_id: Uuid
    name: str
    can: Annotated[_Can, doc("`submit` means that the member could get such a request approved")]


class HolderAbilities(TypedDict):
    tss_node_id: NodeId
    name: str
    can: _Can


class Abilities(TypedDict):
    tss_request_id: RequestId
    members: list[MemberAbilities]
    holders: Annotated[list[HolderAbilities], doc("The nodes that receive the request, while it is open")]


class TSSRequest(TypedDict):
    tss_request_id: RequestId
    source_key_share_holder_group: SourceGroup | None
    target_key_share_holder_group_id: Uuid
    type: RequestTypeName
    status: Annotated[str, one_of(*STATUSES), doc("Cobo's status. `state` is more precise")]
    description: str
    created_timestamp: Timestamp
    vault_id: Uuid
    vault_name: str
    requester_member_id: Annotated[Uuid | None, doc("Null for a service account")]
    requester_name: Annotated[
        str, doc("The name of the member or of the service account's key, if it is known")
    ]
    missing: Annotated[list[MissingApprover], doc("The holders whose approval would still help")]
    state: StateName
    state_reason: str
    failed_node_ids: list[NodeId]
    retryable: bool
    updated_timestamp: Timestamp
    expires_timestamp: Timestamp
    digest: Hash
    attempt: Count
    approvals: ApprovalSummary
    replaces: Annotated[RequestId | None, doc("The payment that this request speeds up or cancels")]
    external_id: ExternalId | None
    url: Annotated[
        str, Meta(extra_json_schema={"format": "uri"}), doc("The request's page in the web console")
    ]
    notes: NotRequired[Annotated[list[str], doc("Only for a Sign request that is created or fetched by id")]]
    warnings: NotRequired[
        Annotated[
            list[str],
            doc("Only for a new request: what its requester should read before the vote"),
        ]
    ]
    history: NotRequired[
        Annotated[VaultHistory, doc("Only for a new KeyGen or Import: the history it starts")]
    ]
    objections: NotRequired[
        Annotated[list[HolderObjection], doc("Only for a request fetched by id that has any")]
    ]
    signatures: NotRequired[Annotated[list[Signature], doc("Only for a Sign request fetched by id")]]
    signed: NotRequired[Annotated[list[Signed], doc("Only for a Sign request fetched by id")]]


class RequestPage(TypedDict):
    data: list[TSSRequest]
    pagination: Cursors


class CreationNotes(TypedDict, total=False):
    """The fields of a `TSSRequest` that its requester should read before the vote."""

    warnings: list[str]
    history: VaultHistory


class Notice(TypedDict):
    code: str
    message: str
    node_ids: list[NodeId]


class WaitReasonDetails(TypedDict, total=False):
    side: Annotated[str, doc("Present if `code` is `approval_missing`")]
    request_id: Annotated[RequestId, doc("Present if `code` is `vault_busy` or `stalled_ceremony`")]
    refusal_code: Annotated[str, doc("Present if `code` is `node_refused`")]


class WaitReason(Notice, WaitReasonDetails):
    """A reason why a request is waiting."""


class AdviceStep(Notice):
    """What somebody must do about a node's refusal or about a failure. `code` names the cause."""

    actor: Annotated[
        str,
        one_of("holder", "group", "requester", "operator"),
        doc(
            "Who must act: the holders of `node_ids`, all holders, the requester or the coordinator's "
            "operator"
        ),
    ]


class RetryPlan(TypedDict):
    possible: bool
    helps: Annotated[
        str, one_of("now", "after_fix", "no"), doc("`after_fix`: only after `advice` was followed")
    ]
    same_ceremony: bool
    attempts_left: Count
    dealers: list[NodeId]
    leaves_out: list[NodeId]


class ErasureProgress(TypedDict):
    key_share_holder_group_id: Uuid
    epoch: Count
    participants: Count
    erased: Count
    worthless_after: Annotated[
        Count, doc("The number of shares that must be erased to make the others unusable")
    ]
    worthless: bool
    not_erased: list[NodeId]


class NodeMembership(GroupMembership):
    tss_node_id: NodeId


class Explanation(TypedDict):
    tss_request_id: RequestId
    type: RequestTypeName
    state: StateName
    state_reason: str
    summary: str
    waiting_for: Annotated[
        list[WaitReason],
        doc(
            "The codes include `approval_missing`, `signature_missing` (from a node or a passkey), "
            "`obstacle`, `decide_on_node` (no confirmation code can approve), `external_id_vetoed`, "
            "`outdated_rules`, `node_offline`, `node_refused`, `software_too_old`, `node_full`, `queued`, "
            "`vault_busy`, `database_behind`, `stalled_ceremony`, `round`, `certificate`, `failed` and "
            "`erasure`"
        ),
    ]
    next: Annotated[str, doc("What to do next")]
    advice: list[AdviceStep]
    flags: Annotated[
        list[Notice],
        doc(
            "Warnings about people who have lost their permissions (`approver_disabled`, `approver_demoted`, "
            "`approver_passkey_removed`, `requester_disabled`, `requester_key_revoked`), about a "
            "`replaced_node` in a new group, and about consequences (`cannot_pay`, `cannot_unfreeze`, "
            "`cannot_replace_holder`, `no_ecdsa`)"
        ),
    ]
    attempt: Count
    expires_timestamp: Timestamp
    retry: Annotated[RetryPlan | None, doc("For a failed request: what another attempt would do")]
    erasure: list[ErasureProgress]
    also_holds: Annotated[list[NodeMembership], doc("Other groups in which a replaced node holds shares")]
    evidence: Annotated[Count, doc("The number of pairs of conflicting signed messages")]


class TimelineEntry(TypedDict):
    time: Timestamp
    kind: str
    state: NotRequired[StateName]
    actor: NotRequired[str]
    name: NotRequired[str]
    version: NotRequired[Count]
    detail: dict[str, Any]


class Comment(TypedDict):
    comment_id: str
    text: str
    time: Timestamp


class Timeline(TypedDict):
    tss_request_id: RequestId
    state: StateName
    entries: Annotated[list[TimelineEntry], doc("Oldest first")]


class PolicyAttachments(TypedDict, total=False):
    attachments: Annotated[
        list[str],
        doc("The canonical texts of the policies' address books and of the descriptors that are used"),
    ]


class OutsideRoster(TypedDict, total=False):
    main_manifest: Annotated[
        str, doc("The Main group's roster. Only for a payment that needs outside approvals")
    ]


class IntentDocuments(PolicyAttachments, OutsideRoster):
    intent: SignedDocument
    canonical: Annotated[str, doc("The canonical text of the intent")]
    digest: Hash
    manifest: str
    source_manifest: str
    policy: str
    new_policy: str
    approvals: list[SignedDocument]
    certificate: Annotated[str, doc("The final certificate in Base64; empty if there is none")]
    certificates: Annotated[
        list[str],
        doc("The certificate chain of the intent's share sets and of `main_manifest`, oldest first"),
    ]


class ErasureProof(TypedDict, total=False):
    proof: Annotated[str, doc("The proof in Base64. Only for a successful Erase request")]


class IntentDossier(ErasureProof, IntentDocuments):
    """The documents that the offline verifier needs."""


class Receipt(IntentDocuments):
    signatures: list[Signature]
    names: Annotated[
        dict[str, str],
        doc("The names of the vault, the holders and the requester, by id. They are not signed"),
    ]


class ExportPackage(TypedDict):
    intent: str
    certificate: Base64String
    messages: list[Base64String]


class HolderDecision(TypedDict):
    name: str
    tss_node_id: NodeId
    kind: Annotated[str, one_of(*SignedBy.values)]
    decision: Annotated[str, one_of(*Decision.values)]
    reason: str
    flag: Annotated[str, doc("Why the approval should be reviewed; usually empty")]
    received_timestamp: Timestamp
    signed: SignedDocument


class NodeRefusal(TypedDict):
    name: str
    tss_node_id: NodeId
    code: str
    message: str
    received_timestamp: Timestamp


class Approvals(ApprovalSummary):
    digest: Hash
    decisions: list[HolderDecision]
    refusals: list[NodeRefusal]


class ConflictingMessages(TypedDict):
    session_id: Hash
    kind: Annotated[str, one_of(*EvidenceKind.values)]
    meaning: str
    sender: Count
    round: Count
    first: Base64String
    second: Base64String
    reporter: NodeId | None
    received_timestamp: Timestamp


class Evidence(TypedDict):
    evidence: list[ConflictingMessages]


class HolderBackup(TypedDict):
    tss_node_id: NodeId
    name: str
    backup_timestamp: Timestamp | None
    drill_timestamp: Annotated[Timestamp | None, doc("When the node last passed a restore test")]
    drill_overdue: bool


class GroupBackups(TypedDict):
    key_share_holder_group_id: Uuid
    epoch: Count
    threshold: Count
    recoverable: Annotated[bool, doc("Whether at least `threshold` current shares are in backups")]
    key_share_holders: list[HolderBackup]


class VaultBackups(TypedDict):
    recoverable: bool
    groups: list[GroupBackups]


class GroupPromotion(KeyShareHolderGroup):
    pending_request_id: Annotated[
        str, doc("The id of the RoleChange request. The group is unchanged until the holders approve it")
    ]


class HolderReplacement(KeyShareHolderGroup):
    also_holds: list[GroupMembership]


class GroupDeletion(TypedDict):
    submitted: bool
    warning: NotRequired[str]
