"""The node's identity keys, generated on the node, with its holder card and fingerprint (R4, R7)."""

from dataclasses import dataclass
from io import StringIO

from nacl.public import PrivateKey
from nacl.signing import SigningKey

from mpc import sealing
from mpc.base58 import b58decode
from mpc.encoding import HASH_SIZE
from mpc.errors import EncodingError
from signers.errors import NodeError
from signers.store.engine.encryption import AssociatedData, DataKey
from wire.holders.fingerprint import grouped_code
from wire.holders.holder_card import NODE_ID_PREFIX, HolderCard, identity_hash, node_id

SECRET_SIZE = 64


class NodeIdentity:
    """The unlocked identity: an Ed25519 signing key and an X25519 encryption key."""

    def __init__(self, secret: bytes) -> None:
        if len(secret) != SECRET_SIZE:
            raise ValueError("an identity must consist of two keys of 32 bytes each")
        self._signing_key = SigningKey(secret[:32])
        self._encryption_key = PrivateKey(secret[32:])
        self.signing_key = self._signing_key.verify_key.encode()
        self.encryption_key = self._encryption_key.public_key.encode()
        self.node_id = node_id(self.signing_key, self.encryption_key)

    def __repr__(self) -> str:
        return f"Identity({self.node_id})"

    @classmethod
    def generate(cls) -> NodeIdentity:
        return cls(SigningKey.generate().encode() + PrivateKey.generate().encode())

    def sign(self, message: bytes) -> bytes:
        """Return the 64-byte Ed25519 signature of a message."""
        return self._signing_key.sign(message).signature

    def unseal(self, sealed: bytes, context: bytes) -> bytes:
        """Decrypt a message that `mpc.sealing.seal` encrypted for this node. Raises DecryptionFailed."""
        return sealing.unseal(sealed, self._encryption_key.encode(), context)

    def secret(self) -> bytes:
        """Return both private keys as 64 bytes. The caller must encrypt them at once."""
        return self._signing_key.encode() + self._encryption_key.encode()

    def sealed(self, data_key: DataKey) -> bytes:
        """Return both private keys, encrypted under the data key."""
        return data_key.seal(_associated_data(self.node_id), self.secret())

    @classmethod
    def open(cls, data_key: DataKey, own_id: str, sealed: bytes) -> NodeIdentity:
        """Decrypt the stored identity of the node `own_id`. Raises NodeError as `DataKey.open` does."""
        return cls(data_key.open(_associated_data(own_id), sealed))

    def card(self, kind: str, version: int = 1) -> HolderCard:
        """Return a signed holder card without passkeys. `kind` is "api" or "service" (R1, R7)."""
        unsigned = HolderCard(self.signing_key, self.encryption_key, kind, version, "node", b"")
        return HolderCard(
            self.signing_key, self.encryption_key, kind, version, "node", self.sign(unsigned.signed_bytes())
        )


@dataclass(frozen=True)
class Fingerprint:
    """A node's fingerprint, which two operators compare by telephone (R4).

    The node id and the grouped code both encode `digest`, the identity hash.
    """

    node_id: str
    digest: bytes

    @classmethod
    def from_keys(cls, signing_key: bytes, encryption_key: bytes) -> Fingerprint:
        return cls(node_id(signing_key, encryption_key), identity_hash(signing_key, encryption_key))

    @property
    def code(self) -> str:
        return grouped_code(self.digest)

    def format(self) -> str:
        """Return the node id and the fingerprint on labelled lines, for a terminal."""
        return f"node id      {self.node_id}\n{format_fingerprint(self.digest)}"

    def qr(self) -> str:
        """Return a QR code of the node id, drawn with terminal characters."""
        import segno

        out = StringIO()
        segno.make(self.node_id, error="m").terminal(out=out, compact=True)
        return out.getvalue()


def format_fingerprint(digest: bytes, *, label: str = "fingerprint", indent: int = 0) -> str:
    """Return a labelled line for a terminal, with the grouped code of any public hash."""
    return f"{' ' * indent}{label:<13}{grouped_code(digest)}"


def is_node_id(text: str) -> bool:
    try:
        size = len(b58decode(text.removeprefix(NODE_ID_PREFIX))) if text.startswith(NODE_ID_PREFIX) else 0
    except EncodingError:
        size = 0
    return size == HASH_SIZE


def check_node_id(text: str) -> None:
    """Raise NodeError bad_node_id if the text is not a well-formed node id (R4)."""
    if not is_node_id(text):
        raise NodeError("bad_node_id", f"{text[:80]} is not a valid node ID: check that you copied all of it")


def _associated_data(own_id: str) -> AssociatedData:
    return AssociatedData("identity", own_id)
