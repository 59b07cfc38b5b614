"""The formats of wallets whose state the wallet signer keeps (rules 2 in docs/specification/protocol.md)."""

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, ClassVar, Self
from uuid import UUID

from mpc.certificate import Statement
from mpc.encoding import tagged_hash
from mpc.session import KEYGEN, RESHARE, Dealer, PairSetup, Participant, SessionContext, Sign, pair_setup_for
from mpc.share_proof import MAX_SIZE as MAX_PROOF
from wire.codec.canonical_json import CanonicalError
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import (
    Codec,
    HexHash,
    Id,
    Positive,
    Record,
    Signature,
    Time,
    data,
    hexadecimal,
    integer,
    list_of,
    text,
    texts,
)
from wire.codec.signed_record import verify_signature
from wire.holders.holder_card import node_id
from wire.node_api.node_api_limits import MAX_WALLET_MESSAGE
from wire.wallets.room import parse_party_id
from wire.wallets.wallet_order import DOMAIN, ROLE

PROTOCOL = "wallet/2"
DEVICE, BACKUP = "device", "backup"
MAX_DEVICES = 16
MAX_SIGNED = 32 * 1024
MAX_LABEL_BYTES = 64
ROUND_ORDER, ROUND_SAVED, ROUND_STATE = 0, 9, 10
# A label has nothing that JSON escapes, because every level of a hello would double the escapes.
_LABEL = re.compile(r'[^\x00-\x1f\x7f-\x9f"\\]*')

Text = Annotated[str, text(empty=True)]
SignedText = Annotated[str, text(max_length=MAX_SIGNED, empty=True)]
_Texts = Annotated[tuple[str, ...], texts()]
_OptionalHash = Annotated[str, Codec(lambda fields, name: fields.optional_hex(name, 32).hex())]
_TwoHashes = Annotated[
    tuple[str, ...],
    Codec(lambda fields, name: tuple(map(bytes.hex, fields.hex_list(name, 32, max_length=2))), list),
]


class Operation(StrEnum):
    STATUS = "status"
    CREATE = "create"
    UPGRADE = "upgrade"
    RESTORE = "restore"
    REFRESH = "refresh"
    BACKUP = "backup"
    REVOKE = "revoke"
    GUARD = "guard"
    SIGN = "sign"
    EXPORT = "export"

    @property
    def deals(self) -> tuple[str, ...]:
        """Return the kinds of the share sets that the operation deals, in dealing order."""
        return _DEALS.get(self, ())


_DEALS = {
    Operation.CREATE: (DEVICE, BACKUP),
    Operation.UPGRADE: (DEVICE, BACKUP),
    Operation.RESTORE: (DEVICE,),
    Operation.REFRESH: (DEVICE,),
    Operation.BACKUP: (BACKUP,),
}
# The optional fields of an order, each with the operations that use it.
_USED_BY = {
    "share_set": {*Operation} - {Operation.CREATE},
    "label": {Operation.CREATE, Operation.UPGRADE, Operation.RESTORE},
    "guarded": {Operation.CREATE, Operation.UPGRADE, Operation.GUARD},
    "known": {Operation.CREATE},
    "target": {Operation.REVOKE},
    "message": {Operation.SIGN},
    "formatted": {Operation.SIGN},
}
_OPERATION = Codec(lambda fields, name: Operation(fields.text(name, choices=tuple(Operation))), str)


@dataclass(frozen=True)
class _SignedBody(Record):
    NAME, MAX_BYTES = "signed", MAX_SIGNED

    body: SignedText
    keys: Annotated[bytes, hexadecimal(64)]
    signature: Signature


class _SignedByNode(Record):
    """A record that travels as text, with the signature and the public keys of the wallet signer's node."""

    TAG: ClassVar[str]

    def sign(self, public_keys: bytes, sign: Sign) -> str:
        body = self.encode()
        return _SignedBody(body.decode(), public_keys, sign(tagged_hash(self.TAG, body))).encode().decode()

    @classmethod
    def verify(cls, signed_text: str, signer: str) -> Self:
        """Return the record if the node `signer` has signed it. Raises `WireError`."""
        try:
            signed = _SignedBody.parse(signed_text.encode())
            key, body = signed.keys[:32], signed.body.encode()
            if node_id(key, signed.keys[32:]) != signer or not verify_signature(
                key, tagged_hash(cls.TAG, body), signed.signature
            ):
                raise WireError(cls.NAME, "is not signed by the wallet signer")
            return cls.parse(body)
        except CanonicalError as error:
            raise WireError(cls.NAME, str(error)) from None

    @classmethod
    def from_stored(cls, signed_text: str) -> Self:
        """Return the record of a text that the caller has signed or verified earlier."""
        return cls.parse(_SignedBody.parse(signed_text.encode()).body.encode())


@dataclass(frozen=True)
class LiveSet(Record):
    """An independent 2-of-2 sharing of a wallet's key. `device_id` is the `id` of the device's first set."""

    id: Id
    hash: HexHash
    kind: Annotated[str, text(choices=(DEVICE, BACKUP))]
    device_id: Text
    label: Text
    created_at: Time


