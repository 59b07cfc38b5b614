"""Decoder and encoder for unsigned EVM transactions.

It supports legacy transactions with and without EIP-155, and the types 1 to 4 of EIP-2930, EIP-1559, EIP-4844
and EIP-7702.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from chains.decoders import rlp
from chains.decoders.effects import NETWORK, DecodeError, Effect, PaymentEffect, UnknownEffect
from chains.decoders.evm_contracts import ContractCaller, format_address, native_coin
from chains.evm_networks import display_name, evm_chain
from mpc.signing import Signature

LEGACY, ACCESS_LIST, DYNAMIC_FEE, BLOB, SET_CODE = range(5)
_TYPES = range(1, 5)
_CALL = ("to", "value", "data")
_SINCE_1559 = ("chain_id", "nonce", "tip", "gas_price", "gas", *_CALL, "access_list")
_FIELDS: Mapping[int, tuple[str, ...]] = {
    LEGACY: ("nonce", "gas_price", "gas", *_CALL),
    ACCESS_LIST: ("chain_id", "nonce", "gas_price", "gas", *_CALL, "access_list"),
    DYNAMIC_FEE: _SINCE_1559,
    BLOB: (*_SINCE_1559, "blob_price", "blobs"),
    SET_CODE: (*_SINCE_1559, "authorizations"),
}
_MAX_NUMBER, _HASH, _ACCOUNT = 32, 32, 20
_GAS_PER_BLOB = 2**17


@dataclass(frozen=True)
class EvmTransaction:
    """An unsigned EVM transaction.

    `gas_price` and `blob_price` are the maximum prices per unit of gas. An empty `to` creates a contract.
    `chain_id` is None for a legacy transaction without EIP-155.
    """

    type: int
    nonce: int
    gas_price: int
    gas: int
    to: bytes
    value: int
    data: bytes
    chain_id: int | None = None
    tip: int = 0
    access_list: tuple[rlp.RlpItem, ...] = ()
    blob_price: int = 0
    blobs: tuple[bytes, ...] = ()
    authorizations: tuple[tuple[bytes, ...], ...] = ()

    @classmethod
    def parse(cls, message: bytes) -> EvmTransaction:
        """Parse an unsigned transaction. Raises `DecodeError` unless it is in its canonical encoding.

        If two encodings were accepted, approvers could see one transaction and sign another (R34).
        """
        type = message[0] if message and message[0] in _TYPES else LEGACY
        items, names = rlp.decode(message[1:] if type else message), _FIELDS[type]
        if type == LEGACY and len(items) > len(names):
            names += ("chain_id",)
            # EIP-155 appends two empty items in place of the signature.
            items = items[:-2]
        if isinstance(items, bytes) or len(items) != len(names):
            raise DecodeError("the data is not an Ethereum transaction")
        fields = {
            name: _FIELD_PARSERS.get(name, _parse_uint)(item) for name, item in zip(names, items, strict=True)
        }
        parsed = cls(type, **fields)
        if parsed.encode() != message:
            raise DecodeError("the Ethereum transaction is not encoded canonically")
        return parsed

    @classmethod
    def parse_signed(cls, raw: bytes) -> tuple[EvmTransaction, bytes]:
        """Return a signed transaction and its signature: r, s and the recovery id. Raises `DecodeError`."""
        prefix = raw[:1] if raw and raw[0] in _TYPES else b""
        items = rlp.decode(raw[len(prefix) :])
        if isinstance(items, bytes) or len(items) < 3:
            raise DecodeError("the data is not an Ethereum transaction")
        unsigned, (v, r, s) = list(items[:-3]), map(_parse_uint, items[-3:])
        if not prefix and v >= 35:
            chain_id, v = divmod(v - 35, 2)
            unsigned += [rlp.encode_integer(chain_id), b"", b""]
        elif not prefix:
            v -= 27
        if v not in (0, 1):
            raise DecodeError("the Ethereum transaction has an invalid signature")
        return cls.parse(prefix + rlp.encode(unsigned)), r.to_bytes(32) + s.to_bytes(32) + bytes([v])

    def encode(self) -> bytes:
        """Return the bytes that are hashed and signed."""
        if self.type == LEGACY and self.chain_id is not None:
            return self._encode(self.chain_id, 0, 0)
        return self._encode()

    def signed(self, signature: Signature) -> bytes:
        """Return the signed transaction for broadcasting.

        A transaction of type 3 is returned as blocks contain it, without its blobs.
        """
        v = signature.recovery_id
        if self.type == LEGACY:
            # The value of v is defined in the Yellow Paper and in EIP-155.
            v += 27 if self.chain_id is None else 35 + 2 * self.chain_id
        r, s = signature.signature[:32], signature.signature[32:]
        return self._encode(v, int.from_bytes(r), int.from_bytes(s))

    def _encode(self, *end: int) -> bytes:
        """Encode the transaction's fields, followed by the integers in `end`."""
        fields = [*(getattr(self, name) for name in _FIELDS[self.type]), *end]
        items = [rlp.encode_integer(each) if isinstance(each, int) else each for each in fields]
        return (bytes([self.type]) if self.type else b"") + rlp.encode(items)

    def effects(self) -> Iterator[Effect]:
        """Yield the effects of the transaction, with the maximum fee last."""
        chain = evm_chain(self.chain_id)
        if self.chain_id is None:
            yield UnknownEffect(
                "the transaction has no chain id, so it is valid on every EVM chain (EIP-155)"
            )
        if self.to:
            yield from ContractCaller(chain).decode_call(self.to, self.value, self.data)
        else:
            yield UnknownEffect(
                f"the deployment of a new contract on {display_name(chain)}, with {len(self.data)} bytes of"
                " code"
            )
            if self.value:
                yield PaymentEffect(native_coin(chain), self.value, "the new contract")
        for _, contract, *_ in self.authorizations:
            what = (
                f"an account on {display_name(chain)} comes under the control of contract"
                f" {format_address(contract)}"
            )
            yield UnknownEffect(f"{what} (EIP-7702)")
        if self.blobs:
            yield UnknownEffect(
                f"{len(self.blobs)} data blobs, of which the transaction contains only the hashes (EIP-4844)"
            )
        blobs = len(self.blobs) * _GAS_PER_BLOB * self.blob_price
        yield PaymentEffect(native_coin(chain), self.gas * self.gas_price + blobs, NETWORK)


