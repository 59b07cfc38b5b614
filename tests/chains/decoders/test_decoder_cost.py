"""Tests of decoder cost: time and memory must be proportional to the input, whoever sends it (R34)."""

import sys
import tracemalloc
from collections.abc import Callable
from typing import Any

import pytest

from chains.decoders import eip712_effects, registry, rlp
from chains.decoders.eip712 import TypedData
from tests.chains.eip712_builders import encode_document, typed_document
from tests.chains.evm_builders import PAYEE, abi_call, transaction
from wire.policy.address_book import EMPTY_ADDRESS_BOOK
from wire.summaries.effects import summarize_effects

SMALL, TIMES = 1_200, 4


def evm_summary(message: bytes) -> str:
    return summarize_effects([registry.decode_effects("ecdsa", "keccak256", message)], EMPTY_ADDRESS_BOOK)


def solana_summary(message: bytes) -> str:
    return summarize_effects([registry.decode_effects("ed25519", "none", message)], EMPTY_ADDRESS_BOOK)


def typed_data(document: bytes) -> str:
    return summarize_effects(
        [eip712_effects.decode_effects(TypedData.parse(document), "")], EMPTY_ADDRESS_BOOK
    )


def batch(size: int) -> bytes:
    """A transfer of many items of a collection."""
    numbers = [1] * (size // 64)
    function = "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)"
    return transaction(PAYEE, abi_call(function, 1, 2, numbers, numbers, b""))


def nested_safes(size: int) -> bytes:
    """Safes that own each other, deeper than anybody reads."""
    execute = "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
    content = bytes(size)
    for _ in range(8):
        content = abi_call(execute, 1, 0, content, 0, 0, 0, 0, 0, 0, b"")
    return transaction(PAYEE, content)


def empty_multi_send(size: int) -> bytes:
    """MultiSend of empty calls."""
    many = abi_call("multiSend(bytes)", bytes(85) * (size // 85))
    execute = "execTransaction(address,uint256,bytes,uint8,uint256,uint256,uint256,address,address,bytes)"
    multi_send = int("9641d764fc13c8B624c04430C7356C1C7C8102e2", 16)
    return transaction(PAYEE, abi_call(execute, multi_send, 0, many, 1, 0, 0, 0, 0, 0, b""))


def long_list_document(entry: str, value: Any) -> Callable[[int], bytes]:
    """Typed data with a long list."""
    types = {"T": [{"name": "list", "type": f"{entry}[]"}], "Empty": []}
    return lambda size: encode_document(typed_document("T", [], {"list": [value] * (size // 4)}, types=types))


def mutually_nested_types(size: int) -> bytes:
    """Each made of all others, so that the text of each names them all."""
    number = size // 1200
    names = [f"T{at}" for at in range(30)]
    of = {name: [{"name": f"f{at}", "type": f"{names[at]}[]"} for at in range(number)] for name in names}
    inner: dict[str, Any] = {f"f{at}": [] for at in range(number)}
    return encode_document(typed_document("T0", [], {name: [inner] for name in inner}, types=of))


CASES: dict[str, tuple[Callable[[bytes], str], Callable[[int], bytes]]] = {
    "a text": (evm_summary, lambda size: b"a" * size),
    "a text that is signed": (evm_summary, lambda size: b"\x19Ethereum Signed Message:\n" + b"1" * size),
    "an access list": (
        evm_summary,
        lambda size: transaction(PAYEE)[:-1] + rlp.encode([[PAYEE, []]] * (size // 23)),
    ),
    "many items": (evm_summary, batch),
    "safes in safes": (evm_summary, nested_safes),
    "many calls": (evm_summary, empty_multi_send),
    "numbers": (typed_data, long_list_document("uint8", 0)),
    "empty lists": (typed_data, long_list_document("uint8[]", [])),
    "empty structs": (typed_data, long_list_document("Empty", {})),
    "types": (typed_data, mutually_nested_types),
    "a solana message": (solana_summary, lambda size: bytes([1, 0, 1, 200, 1]) + b"\1" * size),
}


def cost(read: Callable[[bytes], str], message: bytes) -> tuple[int, int]:
    """Calls of functions, and the most bytes of memory at a time."""
    calls = 0

    def count(*_: Any) -> None:
        nonlocal calls
        calls += 1

    sys.setprofile(count)
    try:
        read(message)
    finally:
        sys.setprofile(None)
    tracemalloc.start()
    try:
        read(message)
        return calls, tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(("read", "make"), CASES.values(), ids=CASES)
def test_decoding_work_and_memory_grow_at_most_linearly_with_the_input(
    read: Callable[[bytes], str], make: Callable[[int], bytes]
) -> None:
    small, large = make(SMALL), make(SMALL * TIMES)
    read(small)
    times = len(large) / len(small)
    for before, after in zip(cost(read, small), cost(read, large), strict=True):
        assert after < 1.5 * times * before + 2000