@dataclass(frozen=True)
class WalletState(_SignedByNode):
    """A wallet's owner and live share sets. `counter` rises with each change.

    A `guarded` wallet needs the backup's share for an export, a new backup, or revoking another device.
    """

    NAME, VERSION, TAG = "state", 1, "quorate/wallet-state/v1"

    environment_id: Id
    wallet_id: Id
    issuer: Text
    subject: Text
    chain: Id
    address_type: Text
    root_key: Text
    counter: Positive
    guarded: bool
    exported: bool
    backup_files: _TwoHashes
    sets: Annotated[tuple[LiveSet, ...], list_of(LiveSet, MAX_DEVICES + 1)]

    @property
    def devices(self) -> list[LiveSet]:
        return [each for each in self.sets if each.kind == DEVICE]

    @property
    def backup(self) -> LiveSet:
        return next(each for each in self.sets if each.kind == BACKUP)

    def check(self, fields: FieldReader) -> None:
        if len(self.sets) != len(self.devices) + 1:
            raise WireError(fields.path("sets"), "must have exactly one backup set")


@dataclass(frozen=True)
class Opening(Record):
    """The coordinator's request for a room. It grants nothing, and the device compares it with its own."""

    NAME, VERSION, MAX_BYTES = "opening", 2, 1024

    operation: Annotated[Operation, _OPERATION]
    environment_id: Id
    wallet_id: Id
    room_id: Id
    chain: Id
    address_type: Annotated[str, text(max_length=32, empty=True)]
    share_set_id: Text
    nonce: _OptionalHash


@dataclass(frozen=True)
class Hello(_SignedByNode):
    """The wallet signer's answer to an opening. Its one-time `party` is the challenge for the device's proof.

    `held` lists the sets whose share the signer has, and `stale` those that need a refresh for ECDSA.
    `blocked` lists the devices whose revocation has not reached the second store.
    """

    NAME, VERSION, TAG = "hello", 1, "quorate/wallet-hello/v1"

    opening: Text
    party: Text
    new_parties: _Texts
    state: SignedText
    held: _Texts
    stale: _Texts
    blocked: _Texts


@dataclass(frozen=True)
class DeviceOrder(Record):
    """The details of an operation, which the device writes and proves with its share of `share_set`."""

    NAME, VERSION, MAX_BYTES = "order", 2, 8 * MAX_WALLET_MESSAGE

    issuer: Text
    subject: Text
    counter: Annotated[int, integer()]
    share_set: _OptionalHash = ""
    new_parties: _Texts = ()
    label: Text = ""
    guarded: bool = False
    known: _Texts = ()
    target: Text = ""
    message: Annotated[str, text(max_length=MAX_WALLET_MESSAGE, empty=True)] = ""
    formatted: bool = False

    def check_for(self, operation: Operation) -> None:
        """Raise `WireError` unless the fields suit `operation`."""
        for name, operations in _USED_BY.items():
            if getattr(self, name) and operation not in operations:
                raise WireError(f"order.{name}", f"must not be set for {operation}")
        if len(self.new_parties) != len(operation.deals):
            raise WireError("order.new_parties", "must have one party for each new share set")
        if len(self.label.encode()) > MAX_LABEL_BYTES or not _LABEL.fullmatch(self.label):
            raise WireError(
                "order.label",
                f"must have at most {MAX_LABEL_BYTES} bytes, and no control character, quote or backslash",
            )


@dataclass(frozen=True)
class ProvedOrder(Record):
    """The device's first message."""

    order: Annotated[str, text(max_length=DeviceOrder.MAX_BYTES)]
    proof: Annotated[bytes, data(high=MAX_PROOF)]
    backup_proof: Annotated[bytes, data(high=MAX_PROOF)]


@dataclass(frozen=True)
class SavedSets(Record):
    """The device's statement that its shares of the new sets are stored durably."""

    sets: _TwoHashes
    backup_files: _TwoHashes


def share_set_id(signer_party: str) -> str:
    """Return the id of the share set in which the wallet signer has this party."""
    return str(UUID(bytes=tagged_hash("quorate/wallet-set-id/v1", signer_party.encode())[:16]))


def channel_id(hello: str, device_party: str) -> bytes:
    return tagged_hash("quorate/wallet-channel/v1", hello.encode(), device_party.encode())


def order_digest(channel: bytes, order: str) -> bytes:
    """Return what the device proves. It covers both one-time parties, so that no proof can be replayed."""
    return tagged_hash("quorate/wallet-order/v2", channel, order.encode())


def dealing_context(
    digest: bytes, number: int, kind: str, curve: str, receivers: tuple[str, str], source: Statement | None
) -> SessionContext:
    """Return the context of an order's dealing to the user's and the signer's new party, in that order.

    The holders of `source` only deal. Raises `WireError` or `InvalidParameters`.
    """
    dealers = [holder.node_id for holder in source.context.participants[:2]] if source else []
    names = (*receivers, *dealers)
    return SessionContext(
        domain=DOMAIN,
        protocol=RESHARE if source else KEYGEN,
        digest=tagged_hash("quorate/wallet-dealing/v1", digest, bytes([number])),
        attempt=1,
        role=ROLE,
        epoch=source.context.epoch + 1 if source else 1,
        manifest_hash=tagged_hash("quorate/room-roster/v1", *(name.encode() for name in names)),
        previous_certificate_hash=source.certificate_hash() if source else b"",
        threshold=2,
        participants=tuple(
            Participant(at, name, parse_party_id(name)[0]) for at, name in enumerate(names, 1)
        ),
        curves=(curve,),
        dealers=(Dealer(3, 1), Dealer(4, 2)) if source else (),
        pure_dealers=len(dealers),
        pair_setup=pair_setup_for((curve,), 2) if kind == DEVICE else PairSetup.NONE,
    )