def _parse_uint(item: rlp.RlpItem) -> int:
    return int.from_bytes(_parse_bytes(item, *range(_MAX_NUMBER + 1)))


def _parse_bytes(item: rlp.RlpItem, *sizes: int) -> bytes:
    """Return an RLP item that must be a byte string, and must have one of `sizes` if any are given."""
    if not isinstance(item, bytes) or (sizes and len(item) not in sizes):
        raise DecodeError("a field of the Ethereum transaction has the wrong type or length")
    return item


def _parse_list(
    item: rlp.RlpItem, parse_entry: Callable[[rlp.RlpItem], Any], size: int | None = None
) -> tuple[Any, ...]:
    """Parse each entry of an RLP list with `parse_entry`. `size` is the required length, if any."""
    if isinstance(item, bytes) or size not in (None, len(item)):
        raise DecodeError("a field of the Ethereum transaction has the wrong type or length")
    return tuple(map(parse_entry, item))


def _parse_access_entry(item: rlp.RlpItem) -> tuple[Any, ...]:
    """Parse an access list entry: an account and storage keys. It prepays gas and has no other effect."""
    account, keys = _parse_list(item, lambda part: part, 2)
    return _parse_bytes(account, _ACCOUNT), _parse_list(keys, lambda key: _parse_bytes(key, _HASH))


def _parse_authorization(item: rlp.RlpItem) -> tuple[bytes, ...]:
    """Parse an EIP-7702 authorization: chain id, contract, nonce and three signature values."""
    parts = _parse_list(item, _parse_bytes, 6)
    _parse_bytes(parts[1], _ACCOUNT)
    return parts


_FIELD_PARSERS: Mapping[str, Callable[[rlp.RlpItem], Any]] = {
    "to": lambda item: _parse_bytes(item, 0, _ACCOUNT),
    "data": _parse_bytes,
    "access_list": lambda item: _parse_list(item, _parse_access_entry),
    "blobs": lambda item: _parse_list(item, lambda each: _parse_bytes(each, _HASH)),
    "authorizations": lambda item: _parse_list(item, _parse_authorization),
}
