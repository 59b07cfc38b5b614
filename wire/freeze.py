"""The word by which one holder stops a vault: from then on nobody signs, exports, or adds or erases a group.

What heals a vault goes on: Refresh, Recovery, Reshare, changes of roles and of the policy. The next policy
that the Main group approves lifts it, also one that changes nothing: it was asked for later.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Annotated, Self

from mpc.encoding import tagged_hash
from wire.approval import APPROVE
from wire.assertion import PasskeyError
from wire.ballot import verify_passkey
from wire.canonical import canonical_bytes
from wire.fields import WireError
from wire.identity import HolderCard
from wire.intent import ERASE, EXPORT, KEY_GEN_FROM_KEY_GROUP, SIGN
from wire.passkey import PasskeyApproval
from wire.record import Form, Id, Record, Time, one, text
from wire.signatures import verify_signature

# Request types that a freeze stops.
STOPPED = (SIGN, EXPORT, KEY_GEN_FROM_KEY_GROUP, ERASE)
MAX_REASON = 500
# How far its time may lie ahead of the reader's clock: until then no vote could lift it.
MAX_AHEAD_MS = 5 * 60 * 1000
_TAG = "quorate/freeze/v1"


@dataclass(frozen=True)
class Freeze(Record):
    """card: of the holder who says it; time: Unix milliseconds; signature: by the holder's node, or
    empty; passkey: else the vote of one on that card for `digest`."""

    NAME, VERSION = "freeze", 1

    vault_id: Id
    card: HolderCard
    time: Time
    reason: Annotated[str, text(max_length=MAX_REASON, empty=True)]
    signature: Annotated[bytes, Form(lambda fields, name: fields.optional_hex(name, 64), bytes.hex)] = b""
    passkey: Annotated[PasskeyApproval | None, one(PasskeyApproval)] = None

    def digest(self) -> bytes:
        """32 bytes: what node or passkey sign."""
        said = {"vault_id": self.vault_id, "node_id": self.card.node_id}
        return tagged_hash(_TAG, canonical_bytes({**said, "time": self.time, "reason": self.reason}))

    def signed_by(self, sign: Callable[[bytes], bytes]) -> Self:
        """The same, signed by the holder's node."""
        return replace(self, signature=sign(self.digest()))

    def verify(self) -> None:
        """Whether the holder whose card it has said this. Raises WireError."""
        if self.passkey is None:
            if not verify_signature(self.card.signing_key, self.digest(), self.signature):
                raise WireError("freeze.signature", "is not the holder's")
            return
        if self.signature or self.passkey.decision != APPROVE:
            raise WireError("freeze.passkey", "must say approve, and alone")
        try:
            verify_passkey(self.passkey, self.digest(), {self.card.node_id: self.card})
        except PasskeyError as error:
            raise WireError("freeze.passkey", error.message) from None
