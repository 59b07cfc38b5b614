"""The messages that the coordinator sends to the wallet signer. All of them are untrusted claims."""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import Annotated

from wire.codec.canonical_json import CanonicalError, Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import HexHash, Id, Record, text
from wire.node_api.node_api_limits import MAX_WALLET_ITEMS, MAX_WALLET_MESSAGE
from wire.wallets.user_token import MAX_TOKEN
from wire.wallets.wallet_order import WalletOrder
from wire.wallets.wallet_state import MAX_SIGNED, Opening


@dataclass(frozen=True)
class WalletCeremonyRequest:
    """A ceremony that a user has requested under rules 1.

    `message` is the text to sign, or "" for other operations. `token` is the user's token. `witness` is the
    coordinator's copy of the wallet's state, and `new_set_id` its ID for the set that the ceremony creates.
    """

    ceremony_id: str
    order: WalletOrder
    message: str
    token: str = field(repr=False)
    witness: str = ""
    new_set_id: str = ""


@dataclass(frozen=True)
class RoomOffer:
    """A ceremony under rules 2. It `is_open` if the signer has already sent a hello for it."""

    ceremony_id: str
    opening: Opening
    message: str
    token: str = field(repr=False)
    witness: str = ""
    is_open: bool = False


@dataclass(frozen=True)
class Activation(Record):
    """A notice that a wallet's user has activated a share set."""

    wallet_id: Id
    share_set: HexHash
    token: Annotated[str, text(max_length=MAX_TOKEN)] = field(repr=False)


@dataclass(frozen=True)
class WalletSyncResponse:
    """One response from the coordinator.

    `malformed_ids` lists the IDs of ceremonies whose order this version cannot parse.
    """

    requests: tuple[WalletCeremonyRequest | RoomOffer, ...]
    malformed_ids: tuple[str, ...]
    activations: tuple[Activation, ...]

    @classmethod
    def parse(cls, value: Json) -> WalletSyncResponse:
        """Parse the JSON body of a response. Raises WireError."""
        fields = FieldReader(value, "answer")
        parsed = [
            _parse_ceremony_request(ceremony)
            for ceremony in fields.objects("ceremonies", max_length=MAX_WALLET_ITEMS)
        ]
        activated = fields.objects("activations", max_length=MAX_WALLET_ITEMS)
        activations = tuple(map(Activation.from_fields, activated))
        fields.list("errors", max_length=MAX_WALLET_ITEMS)
        fields.integer("server_time")
        fields.end()
        requests = tuple(entry for entry in parsed if not isinstance(entry, str))
        malformed_ids = tuple(entry for entry in parsed if isinstance(entry, str))
        return cls(requests, malformed_ids, activations)


def _parse_ceremony_request(fields: FieldReader) -> WalletCeremonyRequest | RoomOffer | str:
    """Parse one ceremony, or return only its ID if its order cannot be parsed."""
    ceremony_id = fields.identifier("ceremony_id")
    text = fields.text("order", max_length=1 << 16)
    message = fields.text("message", max_length=MAX_WALLET_MESSAGE, empty=True)
    token = fields.text("token", max_length=MAX_TOKEN)
    witness = fields.text("state", max_length=MAX_SIGNED, empty=True)
    new_set_id = fields.identifier("new_set_id") if fields.has("new_set_id") else ""
    is_open = fields.boolean("open")
    with suppress(WireError, CanonicalError):
        opening = Opening.parse(text.encode())
        return RoomOffer(ceremony_id, opening, message, token, witness, is_open)
    with suppress(WireError, CanonicalError):
        order = WalletOrder.parse(text.encode())
        return WalletCeremonyRequest(ceremony_id, order, message, token, witness, new_set_id)
    return ceremony_id
