"""Tron's transactions before they are signed: payments of its coin, and calls of contracts."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from mpc.base58 import b58encode_check
from mpc.signing import Signature
from wire.effects.contracts import Caller
from wire.effects.effect import NETWORK, Asset, Effect, Pay, Unreadable
from wire.effects.protobuf import fields, sized

_CHAIN = "Tron"
_COIN = Asset(_CHAIN, symbol="TRX", decimals=6)
_ACCOUNT, _PREFIX = 21, b"\x41"
_EVM_ADDRESS = re.compile("0x([0-9a-fA-F]{40})")
# Of protocol.Transaction.raw, its contract, and what that is wrapped in (tronprotocol/protocol, Tron.proto).
_RAW = {1: bytes, 4: bytes, 8: int, 11: bytes, 14: int, 18: int}
_CONTRACT, _ANY = {1: int, 2: bytes}, {1: bytes, 2: bytes}
_TYPES = {
    (1, b"type.googleapis.com/protocol.TransferContract"): {1: bytes, 2: bytes, 3: int},
    (31, b"type.googleapis.com/protocol.TriggerSmartContract"): {1: bytes, 2: bytes, 3: int, 4: bytes},
}
# In millionths: for each byte with signature and result, and for an account that is new. The network's voters
# can change them.
_FEE_OF_A_BYTE, _FEE_OF_AN_ACCOUNT, _REST = 1000, 1_100_000, 134


@dataclass(frozen=True)
class Transaction:
    """raw: what is signed; data: of a call, b"" for a payment."""

    raw: bytes
    owner: bytes
    to: bytes
    value: int
    data: bytes
    fee_limit: int

    @classmethod
    def parse(cls, message: bytes) -> "Transaction":
        """Raises Unreadable for anything but the one form that a transaction has (R34)."""
        raw = fields(message, _RAW)
        contract = fields(raw[11], _CONTRACT)
        wrapped = fields(contract[2], _ANY)
        known = _TYPES.get((contract[1], wrapped[1]))
        if known is None:
            raise Unreadable("no transaction of Tron that is known here")
        call = fields(wrapped[2], known)
        accounts = call[1], call[2]
        if any(len(each) != _ACCOUNT or not each.startswith(_PREFIX) for each in accounts):
            raise Unreadable("a transaction of Tron without its accounts")
        return cls(message, *accounts, call[3], call.get(4, b""), raw[18])

    def effects(self, *, legacy: bool = False) -> Iterator[Effect]:
        """The fee last."""
        payer = _address(self.owner)
        if self.value or not self.data:
            yield Pay(_COIN, self.value, _address(self.to), payer)
        if self.data:
            caller = Caller(_CHAIN, payer, native=None if legacy else _COIN, legacy=legacy)
            yield from map(_here, caller.call(self.to[1:], 0, self.data))
        size = (len(self.raw) + _REST) * _FEE_OF_A_BYTE
        yield Pay(_COIN, self.fee_limit + size + _FEE_OF_AN_ACCOUNT, NETWORK, payer)

    def signed(self, signature: Signature) -> bytes:
        """What a node of Tron takes."""
        return sized(1, self.raw) + sized(2, signature.signature + bytes([27 + signature.recovery_id]))


def _address(account: bytes) -> str:
    return b58encode_check(account)


def _here(effect: Any) -> Effect:
    """With Tron's addresses: contracts there are those of Ethereum."""

    def named(value: str) -> str:
        return _EVM_ADDRESS.sub(lambda found: _address(_PREFIX + bytes.fromhex(found[1])), value)

    texts = {name: value for name, value in vars(effect).items() if isinstance(value, str)}
    changes: dict[str, Any] = {name: named(value) for name, value in texts.items()}
    changes["via"] = tuple(map(named, effect.via))
    if asset := getattr(effect, "asset", None):
        changes["asset"] = replace(asset, contract=named(asset.contract))
    changed: Effect = replace(effect, **changes)
    return changed
