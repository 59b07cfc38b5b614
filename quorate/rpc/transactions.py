"""Strict parsing of JSON-RPC transaction objects. Every field is honoured, or refused by name."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from chains.decoders.ethereum import ACCESS_LIST, DYNAMIC_FEE, LEGACY
from quorate.evm.transfers.preparation import TransferOrder
from quorate.rpc.errors import INVALID_PARAMS, RpcError
from vaults.errors import as_api_errors
from wire.codec.canonical_json import MAX_SAFE_INTEGER
from wire.intents.sign_batch import MAX_MESSAGE_BYTES
from wire.signing.transfer_request import MAX_UINT256, EvmCall, FeeChoice, parse_address

_KNOWN_FIELDS = {
    *("from", "to", "value", "data", "input", "nonce", "gas", "gasPrice", "chainId", "type", "accessList"),
    *("maxFeePerGas", "maxPriorityFeePerGas"),
}
_QUANTITY = re.compile(r"0x[0-9a-fA-F]{1,128}")
_BYTES = re.compile(r"0x(?:[0-9a-fA-F]{2})*")
_STORAGE_KEY_SIZE = 32


@dataclass(frozen=True)
class TransactionParams:
    """A transaction as the client requested it. `sender` is None for the vault's first address."""

    sender: bytes | None
    order: TransferOrder


def parse_transaction_params(params: Any, chain_id: int) -> TransactionParams:
    """Parse a transaction object for the chain in the URL. Raises `RpcError` or ServiceError."""
    if not isinstance(params, dict):
        raise _invalid_params("The transaction must be a JSON object.")
    params = {name: value for name, value in params.items() if value is not None}
    if unknown := set(params) - _KNOWN_FIELDS:
        raise _invalid_params(f"These transaction fields are not supported: {', '.join(sorted(unknown))}.")
    if (requested_chain := _parse_quantity(params, "chainId")) not in (None, chain_id):
        raise _invalid_params(
            f"The transaction is for chain {requested_chain}, but the URL is for chain {chain_id}."
        )
    access_list = _parse_access_list(params.get("accessList", []))
    type, fee_choice = _parse_fees(params, has_access_list=bool(access_list))
    order = TransferOrder(
        _parse_call(params),
        nonce=_parse_quantity(params, "nonce", MAX_SAFE_INTEGER),
        fees=fee_choice,
        type=type,
        access_list=access_list,
        may_depend_on_queue=True,
    )
    with as_api_errors():
        return TransactionParams(parse_address(params["from"], "from") if "from" in params else None, order)


def parse_hex(value: Any, name: str) -> bytes:
    """Parse bytes in hex with the prefix 0x. Raises `RpcError`."""
    if not isinstance(value, str) or not _BYTES.fullmatch(value):
        raise _invalid_params(f"The value of {name} must be hex with the prefix 0x.")
    return bytes.fromhex(value[2:])


def _parse_call(params: Mapping[str, Any]) -> EvmCall:
    data, input_data = (parse_hex(params.get(name, "0x"), name) for name in ("data", "input"))
    if data and input_data and data != input_data:
        raise _invalid_params("The fields data and input have different values.")
    with as_api_errors():
        to = b"" if params.get("to", "0x") == "0x" else parse_address(params["to"], "to")
    if not (to or data or input_data):
        raise _invalid_params("The transaction has neither to nor data, so its value would be lost.")
    return EvmCall(to, _parse_quantity(params, "value") or 0, data or input_data)


def _parse_fees(params: Mapping[str, Any], *, has_access_list: bool) -> tuple[int | None, FeeChoice]:
    """Return the type that the fields ask for, or None if they leave it open, and the named gas and fees."""
    type, gas_price, max_fee, tip = (
        _parse_quantity(params, name) for name in ("type", "gasPrice", "maxFeePerGas", "maxPriorityFeePerGas")
    )
    if type not in (None, LEGACY, ACCESS_LIST, DYNAMIC_FEE):
        raise _invalid_params("Only transactions of types 0, 1 and 2 are supported.")
    if (max_fee, tip) != (None, None):
        if gas_price is not None:
            raise _invalid_params(
                "The field gasPrice cannot be combined with maxFeePerGas or maxPriorityFeePerGas."
            )
        if type not in (None, DYNAMIC_FEE):
            raise _invalid_params(
                f"A transaction of type {type} has a gasPrice, and no maxFeePerGas or maxPriorityFeePerGas."
            )
        type = DYNAMIC_FEE
    elif gas_price is not None and type == DYNAMIC_FEE:
        # EIP-1559 treats a gas price as both the maximum fee and the tip.
        max_fee = tip = gas_price
    elif gas_price is not None:
        max_fee = gas_price
        type = type if type is not None else ACCESS_LIST if has_access_list else LEGACY
    if type == LEGACY and has_access_list:
        raise _invalid_params("A transaction of type 0 cannot have an accessList.")
    return type, FeeChoice(_parse_quantity(params, "gas", MAX_SAFE_INTEGER), max_fee, tip)


def _parse_quantity(params: Mapping[str, Any], name: str, high: int = MAX_UINT256) -> int | None:
    """Return the field `name`, or None if it is absent. Digits without 0x could be decimal or hex."""
    value = params.get(name)
    if value is None:
        return None
    number = int(value, 16) if isinstance(value, str) and _QUANTITY.fullmatch(value) else value
    if isinstance(number, bool) or not isinstance(number, int) or number < 0:
        raise _invalid_params(
            f"The value of {name} must be a hex string with the prefix 0x, or a JSON integer from 0."
        )
    if number > high:
        raise _invalid_params(f"The value of {name} is too large.")
    return number


def _parse_access_list(value: Any) -> tuple[Any, ...]:
    if not isinstance(value, list):
        raise _invalid_params("The value of accessList must be a list.")
    # Each entry has an address of 20 bytes, so a longer list could not be signed.
    if len(value) > (limit := MAX_MESSAGE_BYTES // 20):
        raise _invalid_params(f"The value of accessList must have at most {limit} entries.")
    return tuple(map(_parse_access_entry, value))


def _parse_access_entry(entry: Any) -> tuple[bytes, tuple[bytes, ...]]:
    match entry:
        case {"address": address, "storageKeys": list(texts), **rest} if not rest:
            keys = tuple(parse_hex(text, "storageKeys") for text in texts)
            if any(len(key) != _STORAGE_KEY_SIZE for key in keys):
                raise _invalid_params(
                    f"Each of the storageKeys in accessList must have {_STORAGE_KEY_SIZE} bytes."
                )
            with as_api_errors():
                return parse_address(address, "accessList"), keys
    raise _invalid_params("Each entry of accessList must have exactly the fields address and storageKeys.")


def _invalid_params(message: str) -> RpcError:
    return RpcError(INVALID_PARAMS, message)
