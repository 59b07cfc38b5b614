"""A backend with each of Cobo's unmodified SDKs, against real nodes and anvil."""

import json
from functools import partial

import pytest

from tests.chains.evm_builders import ETH, abi_call
from tests.live.cobo.customer import Customer
from tests.live.differential.anvil import anvil
from tests.live.sdk_bridge import COMMANDS, SdkError, running_sdk
from tests.live.sdk_runner import NEWEST
from tests.live.stack import running_stack
from tests.quorate.webhooks.conftest import receiver
from tests.quorate.webhooks.receiver import ReceiverReply
from tests.wire.cobo_bodies import GWEI, TEXT, contract, fee, output
from vaults.scopes import WALLET_SCOPES

__all__ = ["receiver"]
pytestmark = [pytest.mark.story, pytest.mark.timeout(900)]
EVENTS = [f"wallets.transaction.{each}" for each in ("created", "updated", "succeeded", "failed")]


@pytest.fixture(scope="module")
def chain(tmp_path_factory):
    with anvil(tmp_path_factory.mktemp("chain") / "anvil.log", "--block-time", "1") as running:
        yield running


@pytest.fixture(scope="module")
def stack(tmp_path_factory, chain):
    settings = {"ETHEREUM_NODES": f"1={chain.url}", "ETHEREUM_CONFIRMATIONS": "1=2"}
    with running_stack(tmp_path_factory.mktemp("cobo"), proxied=False, **settings) as running:
        yield running


@pytest.fixture(scope="module")
def connect(stack):
    secret = stack.manage("create_api_key", "--name", "backend", "--scopes", ",".join(WALLET_SCOPES))[
        "api_secret"
    ]
    return partial(running_sdk, host=f"{stack.url}/v2", secret=secret, response_key=stack.response_key)


def check_reading(customer):
    sdk, wallet, address = customer.sdk, customer.wallet, customer.address
    assert sdk.list_wallets(vault_id=customer.vault, wallet_type="MPC")["data"] == [
        sdk.get_wallet_by_id(wallet)
    ]
    assert sdk.list_addresses(wallet, chain_ids="ETH,SETH")["data"][0]["address"] == address
    assert sdk.check_address_validity("ETH", address)["validity"]
    for page in (sdk.list_supported_chains(), sdk.list_enabled_chains()):
        assert [each["chain_id"] for each in page["data"]] == ["ETH"]
    for page in (sdk.list_supported_tokens(), sdk.list_enabled_tokens()):
        assert {each["token_id"] for each in page["data"]} == {"ETH", "ETH_USDC"}
    for page in (
        sdk.list_token_balances_for_wallet(wallet),
        sdk.list_token_balances_for_address(wallet, address),
    ):
        assert [each["balance"]["available"] for each in page["data"]] == ["5", "80"]
    for call, error in (
        (partial(sdk.delete_wallet_by_id, wallet), "2021.*/delete"),
        (partial(customer.pay, token_id="BTC"), "12002.*BTC"),
        (partial(customer.pay, "81", "ETH_USDC"), "12007"),
        (partial(customer.pay, "6"), "12007"),
    ):
        with pytest.raises(SdkError, match=error):
            call()


def check_paying(customer):
    sdk, chain, payee = customer.sdk, customer.chain, int(customer.payee, 16)
    body = customer.order(request_type="Transfer", token_id="ETH", destination=output(customer.payee))
    named = fee(0, 0) | sdk.estimate_fee(EstimateFeeParams=body)["fast"]
    coin = customer.pay(request_id=customer.wallet, fee=named, description="Café", category_names=["a"])
    assert customer.pay(request_id=customer.wallet) == coin
    with pytest.raises(SdkError, match="12009"):
        customer.pay("2", request_id=customer.wallet)
    token = customer.pay("12.5", "ETH_USDC", fee=fee(9))
    destination = contract(f"0x{customer.token.hex()}", abi_call("transfer(address,uint256)", payee, 1).hex())
    call = sdk.create_contract_call_transaction(
        ContractCallParams=customer.order(chain_id="ETH", destination=destination)
    )
    message = sdk.create_message_sign_transaction(
        MessageSignParams=customer.order(chain_id="ETH", destination=TEXT)
    )
    *_, signed = map(customer.wait, (coin, token, call["transaction_id"], message["transaction_id"]))
    assert len(signed["result"]["signature"]) == 132
    assert (chain.balance(customer.payee), chain.read(customer.token, "balanceOf(address)", payee)) == (
        ETH,
        12_500_001,
    )


