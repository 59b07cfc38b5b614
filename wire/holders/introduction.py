"""An introduction: a node's signed statement that its operator has verified and pinned another node (R5).

An introduction is valid for a single request, whose digest binds the organisation, vault, groups, roster and
expiry. It means nothing for any other request.
"""

from dataclasses import dataclass
from typing import Annotated

from mpc.encoding import tagged_hash
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Hash, Id, Signature, text
from wire.codec.signed_record import ShareProof, SignedRecord
from wire.holders import holder_card
from wire.holders.holder_card import NODE_KINDS, HolderCard

_TAG = "quorate/introduction/v1"


@dataclass(frozen=True)
class SignedIntroduction(SignedRecord):
    """An introduction of the node `node_id`, signed with the identity key of the node `introducer`.

    `digest` is the request's digest. The keys and `kind` are those that the introducer's operator pinned.
    `proof` shows that the introducer has its share of the request's source set (R43).
    """

    NAME, VERSION = "introduction", 1

    digest: Hash
    node_id: Id
    signing_key: Hash
    encryption_key: Hash
    kind: Annotated[str, text(choices=NODE_KINDS)]
    introducer: Id
    signature: Signature = b""
    proof: ShareProof = b""

    def signed_bytes(self) -> bytes:
        texts = (self.node_id, self.kind, self.introducer)
        keys = (self.signing_key, self.encryption_key)
        return tagged_hash(_TAG, self.digest, *keys, *(text.encode() for text in texts))

    def matches_card(self, card: HolderCard) -> bool:
        """Return whether the introduction has the card's node id and the card's kind of operator (R1)."""
        return (self.node_id, self.kind) == (card.node_id, card.kind)

    def check(self, fields: FieldReader) -> None:
        # The id must follow from the keys, so that the id alone tells which keys were verified (R4).
        if self.node_id != holder_card.node_id(self.signing_key, self.encryption_key):
            raise WireError(fields.path("node_id"), "does not match the node's keys")
