"""The messages that the coordinator sends to the wallet signer. All of them are untrusted claims."""

from dataclasses import dataclass, field
from typing import Annotated

from wire.codec.canonical_json import CanonicalError, Json
from wire.codec.fields import FieldReader, WireError
from wire.codec.record import HexHash, Id, Record, text
from wire.node_api.node_api_limits import MAX_WALLET_ITEMS, MAX_WALLET_MESSAGE
from wire.wallets.user_token import MAX_TOKEN
from wire.wallets.wallet_order import WalletOrder


@dataclass(frozen=True)
class WalletCeremonyRequest:
    """A ceremony that a user has requested.

    `message` is the text to sign, or "" for other operations. `token` is the user's token.
    """

    ceremony_id: str
    order: WalletOrder
    message: str
    token: str = field(repr=False)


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

    requests: tuple[WalletCeremonyRequest, ...]
    malformed_ids: tuple[str, ...]
    activations: tuple[Activation, ...]

    @classmethod
    def parse(cls, value: Json) -> "WalletSyncResponse":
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
        requests = tuple(entry for entry in parsed if isinstance(entry, WalletCeremonyRequest))
        return cls(requests, tuple(entry for entry in parsed if isinstance(entry, str)), activations)


def _parse_ceremony_request(fields: FieldReader) -> WalletCeremonyRequest | str:
    """Parse one ceremony, or return only its ID if its order cannot be parsed."""
    ceremony_id = fields.identifier("ceremony_id")
    text = fields.text("order", max_length=1 << 16)
    message = fields.text("message", max_length=MAX_WALLET_MESSAGE, empty=True)
    token = fields.text("token", max_length=MAX_TOKEN)
    try:
        return WalletCeremonyRequest(ceremony_id, WalletOrder.parse(text.encode()), message, token)
    except (WireError, CanonicalError):
        return ceremony_id
