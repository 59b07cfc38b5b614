"""Comparison with eth-abi: the strict decoder accepts exactly what eth-abi encodes, with the same values."""

import importlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chains.decoders.abi_types import ARRAY, ELEMENTARY_TYPES, TUPLE, AbiFunction
from chains.decoders.effects import DecodeError
from chains.decoders.solidity_abi import decode_parameters

pytestmark = pytest.mark.story

TYPES = st.recursive(
    st.sampled_from(sorted(ELEMENTARY_TYPES)) | st.sampled_from(["address", "bool", "bytes", "string"]),
    lambda inner: (
        st.builds("{}[{}]".format, inner, st.sampled_from(["", "", 1, 2]))
        | st.lists(inner, min_size=1, max_size=3).map(lambda members: f"({','.join(members)})")
    ),
    max_leaves=5,
)


@pytest.fixture(scope="module")
def eth_abi(_libraries):
    return importlib.import_module("eth_abi")


def values_of(type):
    if type.kind == TUPLE:
        return st.tuples(*(values_of(each) for _, each in type.members))
    if type.kind == ARRAY:
        return st.lists(values_of(type.element), min_size=type.length or 0, max_size=type.length or 3).map(
            tuple
        )
    name = type.kind.rstrip("0123456789")
    size = int(type.kind.removeprefix(name) or 0)
    return {
        "address": lambda: st.binary(min_size=20, max_size=20).map(lambda data: f"0x{data.hex()}"),
        "bool": st.booleans,
        "bytes": lambda: st.binary(min_size=size, max_size=size or 70),
        "string": lambda: st.text(max_size=40),
        "uint": lambda: st.integers(0, 2**size - 1),
        "int": lambda: st.integers(-(2 ** (size - 1)), 2 ** (size - 1) - 1),
    }[name]()


def as_eth_abi_returns(type, value):
    if type.kind == TUPLE:
        return tuple(as_eth_abi_returns(each, value[name]) for name, each in type.members)
    if type.kind == ARRAY:
        return tuple(as_eth_abi_returns(type.element, each) for each in value)
    return value.lower() if type.kind == "address" else value


@settings(max_examples=1000)
@given(types=st.lists(TYPES, min_size=1, max_size=3), trailing=st.binary(max_size=33), data=st.data())
def test_the_decoder_accepts_only_abi_data_that_eth_abi_encodes_identically(eth_abi, types, trailing, data):
    parameters = AbiFunction.parse(f"f({','.join(types)})").parameters
    values = data.draw(values_of(parameters))
    encoded = eth_abi.encode(types, values)
    decoded, rest = decode_parameters(parameters, encoded + trailing)
    assert (as_eth_abi_returns(parameters, decoded), rest) == (values, trailing)

    changed = bytearray(encoded + trailing)
    word = data.draw(st.integers(0, len(encoded) // 32 - 1))
    changed[32 * word + data.draw(st.sampled_from([0, 11, 30, 31]))] ^= data.draw(
        st.sampled_from([1, 32, 128])
    )
    try:
        decoded, rest = decode_parameters(parameters, bytes(changed))
    except DecodeError:
        return
    # A string that is no longer UTF-8 is returned as bytes, which have the same encoding.
    as_bytes = [each.replace("string", "bytes") for each in types]
    values = _strings_as_bytes(parameters, as_eth_abi_returns(parameters, decoded))
    assert eth_abi.encode(as_bytes, values) + rest == changed


def _strings_as_bytes(type, value):
    if type.kind == TUPLE:
        return tuple(
            _strings_as_bytes(each, part) for (_, each), part in zip(type.members, value, strict=True)
        )
    if type.kind == ARRAY:
        return tuple(_strings_as_bytes(type.element, each) for each in value)
    return value.encode() if type.kind == "string" and isinstance(value, str) else value
