"""The EVM program with which one eth_call reads the balances of many addresses in one asset.

It runs as the constructor of a contract, so nothing has to be deployed on the chain. Its result counts as
that contract's code, which has at most 24,576 bytes (EIP-170) and must not begin with 0xef (EIP-3541). The
result is therefore one byte for `Batch.has_code`, and twelve bytes for each balance.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

MAX_ADDRESSES = 2000
_WIDTH = 12
# This stands for a balance that is too large, or whose call has failed.
_UNKNOWN = 256**_WIDTH - 1
_OPCODES = {
    "ADD": "01",
    "SUB": "03",
    "GT": "11",
    "ISZERO": "15",
    "AND": "16",
    "OR": "17",
    "SHL": "1b",
    "SHR": "1c",
    "BALANCE": "31",
    "CODESIZE": "38",
    "CODECOPY": "39",
    "EXTCODESIZE": "3b",
    "RETURNDATASIZE": "3d",
    "POP": "50",
    "MLOAD": "51",
    "MSTORE": "52",
    "MSTORE8": "53",
    "JUMPI": "57",
    "JUMPDEST": "5b",
    "DUP1": "80",
    "DUP2": "81",
    "DUP3": "82",
    "SWAP1": "90",
    "RETURN": "f3",
    "STATICCALL": "fa",
}
# A number is pushed. The addresses follow the code, and the result begins at 0x80 in memory.
_LOOP = """
    0x81 {code_size}                           # The stack has the next balance's and next address's offsets.
    JUMPDEST 0x14 DUP2 0x2c CODECOPY           # The word at 0x20 is now the address.
    {read_balance}
    DUP1 0x60 SHR ISZERO 0x01 SWAP1 SUB OR     # All bits are set if the balance has more than 96 bits.
    0xa0 SHL DUP3 MSTORE
    0x14 ADD SWAP1 0x0c ADD SWAP1
    DUP1 CODESIZE GT 0x04 JUMPI
    POP 0x80 SWAP1 SUB 0x80 RETURN
"""
_READ_COIN = """
    0x20 MLOAD EXTCODESIZE ISZERO ISZERO
    0x61 MLOAD OR 0x80 MSTORE8                 # The result's first byte becomes 1 if the address has code.
    0x20 MLOAD BALANCE
"""
_READ_CONTRACT = """
    0x70a08231 0x00 MSTORE                     # This is balanceOf(address), which gets 200,000 gas.
    0x20 0x40 0x24 0x1c {contract} 0x030d40 STATICCALL
    0x1f RETURNDATASIZE GT AND
    0x01 SWAP1 SUB 0x40 MLOAD OR               # All bits are set unless the call has returned a word.
"""


class Batch(NamedTuple):
    """The balances, with None for those to read singly. Only a batch of the coin sets `has_code`."""

    balances: list[int | None]
    has_code: bool


def build_call(addresses: Sequence[str], token: str) -> dict[str, str]:
    """Return the parameter of the eth_call for at least one address. `token` is empty for the coin."""
    read = _READ_CONTRACT.format(contract=token.lower()) if token else _READ_COIN
    size = len(_assemble(_LOOP.format(code_size="0x00", read_balance=read))) // 2
    code = _assemble(_LOOP.format(code_size=f"0x{size:02x}", read_balance=read))
    return {"data": f"0x{code}{''.join(each[2:] for each in addresses)}"}


def parse_balances(count: int, result: Any) -> Batch:
    """Parse the program's result. Raises ValueError or TypeError."""
    data = bytes.fromhex(result[2:])
    if len(data) != 1 + count * _WIDTH:
        raise ValueError
    numbers = (int.from_bytes(data[start : start + _WIDTH]) for start in range(1, len(data), _WIDTH))
    return Batch([None if each == _UNKNOWN else each for each in numbers], has_code=bool(data[0]))


def _assemble(source: str) -> str:
    words = (word for line in source.splitlines() for word in line.partition("#")[0].split())
    # PUSH1 to PUSH32 are 0x60 to 0x7f.
    return "".join(_OPCODES.get(word) or f"{0x5F + len(word[2:]) // 2:x}{word[2:]}" for word in words)
