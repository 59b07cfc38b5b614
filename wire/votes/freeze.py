"""The signed statement with which a single holder freezes a vault.

A frozen vault does not sign, export, or add or erase a group. Requests that repair a vault still work:
Refresh, Recovery, Reshare, RoleChange and PolicyChange. A PolicyChange that names the freeze lifts it
once the Main group approves, even if the policy stays the same.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Annotated, Self

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import canonical_bytes
from wire.codec.fields import WireError
from wire.codec.record import Codec, Id, Record, Time, nested, text
from wire.codec.signed_record import verify_signature
from wire.holders.holder_card import HolderCard
from wire.intents.intent import ERASE, EXPORT, KEY_GEN_FROM_KEY_GROUP, SIGN, Intent, LiftedFreeze
from wire.votes.approval import APPROVE
from wire.votes.passkey_approval import PasskeyApproval
from wire.votes.vote_checks import verify_passkey
from wire.votes.webauthn_assertion import PasskeyError

# Request types that a freeze stops.
FROZEN_TYPES = (SIGN, EXPORT, KEY_GEN_FROM_KEY_GROUP, ERASE)
MAX_REASON = 500
# How far the time of a freeze may be ahead of the verifier's clock. No vote can lift a freeze before that
# time.
MAX_AHEAD_MS = 5 * 60 * 1000
_TAG = "quorate/freeze/v1"


@dataclass(frozen=True)
class SignedFreeze(Record):
    """A freeze by the holder whose `card` it contains. `time` is in Unix milliseconds.

    It carries either the `signature` of the holder's node, or a `passkey` approval of the freeze's digest by
    a passkey on the card.
    """

    NAME, VERSION = "freeze", 1

    vault_id: Id
    card: HolderCard
    time: Time
    reason: Annotated[str, text(max_length=MAX_REASON, empty=True)]
    signature: Annotated[bytes, Codec(lambda fields, name: fields.optional_hex(name, 64), bytes.hex)] = b""
    passkey: Annotated[PasskeyApproval | None, nested(PasskeyApproval)] = None

    def digest(self) -> bytes:
        """Return the 32-byte hash that the node or the passkey signs."""
        subject = {"vault_id": self.vault_id, "node_id": self.card.node_id}
        return tagged_hash(_TAG, canonical_bytes({**subject, "time": self.time, "reason": self.reason}))

    def is_lifted_by(self, change: Intent) -> bool:
        """Return whether this PolicyChange lifts the freeze."""
        if not change.names_freezes:
            return self.time < change.not_before
        return any(each.node_id == self.card.node_id and self.time <= each.time for each in change.lifts)

    def reference(self) -> LiftedFreeze:
        """Return the entry by which a PolicyChange names this freeze."""
        return LiftedFreeze(self.card.node_id, self.time)

    def signed_by(self, sign: Callable[[bytes], bytes]) -> Self:
        """Return a copy that is signed with the key of the holder's node."""
        return replace(self, signature=sign(self.digest()))

    def verify(self) -> None:
        """Raise `WireError` unless the holder of the enclosed card signed this freeze."""
        if self.passkey is None:
            if not verify_signature(self.card.signing_key, self.digest(), self.signature):
                raise WireError("freeze.signature", "is not a valid signature by the holder")
            return
        if self.signature or self.passkey.decision != APPROVE:
            raise WireError(
                "freeze.passkey",
                "must have the decision approve, and cannot be combined with a node signature",
            )
        try:
            verify_passkey(self.passkey, self.digest(), {self.card.node_id: self.card})
        except PasskeyError as error:
            raise WireError("freeze.passkey", error.message) from None
