"""Comparison with eth-account: both compute the same bytes to sign for typed data and transactions."""

import importlib
import json
from functools import partial
from typing import Any

import pytest
from coincurve import PrivateKey
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.addresses import evm_checksum_address
from chains.decoders.eip712 import TypedData
from chains.decoders.ethereum import EvmTransaction
from mpc.message_hash import hash_message
from mpc.signing import Signature

pytestmark = pytest.mark.story

KEY = b"\x07" * 32


@pytest.fixture(scope="module", autouse=True)
def _imported(_libraries: None) -> None:
    """Import eth-account early: it changes the recursion limit, which Hypothesis objects to during a test."""
    importlib.import_module("eth_account")


def _hex(low: int, high: int) -> st.SearchStrategy[str]:
    """Return a strategy for hex strings of `low` to `high` bytes."""
    return st.binary(min_size=low, max_size=high).map(lambda data: f"0x{data.hex()}")


def _number(low: int, high: int) -> st.SearchStrategy[Any]:
    """Return a strategy for numbers in the notations that clients use."""
    return st.integers(low, high).flatmap(lambda number: st.sampled_from([number, str(number)]))


VALUES: dict[str, st.SearchStrategy[Any]] = {
    "address": _hex(20, 20),
    "bool": st.booleans(),
    "bytes": _hex(0, 40),
    "string": st.text(max_size=20),
    "bytes1": _hex(1, 1),
    "bytes32": _hex(32, 32),
    "uint8": _number(0, 255),
    "uint256": _number(0, 2**256 - 1),
    "int16": _number(-(2**15), 2**15 - 1),
    "int256": _number(-(2**255), 2**255 - 1),
}
DOMAIN = {"name": "string", "version": "string", "chainId": "uint256", "verifyingContract": "address"}


@st.composite
def documents(draw: st.DrawFn) -> dict[str, Any]:
    """Draw typed data in which each struct contains the next, because eth-account rejects unused types."""
    types: dict[str, list[dict[str, str]]] = {}
    for name in [f"T{number}" for number in range(draw(st.integers(0, 3)), -1, -1)]:
        known = st.tuples(st.sampled_from([*VALUES, *types]), st.sampled_from(["", "", "[]", "[2]", "[][1]"]))
        fields = ["".join(each) for each in draw(st.lists(known, max_size=4))] + [*types][-1:]
        types[name] = [{"name": f"f{at}", "type": type} for at, type in enumerate(fields)]

    def value(type: str) -> Any:
        base, bracket, size = type.rpartition("[")
        if bracket:
            count = int(size[:-1]) if size[:-1] else draw(st.integers(0, 2))
            return [value(base) for _ in range(count)]
        return message(type) if type in types else draw(VALUES[type])

    def message(type: str) -> dict[str, Any]:
        return {field["name"]: value(field["type"]) for field in types[type]}

    # eth-account has them in this order, whatever the types say.
    domain = [name for name in DOMAIN if draw(st.booleans())]
    types["EIP712Domain"] = [{"name": name, "type": DOMAIN[name]} for name in domain]
    return {
        "types": types,
        "domain": {name: draw(VALUES[DOMAIN[name]]) for name in domain},
        "primaryType": "T0",
        "message": message("T0"),
    }


@settings(max_examples=300)
@given(documents())
def test_typed_data_is_encoded_exactly_as_eth_account_encodes_it(document: dict[str, Any]) -> None:
    from eth_account.messages import encode_typed_data

    theirs = encode_typed_data(full_message=document)
    ours = TypedData.parse(json.dumps(document).encode())
    assert ours.signed == b"\x19" + theirs.version + theirs.header + theirs.body


NUMBERS = st.integers(0, 2**64)
TRANSACTIONS = st.builds(
    EvmTransaction,
    type=st.sampled_from([0, 1, 2]),
    nonce=NUMBERS,
    gas_price=NUMBERS,
    gas=NUMBERS,
    to=st.binary(min_size=20, max_size=20),
    value=NUMBERS,
    data=st.binary(),
    chain_id=st.integers(1, 2**40),
)


@settings(max_examples=200)
@given(TRANSACTIONS)
def test_signed_transactions_are_encoded_exactly_as_eth_account_encodes_them(ours: EvmTransaction) -> None:
    from eth_account import Account

    prices = {"maxFeePerGas": ours.gas_price, "maxPriorityFeePerGas": 0, "type": 2}
    theirs = Account.from_key(KEY).sign_transaction(
        {name: getattr(ours, name) for name in ("nonce", "gas", "value", "data")}
        | {"to": evm_checksum_address(ours.to), "chainId": ours.chain_id}
        | (prices if ours.type == 2 else {"gasPrice": ours.gas_price})
        | ({"type": 1} if ours.type == 1 else {})
    )
    assert EvmTransaction.parse(ours.encode()) == ours
    made = PrivateKey(KEY).sign_recoverable(ours.encode(), hasher=partial(hash_message, "keccak256"))
    assert ours.signed(Signature(made[:64], b"", made[64])) == theirs.raw_transaction
