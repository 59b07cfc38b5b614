"""Sweeps on anvil, with real nodes whose rules approve withdrawals of 1,000 USDC a day."""

import json
import secrets
from pathlib import Path

import pytest

from client import evm_address
from tests.live.chains.external_clients import run
from tests.live.clients.exchange import HOLDERS, PAYEE

pytestmark = [pytest.mark.story, pytest.mark.timeout(900)]

HOT, GAS = 10, 11
_RULE = (
    '[[rule]]\ntypes = ["Sign"]\nvaults = ["*"]\ncollect_to = [10]\ngas_per_address = {{ ETH = "0.01" }}\n'
)
AUTO = _RULE + 'requesters = ["{key}"]\nper_day = {{ ETH = "1000" }}\naction = "auto"\n'
ASK = _RULE + 'action = "ask"\n'


def receive_deposits(exchange, count, rule, amount=5000):
    """Return new addresses that hold USDC and no gas."""
    exchange.require_requester(sweeps=rule)
    for index in (HOT, GAS):
        exchange.chain.fund(evm_address(exchange.xpub, index))
    exchange.deposit_tokens(evm_address(exchange.xpub, HOT), 100 * 10**6)
    addresses = [exchange.vault.allocate_address(secrets.token_hex(8)).address for _ in range(count)]
    for address in addresses:
        exchange.deposit_tokens(address, amount * 10**6)
    exchange.stack.wait_for(lambda: exchange.vault.deposits(to=addresses[-1]), "the last deposit")
    return addresses


def withdraw(exchange):
    payment = {"chain_id": 1, "sender_index": HOT, "to": PAYEE, "asset": "USDC", "amount": 10}
    exchange.vault.transfer(**payment, external_id=secrets.token_hex(8)).wait(180)


def test_the_typescript_client_sweeps_under_a_rule(project, exchange):
    senders = " ".join(receive_deposits(exchange, 2, AUTO))
    script = project.add_script("sweep.ts", Path(__file__).with_name("sweep.ts").read_text())
    run(*script, folder=project.folder, SENDERS=senders, **exchange.environment)


def test_a_single_transfer_to_a_collection_address_does_not_use_up_the_daily_limit(exchange):
    senders, hot = receive_deposits(exchange, 1, AUTO), evm_address(exchange.xpub, HOT)
    exchange.deposit_ether(senders[0], 10**18)
    withdraw(exchange)
    (swept,) = exchange.vault.sweep(chain_id=1, asset="USDC", senders=senders, to=hot, external_id="single")
    assert swept.transfer.wait(180).amount == 5000
    withdraw(exchange)


@pytest.mark.parametrize("by_hand", [False, True], ids=["by a rule", "by hand"])
def test_fifty_addresses_without_gas_take_one_call_and_two_requests(exchange, tmp_path, by_hand):
    stack, vault, api = exchange.stack, exchange.vault, exchange.stack.api
    addresses = receive_deposits(exchange, 50, ASK if by_hand else AUTO)
    hot, gas_from = (evm_address(exchange.xpub, index) for index in (HOT, GAS))
    before = exchange.token_balance(hot)
    terms = {
        "chain_id": 1,
        "asset": "USDC",
        "to": hot,
        "min_amount": 5000,
        "gas_from": gas_from,
        "max_gas": 1,
    }
    id = vault.start_sweep(**terms, external_id=f"fifty-{by_hand}").sweep_id

    requests = []
    for field, label in (("gas_transfer_id", "as gas"), ("transfer_id", "This vault, address 10")):
        first = stack.wait_for(lambda field=field: getattr(api.sweep(id).senders[0], field), field, 300)
        requests.append(request := api.transfer(first).request_id)
        stack.kill("worker")
        stack.restart("worker")
        withdraw(exchange)
        for name in HOLDERS if by_hand else ():
            assert api.request(request).state == "AwaitingApproval"
            shown = stack.nodes[name].run_command("show", request)
            assert shown.count(label) >= 50
            assert "not in the address book" not in shown.lower()
            stack.nodes[name].run_command("approve", request, "--yes")

    sweep = api.sweep(id, timeout=300)
    assert (sweep.state, sweep.amount_confirmed) == ("Finished", 250_000)
    assert not any(map(exchange.token_balance, addresses))
    assert exchange.token_balance(hot) - before == (250_000 - 20) * 10**6
    made = [each for each in vault.transfers() if each.answer["sweep_id"] == id]
    assert (len(made), {each.request_id for each in made}) == (100, {*requests})
    withdraw(exchange)
    receipt = tmp_path / "receipt.json"
    receipt.write_text(json.dumps(api.get(f"/requests/{requests[0]}/receipt")))
    anchor = stack.nodes["alice"].export_anchor(vault.id)
    stack.python("verifier/quorate_verify.py", "--anchor", str(anchor), str(receipt))

    def find_credited():
        confirmed = vault.deposits(internal=True, state="Confirmed")
        own = [each for each in confirmed if each.transfer_id in {transfer.id for transfer in made}]
        return len(own) == 100 and own

    assert {each.to for each in stack.wait_for(find_credited, "the deposits") if each.is_gas} == {*addresses}
