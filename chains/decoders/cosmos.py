"""Decoder for unsigned transactions on Cosmos SDK chains (SIGN_MODE_DIRECT)."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from chains.decoders import cosmos_messages
from chains.decoders.cosmos_messages import Coin, DecodedMessage, FieldKind
from chains.decoders.effects import DecodeError, Effect, UnknownEffect
from chains.decoders.protobuf import encode_bytes_field, parse_message
from mpc.signing import Signature

# The field numbers are from cosmos/tx/v1beta1/tx.proto and base/v1beta1/coin.proto.
_SIGN_DOC, _ANY = {1: bytes, 2: bytes, 3: bytes, 4: int}, {1: bytes, 2: bytes}
_BODY, _AUTH_INFO = {1: list, 2: bytes, 3: int}, {1: list, 2: bytes}
# These fields are not decoded: an unordered transaction with its time limit, extension options, and a tip.
_BODY_OPTIONS, _AUTH_OPTIONS = {4: int, 5: bytes, 1023: list, 2047: list}, {3: bytes}
_FEE, _SIGNER_INFO = {1: list, 2: int, 3: bytes, 4: bytes}, {1: bytes, 2: bytes, 3: int}
_COIN, _HEIGHT = {1: bytes, 2: bytes}, {1: int, 2: int}
_TYPES = {each.url: each for each in cosmos_messages.MESSAGE_TYPES}


@dataclass(frozen=True)
class CosmosTransaction:
    """A Cosmos transaction.

    `body` and `authorization` are the signed bytes of TxBody and AuthInfo. `signer_infos` has one entry for
    each signer.
    """

    body: bytes
    authorization: bytes
    signer_infos: tuple[bytes, ...]
    decoded: tuple[Effect, ...]

    @classmethod
    def parse(cls, message: bytes) -> CosmosTransaction:
        """Parse a SignDoc. Raises `DecodeError` unless its chain, message types and fee can be read."""
        document = parse_message(message, _SIGN_DOC)
        body = parse_message(document[1], {**_BODY, **_BODY_OPTIONS})
        authorization = parse_message(document[2], {**_AUTH_INFO, **_AUTH_OPTIONS})
        if not authorization[1]:
            raise DecodeError("the Cosmos transaction has no signer")
        chain, fee = cosmos_messages.chain_name(document[3]), parse_message(authorization[2], _FEE)
        wrapped = [parse_message(each, _ANY) for each in body[1]]
        messages, coins = [_decode_message(chain, each[1], each[2]) for each in wrapped], _parse_coins(fee[1])
        # Field 4 names a granter, who pays instead of the fee payer in field 3.
        effects = cosmos_messages.combine_effects(chain, messages, body[2], coins, fee[4] or fee[3])
        if not (_fits(document[1], _BODY) and _fits(document[2], _AUTH_INFO)):
            effects = (
                UnknownEffect(f"a transaction on {chain} with options that are not supported"),
                *effects,
            )
        return cls(document[1], document[2], tuple(authorization[1]), effects)

    @property
    def sequence(self) -> int | None:
        """Return the signer's nonce, or None if there are several signers or the nonce cannot be decoded."""
        try:
            return (
                parse_message(self.signer_infos[0], _SIGNER_INFO)[3] if len(self.signer_infos) == 1 else None
            )
        except DecodeError:
            return None

    def effects(self) -> Iterator[Effect]:
        """Yield the effects, with the fees last."""
        yield from self.decoded

    def signed(self, signature: Signature) -> bytes | None:
        """Return the signed transaction for broadcasting, or None if it has other signers too."""
        parts = self.body, self.authorization, signature.signature
        return (
            b"".join(encode_bytes_field(number, part) for number, part in enumerate(parts, 1))
            if len(self.signer_infos) == 1
            else None
        )


def _fits(data: bytes, schema: Mapping[int, type]) -> bool:
    with suppress(DecodeError):
        return bool(parse_message(data, schema))
    return False


def _parse_coin(data: bytes) -> Coin:
    coin = parse_message(data, _COIN)
    return coin[1], coin[2]


def _parse_coins(coins: list[bytes]) -> list[Coin]:
    return list(map(_parse_coin, coins))


# The protobuf type of each kind of field, and the function that converts its value.
_FIELD_TYPES: Mapping[FieldKind, tuple[type, Callable[[Any], Any]]] = {
    FieldKind.TEXT: (bytes, bytes),
    FieldKind.COIN: (bytes, _parse_coin),
    FieldKind.COINS: (list, _parse_coins),
    FieldKind.HEIGHT: (bytes, lambda height: parse_message(height, _HEIGHT)),
    FieldKind.TIME: (int, int),
}


def _decode_message(chain: str, url: bytes, data: bytes) -> DecodedMessage:
    if known := _TYPES.get(url):
        types = {name: _FIELD_TYPES[kind] for name, kind in known.fields.items()}
        with suppress(DecodeError):
            values = parse_message(data, {number: each[0] for number, each in enumerate(types.values(), 1)})
            fields = {name: types[name][1](values[number]) for number, name in enumerate(types, 1)}
            return known.decode(chain, fields)
    return cosmos_messages.unknown_message(chain, url)
