"""Decoder for unsigned Tron transactions: TRX payments, contract calls, memos and permissions."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from chains.decoders.effects import (
    NETWORK,
    Asset,
    DecodeError,
    DetailEffect,
    Effect,
    OperationEffect,
    Party,
    PaymentEffect,
    UnknownEffect,
)
from chains.decoders.evm_contracts import ContractCaller
from chains.decoders.memos import attach_memos, decode_memo
from chains.decoders.protobuf import encode_bytes_field, parse_message
from mpc.base58 import b58encode_check
from mpc.signing import Signature

_CHAIN = "Tron"
_COIN = Asset(_CHAIN, symbol="TRX", decimals=6)
_ACCOUNT, _PREFIX = 21, b"\x41"
_EVM_ADDRESS = re.compile("0x([0-9a-fA-F]{40})")
# The field numbers of protocol.Transaction.raw, of its contract, and of the Any that wraps the contract's
# parameters (tronprotocol/protocol, Tron.proto).
_MEMO, _PERMISSION = 10, 5
_RAW = {1: bytes, 4: bytes, 8: int, _MEMO: bytes, 11: bytes, 14: int, 18: int}
_CONTRACT, _ANY = {1: int, 2: bytes, _PERMISSION: int}, {1: bytes, 2: bytes}
_TYPE_URL = re.compile(rb"type\.googleapis\.com/protocol\.([A-Za-z0-9]{1,64})")
_TYPES = {
    (1, "TransferContract"): {1: bytes, 2: bytes, 3: int},
    (31, "TriggerSmartContract"): {1: bytes, 2: bytes, 3: int, 4: bytes},
}
# The fees in millionths of a TRX for each byte and for a new account, and the bytes that the signature and
# the result add. The network's voters can change the fees.
_FEE_PER_BYTE, _NEW_ACCOUNT_FEE, _OVERHEAD_BYTES = 1000, 1_100_000, 134
# A memo costs 1 TRX, and so do several signatures (java-tron, Manager.consumeMultiSignFee). The signed bytes
# do not say how many there will be. Every permission, also the default one, has up to four more keys, and
# each of their signatures adds 67 bytes.
_MEMO_FEE, _SIGNATURES_FEE = 1_000_000, 1_000_000 + 4 * 67 * _FEE_PER_BYTE
# The number of leading address arguments of TRC-20's transfer, approve and transferFrom, by selector.
_TRC20_ADDRESSES = {"a9059cbb": 1, "095ea7b3": 1, "23b872dd": 2}


class _Call(NamedTuple):
    """The parameters of a payment or a contract call. `data` is b"" for a payment."""

    owner: bytes
    to: bytes
    value: int
    data: bytes


@dataclass(frozen=True)
class TronTransaction:
    """An unsigned Tron transaction.

    `raw` holds the signed bytes. `call` is None if the parameters of this `type` cannot be decoded.
    `permission` is the id of the owner's permission that signs, which is 0 for the default one.
    `expires` is in Unix milliseconds.
    """

    raw: bytes
    type: str
    call: _Call | None
    fee_limit: int
    memo: bytes
    permission: int
    expires: int

    @classmethod
    def parse(cls, message: bytes) -> TronTransaction:
        """Parse a transaction. Raises `DecodeError` unless it is canonical and names its type (R34)."""
        raw = parse_message(message, _RAW)
        contract = parse_message(raw[11], _CONTRACT)
        wrapped = parse_message(contract[2], _ANY)
        url = _TYPE_URL.fullmatch(wrapped[1])
        type = url[1].decode() if url else ""
        if not type or any((number == contract[1]) != (name == type) for number, name in _TYPES):
            raise DecodeError("the Tron transaction has an invalid type")
        schema = _TYPES.get((contract[1], type))
        call = _parse_call(wrapped[2], schema) if schema else None
        return cls(message, type, call, raw[18], raw[_MEMO], contract[_PERMISSION], raw[8])

    def effects(self) -> Iterator[Effect]:
        """Yield the effects of the transaction, with the maximum fee last."""
        payer = _address(self.call.owner) if self.call else ""
        memos = [decode_memo(self.memo, _CHAIN)] if self.memo else []
        yield from attach_memos([*self._call_effects(payer), *memos])
        if self.permission:
            yield self._permission_effect(payer)
        fee = self.fee_limit + (len(self.raw) + _OVERHEAD_BYTES) * _FEE_PER_BYTE + _NEW_ACCOUNT_FEE
        fee += _MEMO_FEE * bool(self.memo) + _SIGNATURES_FEE
        yield PaymentEffect(_COIN, fee, NETWORK, payer)

    def _call_effects(self, payer: str) -> Iterator[Effect]:
        if self.call is None:
            yield UnknownEffect(f"a transaction of type {self.type} on Tron, which may have fees of its own")
            return
        _, to, value, data = self.call
        if value or not data:
            yield PaymentEffect(_COIN, value, _address(to), payer)
        if data:
            caller, plain = ContractCaller(_CHAIN, payer, native=_COIN), _without_address_prefixes(data)
            yield from map(_with_tron_addresses, caller.decode_call(to[1:], 0, plain))

    def _permission_effect(self, owner: str) -> Effect:
        """Return the use of a permission, by which the key may act for an account that is not its own."""
        detail = "permission id", str(self.permission)
        if not owner:
            return DetailEffect(*detail)
        parties = (Party("account", owner),)
        return OperationEffect(
            _CHAIN, "use a permission", parties=parties, details=(detail,), is_secondary=True
        )

    def signed(self, signature: Signature) -> bytes:
        """Return the signed transaction for broadcasting."""
        return encode_bytes_field(1, self.raw) + encode_bytes_field(
            2, signature.signature + bytes([27 + signature.recovery_id])
        )


def _parse_call(parameters: bytes, schema: dict[int, Any]) -> _Call | None:
    """Parse a payment or a call. Return None if it has other fields, such as an amount of a TRC-10 token."""
    try:
        call = parse_message(parameters, schema)
    except DecodeError:
        return None
    if any(len(each) != _ACCOUNT or not each.startswith(_PREFIX) for each in (call[1], call[2])):
        raise DecodeError("the Tron transaction has a missing or invalid account address")
    return _Call(call[1], call[2], call[3], call.get(4, b""))


def _without_address_prefixes(data: bytes) -> bytes:
    """Return a TRC-20 call without the byte 0x41, which some wallets leave before each address argument.

    A token reads the last 20 bytes of such an argument (tronprotocol/java-tron, issue 3182), or else it
    reverts. In an argument of any other type, the byte is part of the value.
    """
    for position in range(_TRC20_ADDRESSES.get(data[:4].hex(), 0)):
        start = 4 + 32 * position
        if data.startswith(bytes(11) + _PREFIX, start):
            data = data[:start] + bytes(12) + data[start + 12 :]
    return data


def _address(account: bytes) -> str:
    return b58encode_check(account)


def _with_tron_addresses(effect: Any) -> Effect:
    """Return the effect with its EVM addresses in Tron's format. Tron runs the same contracts as Ethereum."""

    def convert(value: str) -> str:
        return _EVM_ADDRESS.sub(lambda match: _address(_PREFIX + bytes.fromhex(match[1])), value)

    if isinstance(effect, DetailEffect):
        return effect
    texts = {name: value for name, value in vars(effect).items() if isinstance(value, str)}
    changes: dict[str, Any] = {name: convert(value) for name, value in texts.items()}
    changes["via"] = tuple(map(convert, effect.via))
    if asset := getattr(effect, "asset", None):
        changes["asset"] = replace(asset, contract=convert(asset.contract))
    if isinstance(effect, OperationEffect):
        changes["parties"] = tuple(replace(each, address=convert(each.address)) for each in effect.parties)
    changed: Effect = replace(effect, **changes)
    return changed
