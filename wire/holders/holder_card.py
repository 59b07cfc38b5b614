"""Self-certifying node identities (R4), and the signed card that describes a holder (R7)."""

from dataclasses import dataclass
from functools import lru_cache
from hashlib import sha256

from mpc.base58 import b58encode
from mpc.encoding import tagged_hash
from wire.codec.canonical_json import Json, canonical_bytes
from wire.codec.fields import FieldReader, WireError
from wire.codec.signed_record import verify_signature
from wire.holders.passkey_credential import MAX_CREDENTIALS, PasskeyCredential

NODE_ID_PREFIX = "quo"
NODE_KINDS = ("api", "service")
# The methods by which a holder votes. With `node`, the node's signature is enough. With `passkey`, a passkey
# signature is needed too, and the node may follow the passkey automatically if its own rules allow that
# (R10). With `both`, the node's operator also confirms each vote.
NODE, PASSKEY, BOTH = "node", "passkey", "both"
VOTE_METHODS = (NODE, PASSKEY, BOTH)
_CARD_TAG = "quorate/holder-card/v1"


def identity_hash(signing_key: bytes, encryption_key: bytes) -> bytes:
    """Return SHA-256(signing key || encryption key), 32 bytes (R4)."""
    return sha256(signing_key + encryption_key).digest()


@lru_cache(maxsize=4096)
def node_id(signing_key: bytes, encryption_key: bytes) -> str:
    """Return the node id for these public keys: "quo" followed by the identity hash in Base58."""
    return NODE_ID_PREFIX + b58encode(identity_hash(signing_key, encryption_key))


@dataclass(frozen=True)
class HolderCard:
    """A holder's description of itself, signed with its identity key.

    `kind` is "service" for a node that the coordinator's operator hosts, which R1 counts, and "api"
    otherwise. `version` increases with every change. `method` tells how the holder votes (R7), and
    `credentials` are the passkeys that may vote for the holder.
    """

    signing_key: bytes
    encryption_key: bytes
    kind: str
    version: int
    method: str
    signature: bytes
    credentials: tuple[PasskeyCredential, ...] = ()

    @property
    def node_id(self) -> str:
        return node_id(self.signing_key, self.encryption_key)

    def body(self) -> dict[str, Json]:
        """Return the JSON object that the card's signature covers."""
        return {
            "v": 1,
            "node_id": self.node_id,
            "signing_key": self.signing_key.hex(),
            "encryption_key": self.encryption_key.hex(),
            "kind": self.kind,
            "version": self.version,
            "method": self.method,
            "credentials": [credential.to_json() for credential in self.credentials],
        }

    @property
    def needs_passkey(self) -> bool:
        return self.method != NODE

    def find_credential(self, credential_id: bytes) -> PasskeyCredential | None:
        return next((credential for credential in self.credentials if credential.id == credential_id), None)

    def signed_bytes(self) -> bytes:
        return tagged_hash(_CARD_TAG, canonical_bytes(self.body()))

    def to_json(self) -> dict[str, Json]:
        return {"card": self.body(), "signature": self.signature.hex()}

    @classmethod
    def from_json(cls, value: Json, path: str = "holder_card") -> HolderCard:
        """Parse a card and verify its signature. Raises `WireError`, which names the invalid field."""
        outer = FieldReader(value, path)
        fields = outer.object("card")
        signature = outer.hex("signature", 64)
        outer.end()
        fields.version()
        claimed_id = fields.text("node_id", max_length=64)
        card = cls(
            signing_key=fields.hex("signing_key", 32),
            encryption_key=fields.hex("encryption_key", 32),
            kind=fields.text("kind", choices=NODE_KINDS),
            version=fields.integer("version", low=1),
            method=fields.text("method", choices=VOTE_METHODS),
            signature=signature,
            credentials=tuple(
                map(PasskeyCredential.from_fields, fields.objects("credentials", max_length=MAX_CREDENTIALS))
            ),
        )
        fields.end()
        if len({credential.id for credential in card.credentials}) != len(card.credentials):
            raise WireError(fields.path("credentials"), "must not list the same credential twice")
        if card.needs_passkey and not card.credentials:
            raise WireError(fields.path("method"), "requires a passkey, but the card has none")
        # The id is derived from the keys, so a card cannot claim another node's id (R4).
        if claimed_id != card.node_id:
            raise WireError(fields.path("node_id"), "does not match the card's public keys")
        if not _is_signed_by_holder(card):
            raise WireError(outer.path("signature"), "is not a valid signature of this card by its holder")
        return card


# The rosters of many vaults contain the same few cards.
@lru_cache(maxsize=1024)
def _is_signed_by_holder(card: HolderCard) -> bool:
    return verify_signature(card.signing_key, card.signed_bytes(), card.signature)
