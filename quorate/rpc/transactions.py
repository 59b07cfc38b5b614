"""Parsing of JSON-RPC transaction objects, and filling in the nonce, gas and fees that a client omitted."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from chains.decoders.ethereum import Transaction
from mpc.xpub import parse_path
from quorate.rpc.errors import INVALID_PARAMS, RpcError
from quorate.rpc.provider import Chain
from vaults.models import Vault
from vaults.representation import addresses
from wire.address_list import MAX_COUNT, Wanted
from wire.fields import WireError

# The base fee can triple while a payment waits for approval. The unused part of the maximum fee is not
# charged.
_BASE_FEES = 3
_USUAL_TIP = 10**9
_LEGACY, _LISTED, _USUAL = range(3)
_KNOWN = {
    *("from", "to", "value", "data", "input", "nonce", "gas", "gasPrice", "chainId", "type", "accessList"),
    *("maxFeePerGas", "maxPriorityFeePerGas"),
}


@dataclass(frozen=True)
class Account:
    """An EVM address of the vault, with its derivation path."""

    path: tuple[int, ...]
    address: str


@dataclass(frozen=True)
class Payment:
    """A transaction as the client requested it.

    `sender` is "" for the vault's first address. `gas`, `fee` and `tip` are None if the client omitted them.
    """

    sender: str
    to: bytes
    value: int
    data: bytes
    gas: int | None
    fee: int | None
    tip: int | None
    access_list: tuple[Any, ...]


def read(params: Any, chain_id: int) -> Payment:
    """Parse the transaction object of a JSON-RPC request.

    Raises `RpcError` for an invalid or unknown field, or for a chain id other than the URL's `chain_id`.
    """
    if not isinstance(params, dict):
        raise _wrong("a transaction is an object")
    params = {name: value for name, value in params.items() if value is not None}
    if unknown := set(params) - _KNOWN:
        raise _wrong(f"nobody here knows what {', '.join(sorted(unknown))} would do")
    if (requested_chain := number(params, "chainId")) not in (None, chain_id):
        raise _wrong(f"it is for chain {requested_chain}, the URL is for chain {chain_id}")
    if number(params, "type") not in (None, _LEGACY, _LISTED, _USUAL):
        raise _wrong("type: only transactions of types 0, 1 and 2 are made here")
    data, input_data = (content(params.get(name, "0x"), name) for name in ("data", "input"))
    if data and input_data and data != input_data:
        raise _wrong("data and input differ")
    fees = (number(params, name) for name in ("maxFeePerGas", "gasPrice"))
    return Payment(
        sender=str(params.get("from", "")),
        to=content(params.get("to", "0x"), "to", 0, 20),
        value=number(params, "value") or 0,
        data=data or input_data,
        gas=number(params, "gas"),
        fee=next((each for each in fees if each is not None), None),
        tip=number(params, "maxPriorityFeePerGas"),
        access_list=_access_list(params.get("accessList", ())),
    )


def number(params: Mapping[str, Any], name: str) -> int | None:
    """Return the field `name` as an integer, or None if it is absent. Strings are parsed as hex."""
    value = params.get(name)
    try:
        return None if value is None else int(value, 16) if isinstance(value, str) else int(value)
    except (TypeError, ValueError):
        raise _wrong(f"{name}: is no number") from None


def content(value: Any, name: str, *sizes: int) -> bytes:
    """Parse hex with the prefix 0x. Raises `RpcError`, also if `sizes` are given and none of them fits."""
    try:
        if not value.startswith("0x"):
            raise ValueError
        data = bytes.fromhex(value[2:])
    except (AttributeError, ValueError):
        raise _wrong(f"{name}: must be hex after 0x") from None
    if sizes and len(data) not in sizes:
        raise _wrong(f"{name}: must have {max(sizes)} bytes")
    return data


def _access_list(value: Any) -> tuple[Any, ...]:
    try:
        return tuple(
            (
                content(each["address"], "accessList", 20),
                tuple(content(key, "accessList", 32) for key in each["storageKeys"]),
            )
            for each in value
        )
    except (KeyError, TypeError):
        raise _wrong("accessList: must have entries of address and storageKeys") from None


def accounts(vault: Vault, count: int) -> list[Account]:
    """Return the vault's first `count` EVM accounts. Raises `RpcError` if the vault has no key for them."""
    try:
        entries = addresses(vault, Wanted(chain="eth", count=count))["addresses"]
    except WireError as error:
        raise _wrong(error.message) from None
    return [Account(parse_path(each["path"]), each["address"]) for each in entries]


def account(vault: Vault, address: str) -> Account:
    """Return the vault's account with this address in any letter case, or its first account for "".

    Raises `RpcError` if the address is not among the vault's first `MAX_COUNT` addresses.
    """
    for count in (1, MAX_COUNT):
        for each in accounts(vault, count):
            if address.lower() in ("", each.address.lower()):
                return each
    raise _wrong(f"from: {address[:42]} is none of this vault's first {MAX_COUNT} addresses")


def fill(requested: Payment, sender: str, provider: Chain, nonce: int | None = None) -> Transaction:
    """Build the transaction, with the nonce, gas and fees completed from the RPC provider.

    Raises `RpcError`, which is the provider's own error if the gas estimate shows that the payment would
    fail.
    """
    # The client's nonce is used only for payments that it broadcasts itself. The client cast takes the nonce
    # from the latest block, and would replace a transaction that is waiting to be mined.
    if nonce is None:
        nonce = provider.number("eth_getTransactionCount", sender, "pending")
    gas = (
        requested.gas
        if requested.gas is not None
        else provider.number("eth_estimateGas", _as_call(requested, sender))
    )
    base_fee = (provider.ask("eth_getBlockByNumber", ["latest", False]) or {}).get("baseFeePerGas")
    common_fields = (gas, requested.to, requested.value, requested.data, provider.id)
    if base_fee is None:
        price = max(requested.fee or 0, provider.number("eth_gasPrice"))
        type = _LISTED if requested.access_list else _LEGACY
        return Transaction(type, nonce, price, *common_fields, access_list=requested.access_list)
    tip = _USUAL_TIP if requested.tip is None else requested.tip
    fee = max(requested.fee or 0, _BASE_FEES * int(base_fee, 16) + tip)
    return Transaction(_USUAL, nonce, fee, *common_fields, tip=tip, access_list=requested.access_list)


def _as_call(requested: Payment, sender: str) -> dict[str, str]:
    to = {"to": f"0x{requested.to.hex()}"} if requested.to else {}
    return {"from": sender, "value": hex(requested.value), "data": f"0x{requested.data.hex()}", **to}


def _wrong(message: str) -> RpcError:
    return RpcError(INVALID_PARAMS, message)
