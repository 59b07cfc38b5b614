"""The wallet order: the document that binds a ceremony to exactly the operation that a user requested (R32).

Every party obtains the order from the ceremony's room (docs/api/wallets.md) and checks it independently. The
order is bound into the session id, so parties that received different orders never finish.
"""

from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated

from mpc.encoding import HASH_SIZE
from mpc.session import MAX_PARTICIPANTS
from wire.codec.canonical_json import Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import Codec, Id, Record, integer, text, texts

DOMAIN = "wallet"
# The role that states what a wallet's keys are for.
ROLE = "user"
MAX_ORDER = 16 * 1024
# After this time, a room that the user has not joined stops using shared capacity. It can still be joined.
EMPTY_ROOM_S = 5
_MAX_ID = 100


class WalletOperation(StrEnum):
    CREATE = "create"
    IMPORT = "import"
    REFRESH = "refresh"
    RESHARE = "reshare"
    SIGN = "sign"
    EXPORT = "export"

    @property
    def makes_shares(self) -> bool:
        """Return whether the operation creates a new share set."""
        return self not in (WalletOperation.SIGN, WalletOperation.EXPORT)


_OPERATION = Codec(
    lambda fields, name: WalletOperation(fields.text(name, choices=tuple(WalletOperation))), str
)
_HASH = Codec(lambda fields, name: fields.optional_hex(name, HASH_SIZE).hex())
_PARTIES = integer(high=MAX_PARTICIPANTS)


@dataclass(frozen=True)
class WalletOrder(Record):
    """One operation on one wallet in one room.

    * `imported` tells whether the wallet's key was imported.
    * `share_set` is the certificate hash of the share set that takes part, in hex, or "" if none exists yet.
    * `threshold`, `client_ids` and `server_shares` describe the new share set, and are 0 or empty if none is
      created. `client_ids` are the one-time ids of the client's parties.
    * `message_hash` is the SHA-256 of the text to sign, in hex. `address_type` selects how it is signed
      (`chains.wallet_chains`).
    * `recipient` is the party that receives an exported key.
    """

    NAME, VERSION, MAX_BYTES = "order", 1, MAX_ORDER

    operation: Annotated[WalletOperation, _OPERATION]
    environment_id: Id
    wallet_id: Id
    room_id: Id
    chain: Id
    imported: bool = False
    share_set: Annotated[str, _HASH] = ""
    threshold: Annotated[int, _PARTIES] = 0
    old_threshold: Annotated[int, _PARTIES] = 0
    client_ids: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)] = ()
    server_shares: Annotated[int, _PARTIES] = 0
    message_hash: Annotated[str, _HASH] = ""
    formatted: bool = False
    address_type: Annotated[str, text(max_length=32, empty=True)] = ""
    recipient: Annotated[str, text(max_length=_MAX_ID, empty=True)] = ""

    def __post_init__(self) -> None:
        if bool(self.share_set) != (self.operation not in (WalletOperation.CREATE, WalletOperation.IMPORT)):
            raise WireError(
                "order.share_set", "must be set for an existing wallet, and empty for a new wallet"
            )
        if self.operation.makes_shares:
            # The server's shares alone must never reach the threshold (R1, R32).
            if not self.server_shares < self.threshold <= self.participants:
                raise WireError(
                    "order.threshold",
                    "must be greater than the number of server shares, and at most the number of all shares",
                )
        elif self.threshold or self.client_ids or self.server_shares:
            raise WireError("order.threshold", f"must not be set, because {self.operation} creates no shares")
        if bool(self.old_threshold) != (self.operation is WalletOperation.RESHARE):
            raise WireError("order.old_threshold", "must be set for a reshare, and only for a reshare")
        if bool(self.recipient) != (self.operation is WalletOperation.EXPORT):
            raise WireError("order.recipient", "must be set for an export, and only for an export")
        if bool(self.message_hash) != (self.operation is WalletOperation.SIGN):
            raise WireError("order.message_hash", "must be set for signing, and only for signing")

    @property
    def participants(self) -> int:
        """Return the number of shares (n) in the new share set."""
        return len(self.client_ids) + self.server_shares

    def to_json(self) -> dict[str, Json]:
        return {**super().to_json(), "domain": DOMAIN}

    @classmethod
    def from_fields(cls, fields: FieldReader) -> WalletOrder:
        fields.text("domain", choices=(DOMAIN,))
        return super().from_fields(fields)


# The order is embedded as a string, so that the parties bind exactly the bytes that they received.
_TEXT = Codec(
    lambda fields, name: WalletOrder.parse(fields.text(name, max_length=MAX_ORDER).encode()),
    lambda order: order.encode().decode(),
)


@dataclass(frozen=True)
class RoomInvitation(Record):
    """The stated purpose of a wallet ceremony's room.

    `server_ids` are the ids of the wallet signer's parties in the room, as the coordinator claims them.
    """

    NAME, VERSION, MAX_BYTES = "invitation", 1, 2 * MAX_ORDER

    order: Annotated[WalletOrder, _TEXT]
    server_ids: Annotated[tuple[str, ...], texts(max_length=MAX_PARTICIPANTS)]
