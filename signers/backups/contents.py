"""The contents of a backup: the node's identity, its certified shares, and its pins and trust anchors.

A backup never contains OT state, nonces, sessions or messages, so a restore cannot cause their reuse (R30).
"""

import json
from base64 import b64decode, b64encode
from binascii import Error as Base64Error
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Self

from mpc.certificate import Certificate
from mpc.errors import MPCError
from mpc.keyshare import KeyShare
from signers.backups.file_format import BackupSet
from signers.backups.tables import TableRow
from signers.errors import NodeError
from signers.rooms.key_store import RoomKey
from signers.rooms.party import SECRET_SIZE as PARTY_SIZE
from signers.store.identity import SECRET_SIZE, NodeIdentity
from signers.store.tables.anchors import AnchorRecord
from signers.store.tables.pins import Pin
from wire.codec.canonical_json import MAX_SAFE_INTEGER, Json
from wire.codec.fields import FieldReader, WireError
from wire.holders.holder_card import HolderCard

# The maximum length of text written by an operator.
_MAX_TEXT = 1 << 16
_ROOT_DIGITS = 32
# A part ends at this many shares, which is the most that earlier releases read, or at about this size.
PART_SHARES = 1024
PART_BYTES = 4 << 20
# An encoded share takes about this many bytes, plus the second number for each participant.
_SHARE_BYTES, _PARTICIPANT_BYTES = 1200, 600

# The vault ID, group ID and encoded certificate of a share set that the node trusts.
TrustedCertificate = tuple[str, str, bytes]


def room_key_name(domain: str, certificate: Certificate) -> str:
    """Return the name that takes the place of the vault and group IDs of a key that belongs to no vault.

    It consists of the domain and the root key, because all holders know the key by them.
    """
    return f"{domain}:{certificate.statement.curves[0].root_key.hex()[:_ROOT_DIGITS]}"


@dataclass(frozen=True)
class SavedShare:
    """A key share in a backup, with the certificate of its share set.

    `key` and `party` are set only for a key that belongs to no vault (see `signers.rooms`). `key` is its
    metadata, and `party` holds the 64 bytes of the party's private keys.
    """

    vault_id: str
    group_id: str
    share: KeyShare
    certificate: Certificate
    key: RoomKey | None = None
    party: bytes = field(default=b"", repr=False)

    @classmethod
    def from_room_key(
        cls, key: RoomKey, party: bytes, share: KeyShare, certificate: Certificate
    ) -> SavedShare:
        """Return the saved share of a key that belongs to no vault."""
        name = room_key_name(key.domain, certificate)
        return cls(name, name, share, certificate, RoomKey(**_portable_fields(key)), party)

    def summary(self) -> BackupSet:
        """Return the public description of this share for the backup's label."""
        context = self.certificate.statement.context
        return BackupSet(
            vault_id=self.vault_id,
            group_id=self.group_id,
            role=context.role,
            epoch=context.epoch,
            threshold=context.threshold,
            participants=context.receivers,
            index=self.share.index,
            certificate_hash=self.certificate.hash().hex(),
        )

    def to_json(self) -> dict[str, Json]:
        return {
            "vault_id": self.vault_id,
            "group_id": self.group_id,
            "certificate_hash": self.certificate.hash().hex(),
            "index": self.share.index,
            "keys": self._recovery_keys(),
            "certificate": _encode_base64(self.certificate.encode()),
            "local": {**_portable_fields(self.key), "party": self.party.hex()} if self.key else None,
        }

    def _recovery_keys(self) -> list[Json]:
        """Return all values needed to recover the key, so that recovery need not parse certificates."""
        results = self.certificate.statement.curves
        return [
            {
                "curve": result.curve,
                "secret_share": secret.hex(),
                "public_shares": [public_share.hex() for public_share in result.public_shares],
                "root_key": result.root_key.hex(),
                "chain_code": result.chain_code.hex(),
            }
            for result, secret in zip(results, self.share.secret_shares, strict=True)
        ]

    @classmethod
    def from_fields(cls, fields: FieldReader) -> SavedShare:
        """Parse a saved share and verify it against its certificate. Raises WireError or MPCError."""
        certificate = Certificate.parse(_decode_base64_field(fields, "certificate"))
        certificate.verify()
        keys = fields.list("keys")
        secrets = tuple(FieldReader(entry, fields.path("keys")).hex("secret_share", 32) for entry in keys)
        share = KeyShare(fields.integer("index", low=1), certificate.statement, secrets)
        share.verify()
        vault_id, group_id = fields.identifier("vault_id"), fields.identifier("group_id")
        certificate_hash, local = fields.hex("certificate_hash", 32), fields.take("local")
        fields.end()
        if local is None:
            saved = cls(vault_id, group_id, share, certificate)
        else:
            saved = cls.from_room_key(
                *_parse_room_key(FieldReader(local, fields.path("local"))), share, certificate
            )
        if (certificate.hash(), saved._recovery_keys()) != (certificate_hash, keys):
            raise WireError(fields.path("keys"), "do not match the certificate")
        return saved


