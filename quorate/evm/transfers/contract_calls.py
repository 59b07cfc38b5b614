"""Calls of contract functions that only read, and return one number."""

import re
from typing import Any

from mpc.message_hash import hash_message
from quorate.evm.provider import RpcProvider, parse_hash

_BYTES = re.compile(r"0x[0-9a-fA-F]*")


def call_for_number(
    provider: RpcProvider, contract: str, function: str, arguments: bytes = b"", *, block: str = "latest"
) -> int | None:
    """Return the function's result, or None if it returns nothing, as an address without code does.

    `function` is its signature, and `arguments` are ABI-encoded. Raises like `RpcProvider.simulate`.
    """
    data = hash_message("keccak256", function.encode())[:4] + arguments
    return provider.simulate(_parse_number, "eth_call", {"to": contract, "data": f"0x{data.hex()}"}, block)


def has_code(provider: RpcProvider, address: str, block: str = "latest") -> bool:
    return provider.read(_parse_has_code, "eth_getCode", address, block)


def _parse_number(result: Any) -> int | None:
    """Parse the first word of a result. Some proxy contracts return more."""
    return None if result == "0x" else int(parse_hash(result[:66]), 16)


def _parse_has_code(code: Any) -> bool:
    if not _BYTES.fullmatch(code):
        raise ValueError
    return code not in ("0x", "0x0")
