"""Tests of which typed data of an unknown type is forbidden, and which is only reported as unknown (R34)."""

from typing import Any

import pytest

from chains.decoders import eip712_effects
from chains.decoders.effects import UnknownEffect
from chains.decoders.eip712 import TypedData
from tests.chains.eip712_builders import OWNER_TEXT, encode_document, typed_document
from tests.chains.evm_builders import abi_call
from tests.chains.safe_builders import OTHER, SAFE_TEXT

DIGEST = ("bytes32", "0x" + "ab" * 32)
BINARY = ("bytes", "0x1901" + "ab" * 64)
SAFE = ("address", SAFE_TEXT)
_DELEGATECALL = abi_call("executeUserOp(address,uint256,bytes,uint8)", OTHER, 0, b"", 1)
TAKEOVER = ("bytes", f"0x{_DELEGATECALL.hex()}")


@pytest.mark.parametrize(
    ("name", "members", "forbidden"),
    [
        ("Order", {"hash": DIGEST}, [True]),
        ("Order", {"hash": DIGEST, "amount": ("uint256", 1)}, [False]),
        ("Order", {}, [False]),
        ("SafeMessage", {"message": BINARY}, [True]),
        ("Order", {"message": BINARY}, [False]),
        ("SafeOp", {"safe": SAFE, "callData": TAKEOVER}, [False, True]),
        ("Order", {"safe": SAFE, "callData": TAKEOVER}, [False]),
        ("SafeOp", {"safe": ("uint256", 1), "callData": TAKEOVER}, [False]),
        ("SafeOp", {"safe": SAFE, "callData": ("uint256", 1)}, [False]),
    ],
)
def test_only_a_hidden_digest_or_a_takeover_of_a_safe_is_forbidden(
    name: str, members: dict[str, tuple[str, Any]], forbidden: list[bool]
) -> None:
    """`members` has the type and value of each field, and `forbidden` has one entry for each effect."""
    fields = [{"name": field, "type": type} for field, (type, _) in members.items()]
    document = typed_document(name, fields, {field: value for field, (_, value) in members.items()})
    effects = eip712_effects.decode_effects(TypedData.parse(encode_document(document)), OWNER_TEXT)
    assert [each.forbidden if isinstance(each, UnknownEffect) else each for each in effects] == forbidden