@dataclass(frozen=True, kw_only=True)
class BackupPart:
    """The contents of one part of a backup file. For `tables`, see `signers.backups.tables`."""

    shares: tuple[SavedShare, ...] = ()
    certificates: tuple[TrustedCertificate, ...] = ()
    tables: dict[str, list[Json]] = field(default_factory=dict, repr=False)

    def sets(self) -> tuple[BackupSet, ...]:
        """Return the public descriptions of the shares, which the file stores unencrypted."""
        return tuple(share.summary() for share in self.shares)

    def encode(self) -> bytes:
        # This is not canonical JSON, because no text that an operator once wrote may prevent a backup.
        return json.dumps(self._to_json()).encode()

    def _to_json(self) -> dict[str, Json]:
        return {
            "shares": [share.to_json() for share in self.shares],
            "certificates": [[*place, _encode_base64(encoded)] for *place, encoded in self.certificates],
            "tables": self.tables,
        }

    @classmethod
    def parse(cls, data: bytes, name: str) -> Self:
        """Parse decrypted contents, and verify each share against its certificate.

        `name` identifies the file in error messages. Raises NodeError `not_a_backup`.
        """
        try:
            fields = FieldReader(json.loads(data), "contents")
            part = cls(**cls._read_fields(fields))
            fields.end()
        except (ValueError, TypeError, MPCError) as error:
            raise NodeError("not_a_backup", f"{name}: its contents are not valid: {error}") from None
        return part

    @classmethod
    def _read_fields(cls, fields: FieldReader) -> dict[str, Any]:
        return {
            "shares": tuple(map(SavedShare.from_fields, _objects(fields, "shares"))),
            "certificates": tuple(
                (vault_id, group_id, b64decode(encoded, validate=True))
                for vault_id, group_id, encoded in fields.list("certificates", max_length=MAX_SAFE_INTEGER)
            ),
            "tables": fields.take("tables"),
        }


