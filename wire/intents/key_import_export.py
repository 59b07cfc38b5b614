"""The `export` and `import` fields of an intent, by which whole private keys leave or enter a vault (R8)."""

from collections.abc import Callable
from dataclasses import dataclass

from mpc.encoding import tagged_hash
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Hash, Id, Record, Signature
from wire.codec.signed_record import verify_signature
from wire.holders.holder_card import node_id

_TAG = "quorate/export-key/v1"


@dataclass(frozen=True)
class ExportRecipient(Record):
    """The node that alone can decrypt an exported key.

    `signing_key` and `encryption_key` are the identity keys of a node that every voter has pinned. `key` is
    that node's X25519 key for this single export. `signature` is made with `signing_key`, so that nobody can
    substitute another key.
    """

    signing_key: Hash
    encryption_key: Hash
    key: Hash
    signature: Signature

    @classmethod
    def sign(
        cls,
        sign: Callable[[bytes], bytes],
        *,
        vault_id: str,
        signing_key: bytes,
        encryption_key: bytes,
        key: bytes,
    ) -> ExportRecipient:
        """Build a recipient and sign its export key. `sign` signs with the node's Ed25519 identity key."""
        return cls(signing_key, encryption_key, key, sign(_signed_bytes(vault_id, key)))

    @property
    def node_id(self) -> str:
        """Return the node id that is derived from the identity keys (R4)."""
        return node_id(self.signing_key, self.encryption_key)

    def to_json(self) -> dict[str, Json]:
        return {"node_id": self.node_id, **super().to_json()}

    @classmethod
    def from_fields(cls, fields: FieldReader) -> ExportRecipient:
        claimed_id = fields.identifier("node_id")
        recipient = super().from_fields(fields)
        if recipient.node_id != claimed_id:
            raise WireError(fields.path("node_id"), "does not match the recipient's keys")
        return recipient

    def verify(self, vault_id: str) -> bool:
        """Return whether the node signed `key` for an export of this vault."""
        return verify_signature(self.signing_key, _signed_bytes(vault_id, self.key), self.signature)


@dataclass(frozen=True)
class Importer(Record):
    """The target holder that supplies the private keys that the intent's `expected` announces."""

    node_id: Id


def _signed_bytes(vault_id: str, key: bytes) -> bytes:
    return tagged_hash(_TAG, vault_id.encode(), key)
