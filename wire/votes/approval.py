"""A holder's decision about an intent, signed with the holder's node key (R9)."""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.record import Hash, Signature, Time, text
from wire.codec.signed_record import ShareProof, SignedRecord

# A rejection ends the request. A withdrawal takes back the holder's own approval. Both are binding for the
# node that signed them (R13).
APPROVE, REJECT, WITHDRAW = "approve", "reject", "withdraw"
DECISIONS = (APPROVE, REJECT, WITHDRAW)
_TAG = "quorate/approval/v1"


@dataclass(frozen=True)
class NodeApproval(SignedRecord):
    """A node's signed approval, rejection or withdrawal for the intent with this `digest`.

    `time` is in Unix milliseconds. `reason` is the holder's free text about a rejection or withdrawal, and
    the Ed25519 signature covers it too. `proof` and `target_proof` are the share proofs for the request's
    source and target, if the approval needs them (`wire/history/proofs.py`). In an outside approval, `proof`
    is for the Main group's share set, and `reason` may name other requests (`wire/votes/outside_votes.py`).
    """

    NAME, VERSION = "approval", 1

    digest: Hash
    decision: Annotated[str, text(choices=DECISIONS)]
    node_id: Annotated[str, text(max_length=64)]
    time: Time
    reason: Annotated[str, text(max_length=500, empty=True)] = ""
    signature: Signature = b""
    proof: ShareProof = b""
    target_proof: ShareProof = b""

    def signed_bytes(self) -> bytes:
        texts = (self.decision.encode(), self.node_id.encode())
        return tagged_hash(_TAG, self.digest, *texts, self.time.to_bytes(8, "big"), self.reason.encode())
