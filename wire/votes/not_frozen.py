"""The statement that a holder's node knows no freeze of a vault, and the question that asks for it (R13)."""

from dataclasses import dataclass, replace
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import canonical_bytes
from wire.codec.record import Hash, Id, data
from wire.codec.signed_record import ShareProof, SignedRecord
from wire.holders.holder_card import node_id

# This is the most messages in one call, in each direction.
MAX_MESSAGES = 256
_TAG = "quorate/not-frozen/v1"


@dataclass(frozen=True)
class NotFrozen(SignedRecord):
    """A question from node `asker` to node `holder`, which answers by adding its public keys and signature.

    The answer's `proof` shows that the holder still has a share of the vault (R43).

    It has the asker's random `nonce` instead of a date, so no statement can be made in advance.
    """

    NAME, VERSION = "not_frozen", 1

    vault_id: Id
    asker: Id
    holder: Id
    nonce: Hash
    keys: Annotated[bytes, data(low=0, high=64)] = b""
    signature: Annotated[bytes, data(low=0, high=64)] = b""
    proof: ShareProof = b""

    def signed_bytes(self) -> bytes:
        return tagged_hash(_TAG, canonical_bytes({**replace(self, proof=b"").to_json(), "signature": ""}))

    def is_signed_by_holder(self) -> bool:
        return node_id(self.keys[:32], self.keys[32:]) == self.holder and self.verify(self.keys[:32])
