"""A holder's decision about an intent, signed with a person's passkey (R9).

WebAuthn fixes what an authenticator signs: its own data and the hash of the browser's client data. The
decision is bound through the challenge, which the verifier computes again from the decision and compares byte
by byte.
"""

from dataclasses import dataclass
from hashlib import sha256
from typing import Annotated

from wire.codec.canonical_json import Json, canonical_bytes
from wire.codec.record import Hash, Id, Record, Time, data, text
from wire.holders.passkey_credential import MAX_ID_SIZE, PasskeyCredential
from wire.votes.approval import DECISIONS
from wire.votes.webauthn_assertion import (
    MAX_AUTHENTICATOR_DATA,
    MAX_CLIENT_DATA,
    MAX_SIGNATURE,
    PasskeyError,
    verify_assertion,
)

MAX_REASON = 500
_PREFIX = b"quorate/webauthn/v1"


def build_challenge(
    *, digest: bytes, decision: str, node_id: str, credential_id: bytes, time: int, reason: str
) -> bytes:
    """Return the 32-byte WebAuthn challenge that binds a decision, its holder, its time and the passkey.

    The challenge covers the fields of R9 and also the reason, so that nobody can alter what a person wrote.
    """
    content = {
        "digest": digest.hex(),
        "decision": decision,
        "node_id": node_id,
        "credential_id": credential_id.hex(),
        "time": time,
        "reason": reason,
    }
    return sha256(_PREFIX + canonical_bytes(content)).digest()


@dataclass(frozen=True)
class PasskeyApproval(Record):
    """A passkey vote of the holder `node_id` on the intent with this `digest`.

    `time` is in Unix milliseconds. `authenticator_data`, `client_data` and `signature` are stored as WebAuthn
    returned them.
    """

    NAME, VERSION = "passkey", 1

    digest: Hash
    decision: Annotated[str, text(choices=DECISIONS)]
    node_id: Id
    credential_id: Annotated[bytes, data(low=1, high=MAX_ID_SIZE)]
    time: Time
    reason: Annotated[str, text(max_length=MAX_REASON, empty=True)]
    authenticator_data: Annotated[bytes, data(high=MAX_AUTHENTICATOR_DATA)]
    client_data: Annotated[bytes, data(high=MAX_CLIENT_DATA)]
    signature: Annotated[bytes, data(high=MAX_SIGNATURE)]

    def challenge(self) -> bytes:
        return build_challenge(
            digest=self.digest,
            decision=self.decision,
            node_id=self.node_id,
            credential_id=self.credential_id,
            time=self.time,
            reason=self.reason,
        )

    def verify(self, credential: PasskeyCredential) -> int:
        """Verify that `credential` signed exactly this decision, and return the signature counter.

        Raises `PasskeyError` with the code unknown_credential, or with a code of `verify_assertion`.
        """
        if self.credential_id != credential.id:
            raise PasskeyError("unknown_credential", "the vote names a different passkey")
        return verify_assertion(
            credential,
            challenge=self.challenge(),
            authenticator_data=self.authenticator_data,
            client_data=self.client_data,
            signature=self.signature,
        )


def is_passkey_approval(value: Json) -> bool:
    """Return whether an entry in a JSON list of decisions is a passkey vote rather than a node approval."""
    return isinstance(value, dict) and "credential_id" in value