@dataclass(frozen=True, kw_only=True)
class BackupContents(BackupPart):
    """Everything that is needed to restore a node: the first part of a backup, and a way to read the others.

    `identity` holds the node's two private keys, and `policy` is the text of policy.toml.
    """

    made_at: int
    identity: bytes = field(repr=False)
    card: HolderCard
    coordinator: str
    organisation_id: str
    policy: str
    pins: tuple[Pin, ...]
    anchors: tuple[AnchorRecord, ...]
    read_further_parts: Callable[[], Iterable[BackupPart]] = field(default=tuple, repr=False, compare=False)

    def parts(self) -> Iterator[BackupPart]:
        """Yield all parts. Each further part is read and verified when it is reached. Raises NodeError."""
        yield self
        yield from self.read_further_parts()

    def _to_json(self) -> dict[str, Json]:
        return {
            "v": 1,
            "made_at": self.made_at,
            "identity": self.identity.hex(),
            "card": self.card.to_json(),
            "coordinator": self.coordinator,
            "organisation_id": self.organisation_id,
            "policy": self.policy,
            "pins": [pin.to_json() for pin in self.pins],
            "anchors": [anchor.to_json() for anchor in self.anchors],
            **super()._to_json(),
        }

    @classmethod
    def _read_fields(cls, fields: FieldReader) -> dict[str, Any]:
        fields.version()
        identity = fields.hex("identity", SECRET_SIZE)
        card = HolderCard.from_json(fields.take("card"), "contents.card")
        # This proves that the author had the node's private keys, no matter who encrypted the file.
        if NodeIdentity(identity).node_id != card.node_id:
            raise WireError("contents.identity", "does not match the card")
        return {
            "made_at": fields.integer("made_at"),
            "identity": identity,
            "card": card,
            "coordinator": fields.text("coordinator", empty=True),
            "organisation_id": fields.text("organisation_id", empty=True),
            "policy": fields.text("policy", max_length=_MAX_TEXT, empty=True),
            "pins": tuple(map(Pin.from_fields, _objects(fields, "pins"))),
            "anchors": tuple(map(AnchorRecord.from_fields, _objects(fields, "anchors"))),
            **super()._read_fields(fields),
        }


class _PartBuilder:
    """The items of the part that is being filled, and their approximate encoded size."""

    def __init__(self) -> None:
        self.shares: list[SavedShare] = []
        self.certificates: list[TrustedCertificate] = []
        self.tables: dict[str, list[Json]] = {}
        self.size = 0

    def finish(self) -> BackupPart:
        """Return the part, and start an empty one."""
        part = BackupPart(
            shares=tuple(self.shares), certificates=tuple(self.certificates), tables=self.tables
        )
        self.shares, self.certificates, self.tables, self.size = [], [], {}, 0
        return part


def split_into_parts(
    shares: Iterable[SavedShare], certificates: Iterable[TrustedCertificate], rows: Iterable[TableRow]
) -> Iterator[BackupPart]:
    """Distribute the items over one or more parts of limited size, in their order."""
    part = _PartBuilder()
    for share in shares:
        if part.size >= PART_BYTES or len(part.shares) == PART_SHARES:
            yield part.finish()
        part.shares.append(share)
        part.size += _SHARE_BYTES + _PARTICIPANT_BYTES * share.certificate.statement.context.size
    for certificate in certificates:
        if part.size >= PART_BYTES:
            yield part.finish()
        part.certificates.append(certificate)
        part.size += len(certificate[2]) * 4 // 3
    for table, row in rows:
        if part.size >= PART_BYTES:
            yield part.finish()
        part.tables.setdefault(table, []).append(row)
        part.size += len(json.dumps(row))
    yield part.finish()


def _objects(fields: FieldReader, name: str) -> list[FieldReader]:
    return fields.objects(name, max_length=MAX_SAFE_INTEGER)


def _portable_fields(key: RoomKey) -> dict[str, Any]:
    """Return the fields of a key that remain valid on a restored node."""
    names = ("key_id", "domain", "role", "owner", "party_id", "source", "created_at", "exported")
    return {name: getattr(key, name) for name in names}


def _parse_room_key(fields: FieldReader) -> tuple[RoomKey, bytes]:
    """Parse the `local` entry of a saved share into the key's metadata and the party's secret."""
    key = RoomKey(
        key_id=fields.identifier("key_id"),
        domain=fields.identifier("domain"),
        role=fields.identifier("role"),
        owner=fields.text("owner", empty=True),
        party_id=fields.identifier("party_id", max_length=128),
        source=fields.text("source", empty=True),
        created_at=fields.integer("created_at"),
        exported=fields.integer("exported", high=1),
    )
    party = fields.hex("party", PARTY_SIZE)
    fields.end()
    return key, party


def _encode_base64(data: bytes) -> str:
    return b64encode(data).decode()


def _decode_base64_field(fields: FieldReader, name: str) -> bytes:
    try:
        return b64decode(fields.text(name, max_length=1 << 22), validate=True)
    except Base64Error:
        raise WireError(fields.path(name), "must be base64") from None
