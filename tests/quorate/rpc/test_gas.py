"""Gas, fees and token checks of payments that come from JSON-RPC clients."""

import pytest

from quorate.payments.models import Attempt
from tests.quorate.payments.conftest import RECIPIENT
from tests.quorate.payments.fake_chain import GWEI, TOKEN
from tests.quorate.payments.provider_answers import RESERVE, answer_decimals, need_gas, run_op_stack

pytestmark = pytest.mark.paired

PAYMENT = {"to": RECIPIENT, "value": "0x1"}
FASTER = {"nonce": "0x0", "maxFeePerGas": hex(100 * GWEI), "maxPriorityFeePerGas": hex(10 * GWEI)}
TOKEN_PAYMENT = {"to": TOKEN, "data": f"0xa9059cbb{int(RECIPIENT, 16):064x}{1:064x}"}


def broadcast(pipeline, rpc_client, payment):
    rpc_client.ask("eth_sendTransaction", payment)
    pipeline.sign()
    pipeline.track()


@pytest.mark.parametrize(("named", "limits"), [({}, [21_000, 200_000]), ({"gas": hex(95_000)}, [95_000] * 2)])
def test_a_speed_up_raises_only_a_gas_limit_that_the_client_left_open(pipeline, rpc_client, named, limits):
    broadcast(pipeline, rpc_client, PAYMENT | named)
    need_gas(pipeline, 90_000)
    for _ in range(2):
        rpc_client.ask("eth_sendTransaction", PAYMENT | FASTER)
    assert [each.transaction.gas for each in Attempt.objects.all()] == limits


def test_a_gas_limit_that_a_speed_up_names_stays_in_later_speed_ups(pipeline, rpc_client):
    run_op_stack(pipeline)
    broadcast(pipeline, rpc_client, PAYMENT)
    broadcast(pipeline, rpc_client, PAYMENT | FASTER | {"gas": hex(30_000)})
    assert Attempt.objects.last().max_cost == 1 + 30_000 * 100 * GWEI + RESERVE
    need_gas(pipeline, 25_000)
    pipeline.api.post(f"/transfers/{Attempt.objects.last().transfer_id}/speed_up")
    assert [each.transaction.gas for each in Attempt.objects.all()] == [21_000, 30_000, 30_000]


def test_a_waiting_client_learns_that_the_fee_is_above_the_default_limit(pipeline, rpc_client):
    pipeline.chain.base_fee = 2000 * GWEI
    assert "the default fee limit of signer nodes" in rpc_client.ask("eth_sendTransaction", PAYMENT)[1]


def test_wrong_decimals_stop_a_token_payment_even_if_it_is_not_simulated(pipeline, rpc_client):
    answer_decimals(pipeline, f"0x{18:064x}")
    assert "reports 18" in rpc_client.ask("eth_signTransaction", TOKEN_PAYMENT)[1]
    rpc_client.ask("eth_sendTransaction", PAYMENT)
    behind = TOKEN_PAYMENT | {"gas": hex(90_000)}
    assert "reports 18" in rpc_client.ask("eth_sendTransaction", behind)[1]
    # The first transaction of a script may deploy the token.
    answer_decimals(pipeline, "0x")
    pipeline.chain.contracts.clear()
    assert "Awaiting approval" in rpc_client.ask("eth_sendTransaction", behind)[1]