def check_replacing(customer):
    sdk, chain = customer.sdk, customer.chain

    def wait_for_mempool(gwei):
        price = f"'maxFeePerGas': '{gwei * GWEI:#x}'"
        customer.stack.wait_for(lambda: price in str(chain.ask("txpool_content")), price)

    for replace, status in (
        (sdk.speedup_transaction_by_id, "Completed"),
        (sdk.drop_transaction_by_id, "Failed"),
    ):
        chain.ask("evm_setIntervalMining", 0)
        id = customer.pay(fee=fee(5, 1))
        wait_for_mempool(5)
        replacement = replace(id, TransactionRbf=customer.order(fee=fee(9, 2)))
        wait_for_mempool(9)
        chain.ask("evm_setIntervalMining", 1)
        assert customer.wait(replacement["transaction_id"])["fee"]["max_fee_per_gas"] == str(9 * GWEI)
        customer.wait(id, status)
        assert chain.balance(customer.payee) == 2 * ETH


def check_callback(customer, receiver):
    sdk = customer.sdk
    receiver.answer = lambda sent: ReceiverReply(body=json.loads(sent.body).get("description", "").encode())
    customer.stack.manage("cobo", "callback", "--url", f"{receiver.url}/callback")
    silent, denied, approved = (customer.pay(description=each) for each in ("wait", "deny", "ok"))
    customer.stack.manage("cobo", "callback", "--remove")
    customer.wait(denied, "Rejected")
    customer.wait(approved)
    assert sdk.cancel_transaction_by_id(silent)["status"] == "Failed"
    assert [each["result"] for each in sdk.list_callback_messages(wallet_ids=customer.wallet)["data"]] == [
        "ok",
        "deny",
    ]
    asked = [
        sdk.parse(Transaction=json.loads(each.body)) for each in receiver.received if "callback" in each.path
    ]
    assert {each["transaction_id"] for each in asked} == {silent, denied, approved}
    assert customer.chain.balance(customer.payee) == 3 * ETH


def check_events(customer, receiver):
    def read(*types):
        bodies = (json.loads(each.body) for each in receiver.received)
        return [each for each in bodies if each["type"] in types]

    listed = customer.sdk.list_transactions(wallet_ids=customer.wallet, limit=50)["data"]
    receiver.wait_for(
        lambda: len(read(*EVENTS[2:])) == len(read(EVENTS[0])) == len(listed) == 12, "the events"
    )
    for event in read(*EVENTS):
        parsed = customer.sdk.parse(WebhookEvent=event)["data"]
        for name in ("transaction_id", "status", "source", "destination"):
            assert parsed[name] == event["data"][name]


@pytest.mark.parametrize("name", COMMANDS)
def test_a_backend_receives_pays_replaces_and_is_called_back(stack, chain, connect, receiver, name):
    with connect(name, secret=stack.setup["api_secret"]) as admin, connect(name) as sdk:
        customer = Customer(stack, chain, admin, sdk)
        body = {"url": receiver.url, "subscribed_events": EVENTS}
        endpoint = admin.create_webhook_endpoint(CreateWebhookEndpointRequest=body)["endpoint_id"]
        customer.deposit(5 * ETH)
        chain.run(customer.token, "mint(address,uint256)", int(customer.address, 16), 80 * 10**6)
        assert {each["destination"]["amount"] for each in customer.wait_for_completed(2)} == {"5", "80"}
        check_reading(customer)
        check_paying(customer)
        check_replacing(customer)
        check_callback(customer, receiver)
        check_events(customer, receiver)
        admin.update_webhook_endpoint_by_id(
            endpoint, UpdateWebhookEndpointByIdRequest={"status": "STATUS_INACTIVE"}
        )


def test_each_sdk_pages_through_1000_transactions_while_new_ones_arrive(stack, chain, connect):
    with connect(NEWEST, secret=stack.setup["api_secret"]) as admin, connect(NEWEST) as first:
        customer = Customer(stack, chain, admin, first)
        made = [customer.deposit(5 * ETH)]
        customer.wait_for_completed(1)
        made += [
            customer.deposit(number) if number % 10 else customer.pay("0.001") for number in range(1, 1000)
        ]
        for name, options in (*((each, {}) for each in COMMANDS), (NEWEST, {"direction": "DESC"})):
            customer.wait_for_completed(len(made))
            before, seen, totals = set(made), [], set()
            with connect(name) as sdk:
                while options.get("after") != "":
                    page = sdk.list_transactions(wallet_ids=customer.wallet, limit=50, **options)
                    seen += [
                        each["transaction_hash" if each["type"] == "Deposit" else "transaction_id"]
                        for each in page["data"]
                    ]
                    options["after"] = page["pagination"]["after"]
                    totals.add(page["pagination"]["total_count"])
                    made.append(customer.deposit(1) if len(made) % 4 else customer.pay("0.001"))
            assert before <= set(seen) <= set(made)
            assert (len(seen), min(totals)) == (len(set(seen)), len(before))
            assert len(totals) > 1
