"""Sample payments, and a fixture that sends them to the JSON-RPC endpoint."""

import pytest

from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import GWEI

PAYMENT = {"to": RECIPIENT.lower(), "value": "0x1"}
OTHER = PAYMENT | {"value": "0x2"}
HIGH_FEES = {"maxFeePerGas": hex(100 * GWEI), "maxPriorityFeePerGas": hex(10 * GWEI)}
PENDING = -32002


@pytest.fixture
def send(rpc_client):
    return lambda payment, **headers: rpc_client.ask("eth_sendTransaction", payment, **headers)
