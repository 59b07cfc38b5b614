"""The models of the `tss` app, split by subject. Import them from this package."""

from tss.models.ceremonies import (
    Ceremony,
    CeremonyState,
    Evidence,
    EvidenceKind,
    Message,
    Participant,
    SigningResult,
)
from tss.models.node_state import (
    Freeze,
    NodeBacklog,
    NodeEpoch,
    NodeReport,
    NodeSetup,
    NotFrozenMessage,
    PairingSlot,
    PolicyStatement,
    ProvedSet,
    ReportedSet,
)
from tss.models.requests import (
    COMPATIBLE_TYPES,
    OPEN_STATES,
    CompactionProgress,
    RequestEvent,
    RequestType,
    State,
    TssRequest,
)
from tss.models.share_sets import Erasure, SetStatement, ShareBackup, ShareSet
from tss.models.shared_texts import SharedText
from tss.models.votes import Approval, Decision, Introduction, Proofs, Refusal, SignedBy, Voter

__all__ = [
    "COMPATIBLE_TYPES",
    "OPEN_STATES",
    "Approval",
    "Ceremony",
    "CeremonyState",
    "CompactionProgress",
    "Decision",
    "Erasure",
    "Evidence",
    "EvidenceKind",
    "Freeze",
    "Introduction",
    "Message",
    "NodeBacklog",
    "NodeEpoch",
    "NodeReport",
    "NodeSetup",
    "NotFrozenMessage",
    "PairingSlot",
    "Participant",
    "PolicyStatement",
    "Proofs",
    "ProvedSet",
    "Refusal",
    "ReportedSet",
    "RequestEvent",
    "RequestType",
    "SetStatement",
    "ShareBackup",
    "ShareSet",
    "SharedText",
    "SignedBy",
    "SigningResult",
    "State",
    "TssRequest",
    "Voter",
]
