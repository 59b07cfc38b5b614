"""The statements that a holder signs about one of its share sets outside a ceremony (R26, R28).

`erased` means that the share is gone from this node. `abandoned` means that this node has not signed
`activated` for the set and never will. The set can then never become final, so another attempt from the same
base is safe. `saved` means that the holder has a backup of the share. All three can be shown to anybody.
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.record import Hash, Id, Signature, Time, integer, text
from wire.codec.signed_record import ShareProof, SignedRecord

ERASED, ABANDONED, SAVED = "erased", "abandoned", "saved"
# A sync request carries these two, whereas `SAVED` travels with the policy statement.
STATES = (ERASED, ABANDONED)
_TAG = "quorate/set-statement/v1"


@dataclass(frozen=True)
class SignedSetStatement(SignedRecord):
    """A statement that a share set is `ERASED`, `ABANDONED` or `SAVED`, signed with the node's identity key.

    `session_id` identifies the ceremony that created the set, and `time` is in Unix milliseconds. Only
    `SAVED` can have a `proof` of the share (R43), because the other two say that there is no share.
    """

    NAME, VERSION = "statement", 1

    state: Annotated[str, text(choices=(*STATES, SAVED))]
    vault_id: Id
    group_id: Id
    epoch: Annotated[int, integer(low=1, high=2**32 - 1)]
    session_id: Hash
    node_id: Id
    time: Time
    signature: Signature = b""
    proof: ShareProof = b""

    def signed_bytes(self) -> bytes:
        texts = (self.state, self.vault_id, self.group_id, self.node_id)
        numbers = (self.epoch.to_bytes(4, "big"), self.time.to_bytes(8, "big"))
        return tagged_hash(_TAG, *(text.encode() for text in texts), self.session_id, *numbers)
