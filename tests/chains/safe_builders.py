"""Builders for calls of a Safe and of its MultiSend contract."""

from tests.chains.call_builders import call
from tests.chains.evm_builders import PAYEE, abi_call

TO, OTHER = int.from_bytes(PAYEE), int.from_bytes(b"\x11" * 20)
OTHER_TEXT = "0x" + "11" * 20
SAFE = b"\x22" * 20
SAFE_TEXT = "0x" + "22" * 20
MULTI_SEND = int("9641d764fc13c8B624c04430C7356C1C7C8102e2", 16)
EXECUTE = "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
THIEF = "0x" + "66" * 20
NEW_OWNER = abi_call("addOwnerWithThreshold(address,uint256)", int(THIEF, 16), 1)
ZERO = "0x" + "00" * 20


def safe_exec_call(
    to: int, data: bytes = b"", operation: int = 0, value: int = 0, gas_price: int = 0
) -> bytes:
    return abi_call(EXECUTE, to, value, data, operation, 0, 0, gas_price, 0, 0, b"s" * 65)


def multi_send_entry(operation: int, to: int, value: int, data: bytes) -> bytes:
    """One transaction of a MultiSend."""
    return bytes([operation]) + to.to_bytes(20) + value.to_bytes(32) + len(data).to_bytes(32) + data


def through_safe(safe, contract, data, value=0, operation=0):
    return call(safe, EXECUTE, contract, value, data, operation, 0, 0, 0, ZERO, ZERO, b"")
