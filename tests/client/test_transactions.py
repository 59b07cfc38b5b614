"""Tests of the client's transaction builders: nodes must decode the transactions that the client builds."""

from typing import Any

import pytest

from chains.decoders import rlp
from chains.decoders.ethereum import EvmTransaction
from client.ethereum_transaction import signed, unsigned, v_of
from mpc.signing import Signature

PAYEE = bytes(range(20))
ACCESS = {"address": "0x" + PAYEE.hex(), "storageKeys": ["0x" + "07" * 32]}
ALLOWED = {"chainId": 1, "address": PAYEE, "nonce": 3, "yParity": 1, "r": 2**255, "s": "0x5"}
COMMON = {"nonce": 0, "gas": 21_000, "to": PAYEE, "value": hex(10**18), "data": b"", "chainId": 5}
FEES = {"maxFeePerGas": 200, "maxPriorityFeePerGas": 127}
OURS = {"nonce": 0, "gas": 21_000, "to": PAYEE, "value": 10**18, "data": b"", "chain_id": 5}
OURS |= {"type": 2, "gas_price": 200, "tip": 127}
LISTED = ((PAYEE, (b"\7" * 32,)),)
READ = (b"\1", PAYEE, *map(rlp.encode_integer, (3, 1, 2**255, 5)))


@pytest.mark.core
@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"gasPrice": 128}, {"type": 0, "gas_price": 128, "tip": 0}),
        (
            {"gasPrice": 128, "accessList": [ACCESS]},
            {"type": 1, "gas_price": 128, "tip": 0, "access_list": LISTED},
        ),
        ({**FEES, "type": "0x2", "from": "0x00"}, {}),
        ({**FEES, "data": "0x" + "ab" * 300, "to": ""}, {"data": b"\xab" * 300, "to": b""}),
        ({**FEES, "authorizationList": [ALLOWED]}, {"type": 4, "authorizations": (READ,)}),
    ],
    ids=["legacy", "listed", "usual", "long", "authorizing"],
)
def test_the_client_encodes_evm_transactions_exactly_like_the_coordinator(
    fields: dict[str, Any], expected: dict[str, Any]
) -> None:
    asked = {**COMMON, **fields}
    ours = EvmTransaction(**{**OURS, **expected})
    assert unsigned(asked) == ours.encode()
    r, s = b"\1" * 32, b"\2" * 32
    sent = signed(asked, v_of(asked, 1), int.from_bytes(r), int.from_bytes(s))
    assert sent == ours.signed(Signature(r + s, b"", 1))


@pytest.mark.core
@pytest.mark.parametrize(
    ("changes", "named"),
    [
        ({"gasPrize": 1, "gasPrice": 1}, "gasPrize"),
        ({}, "maxPriorityFeePerGas, maxFeePerGas"),
        ({"type": 3}, "type 3"),
    ],
)
def test_an_invalid_transaction_raises_a_type_error_that_names_the_field(
    changes: dict[str, Any], named: str
) -> None:
    with pytest.raises(TypeError, match=named):
        unsigned({**COMMON, **changes})
