"""One transfer through Cobo's unmodified SDK. tests/live/cobo has the whole backend, with every SDK."""

from functools import partial

import pytest

from tests.chains.evm_builders import ETH
from tests.live.cobo.customer import HOLDERS, Customer
from tests.live.sdk_bridge import running_sdk
from tests.live.sdk_runner import NEWEST
from vaults.scopes import WALLET_SCOPES

pytestmark = pytest.mark.story


@pytest.fixture
def customer(exchange):
    stack = exchange.stack
    key = stack.manage("create_api_key", "--name", "Cobo backend", "--scopes", ",".join(WALLET_SCOPES))
    connect = partial(running_sdk, NEWEST, host=f"{stack.url}/v2", response_key=stack.response_key)
    with connect(secret=stack.setup["api_secret"]) as admin, connect(secret=key["api_secret"]) as sdk:
        yield Customer(stack, exchange.chain, admin, sdk)
    for name in HOLDERS:
        stack.nodes[name].write_policy("auto")


def test_a_transfer_that_the_sdk_sends_twice_is_paid_once(customer):
    customer.deposit(5 * ETH)
    customer.wait_for_completed(1)
    paid = customer.pay(request_id=customer.wallet)
    customer.wait(paid)
    assert customer.pay(request_id=customer.wallet) == paid
    assert customer.chain.balance(customer.payee) == ETH
